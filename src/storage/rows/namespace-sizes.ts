/** Counts each namespace's live keys and bytes, and its expired bytes (docs/decisions/0085-usage-and-limits.md). */
import { utf8Length } from "../../core/base/bytes.ts";
import { type Key, positionOf, RING_POSITIONS } from "../../core/base/key.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { type RowWalk, WalkCursor } from "../contract/row-walk.ts";

/** Counts that one call of `expire` visits, in a few ms. Those of all namespaces may end at the same time. */
const STEP_COUNTS = 16_384;
/** Keys that expire at about the same time share a count. It ends late by at most this share of their TTL... */
const EXPIRY_SHARE = 1 / 32;
/** ...or by this. */
const EXPIRY_STEP_MIN_MS = 1024;
/** A clock that has gone back further has expired keys that are live again. */
const CLOCK_BACK_MS = 10_000;
const NEVER = Number.POSITIVE_INFINITY;
/** The `endMs` of the count that has all expired keys. */
const EXPIRED = 0;
/** The `endMs` of the running total of all counts between EXPIRED and NEVER, of which there may be hundreds. */
const EXPIRING = Number.MAX_VALUE;

interface Size {
  keys: number;
  bytes: number;
}

export interface NamespaceSize extends Readonly<Size> {
  /** Of the keys whose values have all expired, and are still stored. */
  readonly expiredBytes: number;
}

/** What one row adds. */
interface Share {
  readonly namespace: number;
  readonly partition: number;
  /** When it stops counting as live, in ms since 1970. */
  readonly endMs: number;
  readonly bytes: number;
}

/** The walk builds the counts after each start, while writes go on. So no error in them outlives the process. */
export class NamespaceSizes {
  readonly cursor: WalkCursor;
  /** By namespace, `endMs` and partition. Without empty entries. */
  readonly #counts = new Map<number, Map<number, Map<number, Size>>>();
  #partitions = 0;
  #expiredMs = 0;
  #merging: Iterator<void> | null = null;

