/** Reads items that an earlier import may have stored: a read is cheaper than a put, and creates no new version. */
import type { GyreClient } from "../../client/client.ts";
import type { BatchOptions, BatchResult } from "../../client/contract/types.ts";
import { isRetryable } from "../../program/remote/bulk-target.ts";
import type { PacedGuard } from "../../program/remote/target-guard.ts";
import type { BulkItem } from "../formats/bulk-item.ts";
import { DEFAULT_CONTENT_TYPE } from "../formats/bulk-write.ts";

/**
 * Returns the items that the store already holds exactly as a put would leave them. Uncertain items are excluded,
 * because putting them again is harmless. REQUIRES: distinct keys. @throws GyreError if the server rejects the batch as
 * a whole; TargetChangedError.
 */
export async function findStored(
  client: GyreClient,
  guard: PacedGuard,
  items: readonly BulkItem[],
  options: BatchOptions,
): Promise<ReadonlySet<BulkItem>> {
  if (items.length === 0) return new Set();
  let results: readonly BatchResult[];
  try {
    const gets = items.map(({ key }) => ({ op: "get", key }) as const);
    // Among concurrent values, the latest is the one that a put would leave on top.
    results = await guard.run(
      () => client.batch(gets, { ...options, conflict: "latest" }),
      gets.length,
    );
  } catch (error) {
    if (!isRetryable(error)) throw error;
    return new Set();
  }
  return new Set(items.filter((item, index) => isStored(item, results[index])));
}

function isStored(item: BulkItem, result: BatchResult | undefined): boolean {
  return (
    result?.status === 200 &&
    result.value === item.value &&
    (result.contentType ?? DEFAULT_CONTENT_TYPE) === (item.contentType ?? DEFAULT_CONTENT_TYPE) &&
    // The server stores whole milliseconds and returns fractional seconds. An item with a TTL has no absolute expiry
    // and never matches: only a put gives it the full TTL.
    Math.round((result.expires ?? 0) * 1000) === Math.floor((item.expires ?? 0) * 1000) &&
    JSON.stringify(result.metadata ?? null) === JSON.stringify(item.metadata ?? null)
  );
}
