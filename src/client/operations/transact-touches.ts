/** Keeps a touch from making `transact` start again, and a put in `transact` from undoing a touch. */

import type { HttpResponse } from "../contract/http.ts";
import type { Entry } from "../contract/transaction-types.ts";
import { DEFAULT_TTL } from "../contract/wire.ts";
import { jsonOf } from "../transport/failures.ts";
import type { WireOperation } from "./transaction-builder.ts";

export interface Reading {
  readonly entries: readonly Entry[];
  readonly response: HttpResponse;
}

/** Equal for two readings between which no key has had another write than a touch. */
export function versionOf({ response }: Reading): string {
  const results = jsonOf(response)["results"] as Readonly<Record<string, unknown>>[];
  return results.map((result) => result["valueRevision"] ?? result["revision"]).join();
}

/**
 * The operations to commit. A put of a value that was read keeps its expiry, unless it is given another, or the
 * namespace's default TTL is to renew it.
 * @param ignoresTouches false if the cluster cannot. The expiry that was read is then the one at the commit.
 * @param get reads one key. Only its response tells the default TTL of such a cluster.
 */
export async function withExpiriesKept(
  operations: readonly WireOperation[],
  { entries, response }: Reading,
  ignoresTouches: boolean,
  get: (key: string) => Promise<HttpResponse>,
): Promise<WireOperation[]> {
  let defaultTtl = response.headers.get(DEFAULT_TTL);
  const all: WireOperation[] = [];
  for (const operation of operations) {
    const { op, key, ttl, expires } = operation;
    const old = entries.find((entry) => entry.key === key)?.value;
    const lacksTtl = op === "put" && ttl === undefined;
    const hasNone = lacksTtl && expires === undefined;
    if (old && ignoresTouches) {
      // The expiry that was read is no other one, and would undo a touch.
      const keeps = hasNone ? defaultTtl === "0" : lacksTtl && expires === old.expires;
      const kept = keeps && { keepTtl: true, expires: undefined };
      all.push({ ...operation, ignoreTouches: true, ...kept });
    } else if (old?.expires && hasNone) {
      defaultTtl ??= (await get(key)).headers.get(DEFAULT_TTL);
      all.push(Number(defaultTtl) > 0 ? operation : { ...operation, expires: old.expires });
    } else all.push(operation);
  }
  return all;
}
