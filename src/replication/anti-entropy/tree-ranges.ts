/** Reads this node's Merkle tree sums and rows for anti-entropy. Results never include uncommitted data. */
import type { NamespaceId } from "../../core/base/ids.ts";
import { ANTI_ENTROPY_RANGE_ROWS_MAX, ANTI_ENTROPY_SPLIT_ROWS } from "../../core/base/limits.ts";
import { powerOfTwo } from "../../core/base/power-of-two.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PositionScanResponse } from "../../storage/contract/record-store.ts";
import type { RowDigest } from "../../storage/contract/row-digest.ts";
import { addDigests, ZERO_DIGEST } from "../../storage/trees/shard-tree.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs } from "../replica/context.ts";
import { committed, noteUnreadable } from "../replica/rows.ts";
import {
  PART_BITS,
  PARTS,
  POSITION_BITS,
  type PositionRange,
  SHORT_BYTES,
} from "./exchange-messages.ts";

export interface RangeRow {
  readonly namespace: number;
  readonly keyBytes: Uint8Array;
  readonly position: number;
  readonly digest: RowDigest;
}

/** Counts the rows that a scan has read, including those of other policies. The scan stops at `max`. */
export interface ScanCount {
  rows: number;
  readonly max?: number;
}

type Parts = Needs<"store" | "env" | "rebuild" | "membership" | "scheduler">;

/** Up to `limit` rows of the policy (or one slice more) in ring order. */
export async function rowsOfRange(
  r: Parts,
  trees: Trees,
  policy: string,
  range: PositionRange,
  limit: number,
  scanned: ScanCount,
): Promise<RangeRow[]> {
  const rows: RangeRow[] = [];
  const to = range.from + powerOfTwo(POSITION_BITS - range.bits);
  let after: PositionCursor | null = null;
  const ahead = r.store.readAhead.window();
  for (;;) {
    await ahead.fill({ from: range.from, to, after, use: "head" }, limit);
    const slice: PositionScanResponse = await r.scheduler.run("anti-entropy", (fitting) => {
      const scan = { from: range.from, to, after, limit: ahead.take(Math.min(limit, fitting)) };
      return committed(r, () => r.store.scanPositions(scan));
    });
    for (const row of slice.rows) {
      if (row.state === "unknown") noteUnreadable(r, row);
      else if (policyOf(r, row.namespace) === policy)
        rows.push({ ...row, digest: trees.digestOf(row) });
    }
    after = slice.next;
    scanned.rows += slice.rows.length;
    if (after === null || rows.length >= limit || scanned.rows >= (scanned.max ?? Infinity)) {
      return rows;
    }
  }
}

/**
 * All rows of the policy in the range, or null if there are so many that it must be split first. One partition key can
 * put millions of rows into a leaf. Adds the rows that it has read to `total`.
 */
export async function rowsToCompare(
  r: Parts,
  trees: Trees,
  policy: string,
  range: PositionRange,
  total: ScanCount,
  maySplit = true,
): Promise<RangeRow[] | null> {
  const max = maySplit && hasParts(range) ? ANTI_ENTROPY_SPLIT_ROWS : Infinity;
  const scanned = { rows: 0, max };
  const rows = await rowsOfRange(r, trees, policy, range, ANTI_ENTROPY_RANGE_ROWS_MAX, scanned);
  total.rows += scanned.rows;
  return scanned.rows < max ? rows : null;
}

export function hasParts(range: PositionRange): boolean {
  return range.bits + PART_BITS <= POSITION_BITS;
}

/** The mask in which every part of a range differs. */
export const ALL_PARTS = powerOfTwo(PARTS) - 1;

/** Undefined for a namespace that the current layout no longer has. */
function policyOf(r: Parts, namespace: number): string | undefined {
  return r.membership.layout()?.namespaceById(namespace as NamespaceId)?.policy;
}

/** The part of the range that contains the position, 0 .. 15. */
function partOf(range: PositionRange, position: number): number {
  return Math.floor((position - range.from) / powerOfTwo(POSITION_BITS - range.bits - PART_BITS));
}

export function rangePart(range: PositionRange, part: number): PositionRange {
  const bits = range.bits + PART_BITS;
  return { from: range.from + part * powerOfTwo(POSITION_BITS - bits), bits };
}

/** SHORT_BYTES for each of the sixteen parts. */
export function partSums(range: PositionRange, rows: readonly RangeRow[]): Uint8Array {
  const sums: RowDigest[] = Array.from({ length: PARTS }, () => ZERO_DIGEST);
  for (const row of rows) {
    const part = partOf(range, row.position);
    sums[part] = addDigests(sums[part] as RowDigest, row.digest);
  }
  return shortDigests(sums);
}

export function shortDigests(digests: readonly RowDigest[]): Uint8Array {
  const bytes = new Uint8Array(digests.length * SHORT_BYTES);
  const view = new DataView(bytes.buffer);
  digests.forEach(({ w2, w3 }, i) => {
    view.setInt32(i * SHORT_BYTES, w2);
    view.setInt32(i * SHORT_BYTES + 4, w3);
  });
  return bytes;
}

/** The digests of a tree node's children: the leaves of `group`, or the shard's groups if `group` is null. */
export function childSums(
  trees: Trees,
  policy: string,
  partition: number,
  group: number | null,
): Uint8Array {
  const fanOut = trees.shape?.fanOut ?? 0;
  return group === null
    ? trees.lowSums(policy, partition, 0, fanOut, fanOut)
    : trees.lowSums(policy, partition, group * fanOut, fanOut, 1);
}

/** Bit i is set if the digests of child i differ. REQUIRES: equal lengths, at most 32 children. */
export function differenceMask(mine: Uint8Array, theirs: Uint8Array): number {
  let mask = 0;
  for (let at = 0; at < mine.length; at++) {
    if (mine[at] !== theirs[at]) mask |= 1 << Math.floor(at / SHORT_BYTES);
  }
  return mask >>> 0;
}

/** The indexes of the set bits, in ascending order. */
export function bitsOf(mask: number): number[] {
  const bits: number[] = [];
  for (let bit = 0; bit < 32; bit++) if ((mask >>> bit) & 1) bits.push(bit);
  return bits;
}
