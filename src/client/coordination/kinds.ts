/** Finds out the kind of a namespace, and tells the user of a lock, a limiter or an adapter if it is wrong. */

import { brand } from "../contract/copies.ts";
import { adviseKind, kindFlags } from "../contract/errors.ts";
import type { CallOptions, GyreClient } from "../contract/types.ts";
import { fetchNamespace } from "../operations/namespaces.ts";
import { isForeign, isOwnGyreError } from "../operations/own-errors.ts";
import { SHARED_ENTRIES_MAX } from "../transport/scope.ts";
import { worldOf } from "./algorithm.ts";
import { originOf, setNewest, sharedMap } from "./shared.ts";

export type Kind = "atomic" | "counters";

/** A namespace can be deleted, and made again with another kind. */
const KNOWN_MS = 60_000;

/** By namespace. */
const knownKinds = sharedMap<{ readonly kind: string; readonly untilMs: number }>("kinds");

/** Nothing was changed. */
export class WrongKindError extends Error {
  override readonly name = "WrongKindError";
}
brand(WrongKindError, "WrongKindError");

/** A response has just shown the kind. */
export function noteKind(client: GyreClient, kind: string, call: CallOptions): void {
  const namespace = call.namespace ?? client.namespace;
  const untilMs = worldOf(client).nowMs() + KNOWN_MS;
  setNewest(knownKinds(client), namespace, { kind, untilMs }, SHARED_ENTRIES_MAX);
  if (kind === "atomic") originOf(client).noteAtomic(namespace);
}

/** Like `checkKind`, but without a request if this process has lately seen the wanted kind. */
export async function demandKind(...check: Parameters<typeof checkKind>): Promise<void> {
  const [client, wanted, , call] = check;
  const known = knownKinds(client).get(call.namespace ?? client.namespace);
  if (known?.kind !== wanted || known.untilMs <= worldOf(client).nowMs()) await checkKind(...check);
}

/** Asks a node, which asks no other. `user` names what needs the kind, such as "a lock". @throws WrongKindError */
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
  noteKind(client, kind, call);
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
