import { compareBytes } from "../../core/base/bytes.ts";
import { type Key, positionOf } from "../../core/base/key.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PlacedRow, PositionScanRequest, RecordStore } from "../contract/record-store.ts";

type Range = Pick<PositionScanRequest, "from" | "to">;

/** Scans one range of ring positions, and tracks which keys it has passed while writes continue. */
export class RangeScan {
  readonly #store: Pick<RecordStore, "scanPositions">;
  /** What the next call scans. */
  readonly rest: Range & { after: PositionCursor | null };
  isDone = false;

  constructor(store: Pick<RecordStore, "scanPositions">, range: Range) {
    this.#store = store;
    this.rest = { ...range, after: null };
  }

  /** The next rows; null after the last. @throws SqliteError when pages cannot be read. */
  next(limit: number): readonly PlacedRow[] | null {
    if (this.isDone) return null;
    const { rows, next } = this.#store.scanPositions({ ...this.rest, limit });
    this.rest.after = next;
    this.isDone = next === null;
    return rows;
  }

  hasPassed(key: Key): boolean {
    const position = positionOf(key.hash);
    const { from, to, after } = this.rest;
    if (position < from || position >= to) return false;
    if (this.isDone) return true;
    if (after === null) return false;
    if (position !== after.position) return position < after.position;
    if (key.namespace !== after.namespace) return key.namespace < after.namespace;
    return compareBytes(key.bytes, after.keyBytes) <= 0;
  }
}
