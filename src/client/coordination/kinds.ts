/** Tells the user of a lock or a rate limiter that its namespace is of the wrong kind. */
import { GyreError } from "../errors.ts";
import { fetchNamespace } from "../namespaces.ts";
import type { CallOptions, GyreClient } from "../types.ts";

export type Kind = "atomic" | "counters";

/** Nothing was changed. */
export class WrongKindError extends Error {
  override readonly name = "WrongKindError";
}

const CREATE: Readonly<Record<Kind, string>> = {
  atomic: "--kind atomic",
  counters: "--kind counters --window-seconds 60",
};

/** `user` names what needs the kind, such as "a lock". @throws WrongKindError */
export async function checkKind(
  client: GyreClient,
  wanted: Kind,
  user: string,
  call: CallOptions,
): Promise<void> {
  const namespace = call.namespace ?? client.namespace;
  // Nodes up to version 0.2.0 have only plain namespaces, and do not say so.
  const { kind = "plain" } = await fetchNamespace(client, namespace, call);
  if (kind === wanted) return;
  throw new WrongKindError(
    `Cannot keep ${user} in the namespace ${JSON.stringify(namespace)}: its kind is ${kind}, want ${wanted}. ` +
      `Create one with \`gyre namespace create NAME ${CREATE[wanted]}\``,
  );
}

/** Whether a namespace of another kind would refuse an add like this. */
export function suggestsWrongKind(error: unknown): boolean {
  return error instanceof GyreError && (error.status === 400 || error.status === 405);
}
