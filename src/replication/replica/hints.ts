/**
 * This node's hints for absent owners. It accepts new ones up to a budget, and never drops one that it has accepted.
 */

import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { HINT_BYTES_MAX, HINT_DISK_PERCENT, RECORD_BYTES_MAX } from "../../core/base/limits.ts";
import type { HybridClock } from "../../core/records/clock.ts";
import { mintedAfterReplication } from "../../core/records/mint.ts";
import { hasTombstone, mergeRecords, newestStamp, recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";
import { decodeHintNote } from "./hint-note.ts";
import { type HintUsage, hintFor, hintTargets, hintUsage, writeHint } from "./hint-rows.ts";
import type { Counters } from "./metrics.ts";

/** The hint budget in bytes for a disk of this size. `diskBytes` is 0 when the size is unknown. */
export function hintBudget(diskBytes: number): number {
  if (diskBytes <= 0) return HINT_BYTES_MAX;
  return Math.min(HINT_BYTES_MAX, Math.floor((diskBytes * HINT_DISK_PERCENT) / 100));
}

export class Hints {
  readonly #store: RecordStore;
  readonly #clock: HybridClock;
  readonly #counters: Counters;
  /** New hints are refused above this many bytes. */
  readonly bytesMax: number;
  /** How long a hint waits for its target before that is left to anti-entropy. */
  readonly ageMs: number;

  constructor(parts: {
    readonly store: RecordStore;
    readonly clock: HybridClock;
    readonly counters: Counters;
    readonly bytesMax: number;
    readonly ageMs: number;
  }) {
    this.#store = parts.store;
    this.#clock = parts.clock;
    this.#counters = parts.counters;
    this.bytesMax = parts.bytesMax;
    this.ageMs = parts.ageMs;
  }

  /**
   * Merges a record into the hint for `target`, synchronously. Returns the sequence that must be durable before the
   * ack. Returns null and stores nothing when the budget is used up or the result would not fit a message. @throws
   * DiskFullError
   */
  keep(key: Key, target: NodeId, incoming: CausalRecord, needed: number): number | null {
    if (hasTombstone(incoming)) this.#store.settle();
    const before = hintFor(this.#store.sideRowsOf(key), target);
    this.#clock.observe(newestStamp(incoming));
    const record = before === null ? incoming : mergeRecords(before.record, incoming);
    if (before !== null && record === before.record) {
      if (decodeHintNote(before.note).needed >= needed) return before.sequence;
    } else if (this.isFull || (before !== null && recordBytes(record) > RECORD_BYTES_MAX)) {
      this.#counters.hintsRefused++;
      return null;
    }
    const minted =
      before === null
        ? null
        : mintedAfterReplication({
            actorId: this.#store.actorId,
            minted: before.minted,
            incomingContext: incoming.context,
          });
    this.#counters.hintsStored++;
    const nowMs = Math.floor(this.#clock.nowForExpiryMs());
    return writeHint(this.#store, { key, target, record, minted, needed, before, nowMs });
  }

  /** The owners for which hints of the key are kept here. */
  targets(key: Key): NodeId[] {
    return hintTargets(this.#store.sideRowsOf(key));
  }

  get isFull(): boolean {
    return this.usage().bytes >= this.bytesMax;
  }

  /** Exact, also after a restart. */
  usage(): HintUsage {
    return hintUsage(this.#store);
  }
}
