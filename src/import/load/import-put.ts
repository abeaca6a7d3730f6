/** Sends import items: small ones in batches, large ones individually. */
import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import type { BatchOperation, BatchOptions, BatchResult } from "../../client/contract/types.ts";
import { fromBase64 } from "../../client/contract/wire.ts";
import { isTransient } from "../../program/remote/backoff.ts";
import type { BulkItem } from "../formats/bulk-item.ts";

/** Length in base64 above which a value is large. */
const LONG_CHARS = 1024 * 1024;
/** Errors that would also fail a whole batch, after which nothing can succeed. */
const WHOLE_BATCH: ReadonlySet<string> = new Set(["namespace_not_found", "route_not_found"]);

export type Outcome = Pick<BatchResult, "status" | "error">;

export interface PutsOptions extends BatchOptions {
  /** A key that has a value keeps it, and its item gets 412. */
  readonly ifAbsent: boolean;
}

type Condition = { readonly ifNoneMatch?: "*" };

export function isLong({ value }: BulkItem): boolean {
  return value.length > LONG_CHARS;
}

/** Returns one outcome per item. REQUIRES: a large item is alone. @throws what a batch throws. */
export async function putItems(
  client: GyreClient,
  items: readonly BulkItem[],
  { ifAbsent, ...options }: PutsOptions,
): Promise<readonly Outcome[]> {
  const condition: Condition = ifAbsent ? { ifNoneMatch: "*" } : {};
  const [first] = items;
  if (first !== undefined && isLong(first))
    return [await putLong(client, first, { ...options, ...condition })];
  const operations = items.map((item) => toOperation(item, condition));
  return await client.batch(operations, options);
}

/** Sends a large value as raw bytes. A batch would hold two more copies of it in memory. */
async function putLong(
  client: GyreClient,
  { key, value, expires, ttl, metadata, contentType }: BulkItem,
  options: BatchOptions & Condition,
): Promise<Outcome> {
  const lifetime = expires === undefined ? { ttl: ttl ?? 0 } : { expires };
  try {
    await client.put(key, fromBase64(value), { ...options, ...lifetime, metadata, contentType });
    return { status: 204 };
  } catch (error) {
    const isOfItem = error instanceof GyreError && !WHOLE_BATCH.has(error.code);
    if (!isOfItem || error.wrongAddress || isTransient(error.status)) throw error;
    return { status: error.status, error: { code: error.code, detail: error.message } };
  }
}

function toOperation(item: BulkItem, condition: Condition): BatchOperation {
  return {
    op: "put",
    key: item.key,
    value: item.value,
    ...condition,
    // An item without expiry overrides the namespace's default TTL, because that is how permanent keys are exported.
    ...(item.expires === undefined ? { ttl: item.ttl ?? 0 } : { expires: item.expires }),
    ...(item.metadata === undefined ? {} : { metadata: item.metadata }),
    ...(item.contentType === undefined ? {} : { contentType: item.contentType }),
  };
}
