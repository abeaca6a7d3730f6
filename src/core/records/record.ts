/**
 * Operations on records. A record is a dotted version vector set, a vector clock that tracks each sibling (Almeida et
 * al. 2014, section 4). Merge is commutative, associative and idempotent, and never fails.
 */
import { assert } from "../base/assert.ts";
import { isBytes } from "../base/bytes.ts";
import { COPIES_MAX, VALUE_BYTES_MAX } from "../base/limits.ts";
import {
  compareDots,
  covers,
  descends,
  equalContexts,
  equalDots,
  mergeContexts,
  withDot,
} from "./context.ts";
import type { CausalRecord, Context, Sibling, Stamp } from "./version.ts";

/** The record of a key that a node has never seen. */
export const EMPTY_RECORD: CausalRecord = { context: [], siblings: [] };

/** Estimated memory overhead of objects, strings and slots, on top of the payload bytes. */
const RECORD_OVERHEAD_BYTES = 128;
const ENTRY_OVERHEAD_BYTES = 96;
const SIBLING_OVERHEAD_BYTES = 320;

/**
 * Keeps a sibling iff both sides hold it, or the other side's context does not cover its dot. Of two copies, prefers
 * the one with a value. Returns `a` itself if `b` adds nothing, or else `b` itself if `a` adds nothing: callers compare
 * by identity to skip writes.
 */
export function mergeRecords(a: CausalRecord, b: CausalRecord): CausalRecord {
  if (a === b) return a;
  const context = mergeContexts(a.context, b.context);
  const kept: Sibling[] = [];
  let sameAsA = context === a.context;
  let sameAsB = context === b.context || descends(b.context, context);
  let i = 0;
  let j = 0;
  while (i < a.siblings.length || j < b.siblings.length) {
    const left = a.siblings[i];
    const right = b.siblings[j];
    const order = compareSiblings(left, right);
    if (order <= 0) i++;
    if (order >= 0) j++;
    const sibling = mergeSibling(
      a,
      b,
      order <= 0 ? left : undefined,
      order >= 0 ? right : undefined,
    );
    if (sibling !== undefined) kept.push(sibling);
    if (order > 0 ? sibling !== undefined : sibling !== left) sameAsA = false;
    if (order < 0 ? sibling !== undefined : !isCopy(sibling, right)) sameAsB = false;
  }
  if (sameAsA) return a;
  if (sameAsB) return b;
  return { context, siblings: kept };
}

/** An absent sibling sorts last. REQUIRES: at least one is present. */
function compareSiblings(left: Sibling | undefined, right: Sibling | undefined): number {
  if (left === undefined) return 1;
  if (right === undefined) return -1;
  return compareDots(left.dot, right.dot);
}

/** The sibling that a merge keeps for one dot, which one or both sides hold. */
function mergeSibling(
  a: CausalRecord,
  b: CausalRecord,
  left: Sibling | undefined,
  right: Sibling | undefined,
): Sibling | undefined {
  if (left === undefined)
    return right !== undefined && covers(a.context, right.dot) ? undefined : right;
  if (right === undefined) return covers(b.context, left.dot) ? undefined : left;
  return left.value === null && right.value !== null ? right : left;
}

/** True when `right` can substitute for `sibling`: it has the same dot, and has the value if `sibling` does. */
function isCopy(sibling: Sibling | undefined, right: Sibling | undefined): boolean {
  if (sibling === right) return true;
  if (sibling === undefined || right === undefined) return false;
  return right.value !== null || sibling.value === null;
}

/**
 * Adds a put's new sibling to the coordinator's record. `context` is what the client has seen: the siblings that it
 * covers are replaced, and the others are kept. A null context is a blind put, which replaces all local siblings.
 */
export function putSibling(
  local: CausalRecord | null,
  context: Context | null,
  sibling: Sibling,
): CausalRecord {
  const held = local ?? EMPTY_RECORD;
  assertStorable(sibling);
  assert(!covers(held.context, sibling.dot), "a new dot must be unseen by the record");
  assert(
    context === null || !covers(context, sibling.dot),
    "a new dot must be unseen by the client",
  );
  if (context === null) {
    return { context: withDot(held.context, sibling.dot), siblings: [sibling] };
  }
  const siblings: Sibling[] = [];
  let placed = false;
  for (const old of held.siblings) {
    if (covers(context, old.dot)) continue;
    if (!placed && compareDots(sibling.dot, old.dot) < 0) {
      siblings.push(sibling);
      placed = true;
    }
    siblings.push(old);
  }
  if (!placed) siblings.push(sibling);
  return { context: withDot(mergeContexts(held.context, context), sibling.dot), siblings };
}