  constructor(walk: RowWalk, partitions: () => number | undefined) {
    this.cursor = new WalkCursor(walk, "namespace-sizes", {
      work: () => {
        const count = partitions() ?? this.#partitions;
        if (count !== this.#partitions) this.startAgain();
        this.#partitions = count;
        return count === 0 || this.isCounted ? null : "space";
      },
      visit: ({ namespace, position, keyBytes }, head) => {
        const share = head && this.#shareOf(namespace, position, keyBytes, head);
        if (share !== null) this.#add(share, 1);
      },
    });
  }

  get isCounted(): boolean {
    return this.cursor.isDone;
  }

  /** The sum over the chosen partitions. REQUIRES `isCounted`. */
  of(namespace: number, isChosen: (partition: number) => boolean): NamespaceSize {
    const sum = { keys: 0, bytes: 0, expiredBytes: 0 };
    for (const [endMs, byPartition] of this.#counts.get(namespace) ?? []) {
      const isExpired = endMs <= this.#expiredMs;
      const isInTotal = isExpiring(endMs);
      if (isInTotal && !isExpired) continue;
      // An expired count stays in the total until it is merged.
      const sign = isExpired ? -Number(isInTotal) : 1;
      for (const [partition, { keys, bytes }] of byPartition) {
        if (!isChosen(partition)) continue;
        sum.keys += sign * keys;
        sum.bytes += sign * bytes;
        if (isExpired) sum.expiredBytes += bytes;
      }
    }
    return sum;
  }

  /** Takes effect at once. Also merges some expired counts to free their memory, and returns true if more are left. */
  expire(nowMs: number): boolean {
    if (nowMs < this.#expiredMs - CLOCK_BACK_MS) this.startAgain();
    this.#expiredMs = Math.max(this.#expiredMs, nowMs);
    this.#merging ??= this.#mergeExpired();
    if (this.#merging.next().done) this.#merging = null;
    return this.#merging !== null;
  }

  *#mergeExpired(): Generator<void> {
    let counts = 0;
    for (const [namespace, byEnd] of this.#counts) {
      for (const endMs of byEnd.keys()) {
        if (++counts > STEP_COUNTS) {
          counts = 0;
          yield;
        }
        const byPartition = endMs !== EXPIRED && endMs <= this.#expiredMs && byEnd.get(endMs);
        if (!byPartition) continue;
        counts += byPartition.size;
        byEnd.delete(endMs);
        for (const [partition, { keys, bytes }] of byPartition) {
          addTo(byEnd, EXPIRED, partition, keys, bytes);
          addTo(byEnd, EXPIRING, partition, -keys, -bytes);
        }
      }
      if (byEnd.size === 0) this.#counts.delete(namespace);
    }
  }

  /** Null means no row. */
  changed(key: Key, before: CausalRecord | null, after: CausalRecord | null): void {
    if (!this.cursor.hasPassed(key)) return;
    const position = positionOf(key.hash);
    const removed = before && this.#shareOf(key.namespace, position, key.bytes, before);
    const added = after && this.#shareOf(key.namespace, position, key.bytes, after);
    if (removed?.bytes === added?.bytes && removed?.endMs === added?.endMs) return;
    if (removed !== null) this.#add(removed, -1);
    if (added !== null) this.#add(added, 1);
  }

  /** Null for a row without a value. A key counts with all its values until the last one has expired. */
  #shareOf(
    namespace: number,
    position: number,
    key: Uint8Array,
    record: CausalRecord,
  ): Share | null {
    let endMs = 0;
    let bytes = key.length;
    for (const { deleted, valueBytes, metadata, expiresAtMs, stamp } of dataOf(record).siblings) {
      if (deleted) continue;
      bytes += metadata === "" ? valueBytes : valueBytes + utf8Length(metadata);
      endMs = Math.max(endMs, expiresAtMs === 0 ? NEVER : roundedExpiry(expiresAtMs, stamp / 1000));
    }
    if (endMs === 0) return null;
    const partition = Math.floor(position / (RING_POSITIONS / this.#partitions));
    return { namespace, partition, endMs, bytes };
  }

  #add({ namespace, partition, endMs: dueMs, bytes }: Share, sign: number): void {
    const byEnd = mapIn(this.#counts, namespace);
    // An expired count keeps its rows until it is merged.
    const endMs = dueMs <= this.#expiredMs && !byEnd.has(dueMs) ? EXPIRED : dueMs;
    addTo(byEnd, endMs, partition, sign, sign * bytes);
    if (isExpiring(endMs)) addTo(byEnd, EXPIRING, partition, sign, sign * bytes);
  }

  startAgain(): void {
    this.#counts.clear();
    this.#merging = null;
    this.cursor.restart();
    this.#expiredMs = 0;
  }
}

function isExpiring(endMs: number): boolean {
  return endMs > EXPIRED && endMs < EXPIRING;
}

function addTo(
  byEnd: Map<number, Map<number, Size>>,
  endMs: number,
  partition: number,
  keys: number,
  bytes: number,
): void {
  const byPartition = mapIn(byEnd, endMs);
  const size = byPartition.get(partition);
  if (size === undefined) {
    byPartition.set(partition, { keys, bytes });
    return;
  }
  size.keys += keys;
  size.bytes += bytes;
  if (size.keys !== 0) return;
  byPartition.delete(partition);
  if (byPartition.size === 0) byEnd.delete(endMs);
}

/** It depends only on the row, so that an overwrite finds the count that the row was added to. */
function roundedExpiry(expiresAtMs: number, writtenMs: number): number {
  const lateMs = Math.max(EXPIRY_STEP_MIN_MS, (expiresAtMs - writtenMs) * EXPIRY_SHARE);
  // The greatest power of two up to that, and at most 12 days.
  const stepMs = 1 << (31 - Math.clz32(Math.min(lateMs, 2 ** 30)));
  return Math.ceil(expiresAtMs / stepMs) * stepMs;
}

function mapIn<Value>(maps: Map<number, Map<number, Value>>, id: number): Map<number, Value> {
  const known = maps.get(id);
  if (known !== undefined) return known;
  const map = new Map<number, Value>();
  maps.set(id, map);
  return map;
}
