/** Writes to keys that any number of callers may write at once, such as the counters of a rate limiter. */
import type { CallOptions } from "../../client/contract/types.ts";
import { callFor, worldOf } from "../../client/coordination/algorithm.ts";
import { outlastCrowd } from "../../client/coordination/crowd.ts";
import type { Connection } from "./connection.ts";

/** `write` gets the namespace, and what is left of the client's timeout. See `outlastCrowd`. */
export function writeHotKey<T>(
  { client, namespace }: Connection,
  write: (call: CallOptions) => Promise<T>,
): Promise<T> {
  const call = callFor({ namespace }, client.timeoutMs, () => worldOf(client).nowMs());
  return outlastCrowd(call, write);
}