/** Rejects what the decoder would reject. Such a row could be written but never read back. */
function assertStorable(sibling: Sibling): void {
  const { value, valueBytes, expiresAtMs, writeQuorum } = sibling;
  assert(value !== null, "a new sibling must bring its value");
  const length = isBytes(value) ? value.length : valueBytes;
  assert(length === valueBytes, "a value must be as long as its sibling says");
  assert(valueBytes <= VALUE_BYTES_MAX, "a value must be within its limit");
  assert(Number.isSafeInteger(sibling.stamp) && sibling.stamp >= 0, "a stamp must be an integer");
  assert(
    Number.isSafeInteger(expiresAtMs) && expiresAtMs >= 0,
    "an expiry must be an integer of ms",
  );
  assert(writeQuorum >= 0 && writeQuorum <= COPIES_MAX, "a write quorum must be in range");
  assert(
    !sibling.deleted || (valueBytes === 0 && sibling.contentType === "" && sibling.metadata === ""),
    "a tombstone must be empty",
  );
}

/** True when merging `b` into `a` would change nothing, whether or not values were fetched. */
export function recordDescends(a: CausalRecord, b: CausalRecord): boolean {
  if (a === b) return true;
  if (!descends(a.context, b.context)) return false;
  for (const sibling of a.siblings) {
    if (covers(b.context, sibling.dot) && !holds(b, sibling)) return false;
  }
  return b.siblings.every((sibling) => covers(a.context, sibling.dot));
}

/** True when the record has a sibling with the same dot, and so the same value. */
export function holds(record: CausalRecord, sibling: Sibling): boolean {
  for (const other of record.siblings) if (equalDots(other.dot, sibling.dot)) return true;
  return false;
}

/** True when both encode to the same bytes; values are compared by their hashes, fetched or not. */
export function equalRecords(a: CausalRecord, b: CausalRecord): boolean {
  if (a === b) return true;
  if (a.siblings.length !== b.siblings.length || !equalContexts(a.context, b.context)) return false;
  for (let i = 0; i < a.siblings.length; i++) {
    if (!equalSiblings(a.siblings[i] as Sibling, b.siblings[i] as Sibling)) return false;
  }
  return true;
}

function equalSiblings(a: Sibling, b: Sibling): boolean {
  if (a === b) return true;
  return (
    equalDots(a.dot, b.dot) &&
    a.stamp === b.stamp &&
    a.deleted === b.deleted &&
    a.valueBytes === b.valueBytes &&
    a.valueHash.hi === b.valueHash.hi &&
    a.valueHash.lo === b.valueHash.lo &&
    a.contentType === b.contentType &&
    a.metadata === b.metadata &&
    a.expiresAtMs === b.expiresAtMs &&
    a.writeQuorum === b.writeQuorum &&
    a.sloppy === b.sloppy &&
    a.idempotencyKey === b.idempotencyKey &&
    a.bodyDigest === b.bodyDigest
  );
}

/** The highest stamp among the siblings, 0 for an empty record. */
export function newestStamp(record: CausalRecord): Stamp {
  let newest = 0;
  for (const sibling of record.siblings) if (sibling.stamp > newest) newest = sibling.stamp;
  return newest;
}

/** True when the record has a tombstone. Storing such a record frees space, on this node or another. */
export function hasTombstone(record: CausalRecord): boolean {
  return record.siblings.some(({ deleted }) => deleted);
}

/** Neither deleted nor expired. */
export function isLive(sibling: Sibling, nowMs: number): boolean {
  return !sibling.deleted && (sibling.expiresAtMs === 0 || sibling.expiresAtMs > nowMs);
}

/** The siblings that are live. Returns the record's own array when all are. */
export function liveSiblings(record: CausalRecord, nowMs: number): readonly Sibling[] {
  for (const sibling of record.siblings) {
    if (!isLive(sibling, nowMs)) return record.siblings.filter((other) => isLive(other, nowMs));
  }
  return record.siblings;
}

/** The record as a digest read returns it, with all values null. Returns the record itself if they already are. */
export function withoutValues(record: CausalRecord): CausalRecord {
  if (record.siblings.every((sibling) => sibling.value === null)) return record;
  const siblings = record.siblings.map((sibling) => ({ ...sibling, value: null }));
  return { context: record.context, siblings };
}

/** The record's memory cost in bytes: its values (fetched or not), its texts, and estimated overhead. */
export function recordBytes(record: CausalRecord): number {
  let bytes = RECORD_OVERHEAD_BYTES + record.context.length * ENTRY_OVERHEAD_BYTES;
  for (const sibling of record.siblings) {
    bytes += SIBLING_OVERHEAD_BYTES + sibling.valueBytes;
    bytes += sibling.contentType.length + sibling.metadata.length;
  }
  return bytes;
}
