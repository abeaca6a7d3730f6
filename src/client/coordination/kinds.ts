/** Tells the user of a lock or a rate limiter that its namespace is of the wrong kind. */

import { brand } from "../contract/copies.ts";
import { adviseKind, kindFlags } from "../contract/errors.ts";
import type { CallOptions, GyreClient } from "../contract/types.ts";
import { fetchNamespace } from "../operations/namespaces.ts";
import { isForeign, isOwnGyreError } from "../operations/own-errors.ts";

export type Kind = "atomic" | "counters";

/** Nothing was changed. */
export class WrongKindError extends Error {
  override readonly name = "WrongKindError";
}
brand(WrongKindError, "WrongKindError");

/** `user` names what needs the kind, such as "a lock". @throws WrongKindError */
export async function checkKind(
  client: GyreClient,
  wanted: Kind,
  user: string,
  call: CallOptions,
): Promise<void> {
  const namespace = call.namespace ?? client.namespace;
  const { kind } = await fetchNamespace(client, namespace, call).catch((error) =>
    Promise.reject(isForeign(error, call) ? error : adviseKind(error, wanted)),
  );
  if (kind === wanted) return;
  throw new WrongKindError(
    `Cannot keep ${user} in the namespace ${JSON.stringify(namespace)}: its kind is ${kind}, want ${wanted}. ` +
      `Create one with \`gyre namespace create NAME ${kindFlags(wanted)}\``,
  );
}

/** Rethrows `error`, or a better one if the namespace is missing or of another kind. */
export async function explain(
  error: unknown,
  ...check: Parameters<typeof checkKind>
): Promise<never> {
  const [, wanted, , call] = check;
  if (!isOwnGyreError(error, call)) throw error;
  // Other kinds refuse an add like this.
  if (error.status === 400 || error.status === 405) await checkKind(...check);
  throw adviseKind(error, wanted);
}
