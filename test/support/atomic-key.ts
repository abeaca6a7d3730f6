/** One atomic key without replication: each batch is accepted, and passes through the record codec. */
import {
  type AtomicOperation,
  type AtomicResult,
  type AtomicWrite,
  applyOperations,
} from "../../src/core/atomic/apply.ts";
import { TERM_STEPS } from "../../src/core/atomic/columns.ts";
import { RECEIPT_LIMITS, type ReceiptLimits } from "../../src/core/atomic/ledger.ts";
import type { RetryId } from "../../src/core/atomic/operations.ts";
import { utf8Decode, utf8Encode } from "../../src/core/base/bytes.ts";
import { GRACE_DEFAULT_MS } from "../../src/core/base/limits.ts";
import { decodeRecord, encodeBody, encodeHead } from "../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import { createTestHasher } from "./hasher.ts";

const hasher = await createTestHasher();

export const START_MS = 1_800_000_000_000;
export const GET: AtomicOperation = { change: { op: "get" } };

export class AtomicKey {
  row: CausalRecord | null = null;
  nowMs: number;
  /** How far the time that ends values lies before `nowMs`. */
  splitMs = 0;
  ballot: number;
  receipts: ReceiptLimits = RECEIPT_LIMITS;

  constructor(nowMs = START_MS) {
    this.nowMs = nowMs;
    this.ballot = nowMs * TERM_STEPS;
  }

  batch(operations: readonly AtomicOperation[]): readonly AtomicResult[] {
    const time = { passedMs: this.nowMs - this.splitMs, startMs: this.nowMs };
    const { receipts } = this;
    const args = { hasher, ballot: ++this.ballot, time, graceMs: GRACE_DEFAULT_MS, receipts };
    const { record, results } = applyOperations(this.row, operations, args);
    this.row = decodeRecord(encodeHead(record), encodeBody(record).slice());
    return results;
  }

  run(operation: AtomicOperation): AtomicResult {
    return this.batch([operation])[0] as AtomicResult;
  }

  /** The value as text, or null if the key is absent. */
  text(): string | null {
    const result = this.run(GET);
    if (result.status !== "read" || result.value.deleted) return null;
    return utf8Decode(result.value.value as Uint8Array);
  }
}

let lanes = 0;

/** Without a name, a lane that no other write has. */
export function retryOf(fields: Partial<RetryId> = {}): RetryId {
  const { lane = `${++lanes}`, digest = "request", sequence = 0, issuedMs = null } = fields;
  return { lane: lane.padEnd(16), digest: digest.padEnd(16), sequence, issuedMs };
}

export function writeOf(
  change: AtomicWrite["change"],
  fields: Partial<AtomicWrite> = {},
): AtomicWrite {
  const retry = fields.retry ?? retryOf();
  return {
    change,
    ifMatch: null,
    ifNoneMatch: null,
    seenRevision: null,
    ttlMs: 0,
    ...fields,
    retry,
  };
}

export function putOf(text: string, expiresAtMs = 0): AtomicWrite["change"] {
  const value = utf8Encode(text);
  return { op: "put", value, contentType: "text/x-test", metadata: '{"m":1}', expiresAtMs };
}

export function addOf(
  by: number,
  fields: { min?: number; max?: number; expiresAtMs?: number } = {},
): AtomicWrite["change"] {
  return { op: "add", by, min: null, max: null, expiresAtMs: 0, ...fields };
}

export function revisionOf(result: AtomicResult): number {
  if (result.status === "read") return result.value.stamp;
  if ("revision" in result) return result.revision;
  throw new Error(`No revision: ${result.status}`);
}
