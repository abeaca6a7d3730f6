/** Counts live keys. A deleted key keeps a row (a tombstone) until it is reaped. */

import { compareBytes } from "../../core/base/bytes.ts";
import { type Key, positionOf, RING_POSITIONS } from "../../core/base/key.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Disk, PositionCursor } from "../../env/disk.ts";
import { SqliteError } from "../../env/sqlite.ts";
import type { PositionScanRequest, PositionScanResponse } from "../contract/record-store.ts";
import type { Replaced } from "./row-reader.ts";

/** Rows per step, which takes a few ms. */
const STEP_ROWS = 512;
const ALL = { from: 0, to: RING_POSITIONS };

/**
 * Counts dead rows. The disk stores the count with each commit, so it is exact after any stop. If the stored count does
 * not match the rows, as after an older release wrote them, they are recounted in steps and `dead` is partial.
 */
export class LiveCount {
  readonly #disk: Disk;
  readonly #scan: (request: PositionScanRequest) => PositionScanResponse;
  #isCounted: boolean;
  #isBroken = false;
  /** Rows up to here are counted. */
  #cursor: PositionCursor | null = null;
  #dead: number;
  /** The open transaction's change to `#dead`. */
  #open = 0;

  constructor(disk: Disk, scan: (request: PositionScanRequest) => PositionScanResponse) {
    this.#disk = disk;
    this.#scan = scan;
    const kept = disk.dead ?? null;
    this.#isCounted = kept !== null;
    this.#dead = kept ?? 0;
  }

  /** The dead rows counted so far. */
  get dead(): number {
    return this.#dead + this.#open;
  }

  /** The open transaction replaces `before` with `after`. Null means no row. */
  changed(key: Key, before: Replaced, after: CausalRecord | null): void {
    // It is unknown whether the old row was counted as dead.
    if (before === "unknown") {
      this.#startAgain();
      return;
    }
    const change = Number(isDead(after)) - Number(before !== null && wasDead(before));
    if (change === 0 || !(this.#isCounted || this.#isBehind(key))) return;
    this.#open += change;
    this.#publish();
  }

  committed(): void {
    this.#dead += this.#open;
    this.#open = 0;
  }

  rolledBack(): void {
    this.#open = 0;
    this.#publish();
  }

  /** Counts some rows. False when there is no more to do. REQUIRES no open transaction. */
  step(): boolean {
    if (this.#isCounted || this.#isBroken) return false;
    try {
      this.#count(this.#scan({ ...ALL, after: this.#cursor, limit: STEP_ROWS }));
    } catch (error) {
      if (!(error instanceof SqliteError) || error.kind === "other") throw error;
      // Unreadable pages: keep the partial count. The next start tries again.
      this.#isBroken = true;
    }
    return !(this.#isCounted || this.#isBroken);
  }

  #count({ rows, next }: PositionScanResponse): void {
    for (const row of rows) {
      if (row.state === "record" && isDead(decodeHead(row.head))) this.#dead++;
    }
    this.#cursor = next;
    this.#isCounted = next === null;
    this.#publish();
  }

  #startAgain(): void {
    this.#isCounted = false;
    this.#cursor = null;
    this.#dead = 0;
    this.#open = 0;
    this.#publish();
  }

  #publish(): void {
    this.#disk.dead = this.#isCounted ? this.dead : null;
  }

  #isBehind({ namespace, bytes, hash }: Key): boolean {
    const at = this.#cursor;
    if (at === null) return false;
    const order =
      positionOf(hash) - at.position ||
      namespace - at.namespace ||
      compareBytes(bytes, at.keyBytes);
    return order <= 0;
  }
}

function isDead(record: CausalRecord | null): boolean {
  return record !== null && dataOf(record).siblings.every(({ deleted }) => deleted);
}

function wasDead(before: Exclude<Replaced, "unknown" | null>): boolean {
  return isDead("record" in before ? before.record : decodeHead(before.head));
}
