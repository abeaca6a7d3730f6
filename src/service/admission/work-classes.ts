/**
 * Each class of work has its own concurrency limit, so that a get waits neither for the disk behind puts, nor behind a
 * listing. The metric label `lane` names the class.
 * Costs are in units, of which one is about the processor time of a small put.
 */
import { LARGE_VALUE_BYTES } from "../../core/base/limits.ts";

export interface WorkClassShape {
  /** The limit grows by this for each ms that its operations only wait, up to `unitsMax`. */
  readonly unitsPerMs: number;
  readonly unitsMax: number;
  /** An operation stops counting after this time, besides three times what it is expected to wait. */
  readonly stuckMs: number;
  /** Its operations wait for the disk too. */
  readonly syncs: boolean;
}

/** `unitsPerMs` of keys is what a fast node can serve. Their `unitsMax` fits the queue to one peer. */
export const WORK_CLASSES = {
  read: { unitsPerMs: 32, unitsMax: 4096, stuckMs: 250, syncs: false },
  write: { unitsPerMs: 32, unitsMax: 4096, stuckMs: 250, syncs: true },
  /** Batches as a whole. Their items are reads and writes. */
  batch: { unitsPerMs: 4, unitsMax: 2048, stuckMs: 1_000, syncs: true },
  /** Large batches. Few run at once, because many would share the slices until all had timed out. */
  bulk: { unitsPerMs: 4, unitsMax: 2048, stuckMs: 2_000, syncs: true },
  /** Pages of listings, and of the state that a watch starts with. */
  scan: { unitsPerMs: 4, unitsMax: 1024, stuckMs: 500, syncs: false },
  /** Pieces of large values on their way to clients. */
  stream: { unitsPerMs: 4, unitsMax: 1024, stuckMs: 250, syncs: false },
} as const satisfies Record<string, WorkClassShape>;

export type WorkClass = keyof typeof WORK_CLASSES;

const VALUE_BYTES_PER_UNIT = 16 * 1024;
const BATCH_BYTES_PER_UNIT = 2 * 1024;
/** A full page reaches the limit. Two at once would double the turns that others wait for, and gain little. */
const ROWS_PER_UNIT = 7;
/** Two of the largest batches run at once, which keeps the slices full. */
const BATCH_COST_MAX = 64;
const UNKNOWN_BATCH_COST = 16;
const BULK_BYTES = 16 * 1024;
/** An item of a batch shares its request, its commit and its messages with others. */
const ITEM_COST = 1 / 4;

export const PIECE_COST = 8;

/** A large value is written piece by piece, so its cost in flight does not grow further. */
export function keyCost(valueBytes: number, isItem: boolean): number {
  const counted = Math.min(valueBytes, LARGE_VALUE_BYTES);
  return (isItem ? ITEM_COST : 1) + Math.floor(counted / VALUE_BYTES_PER_UNIT);
}

/** Small batches, such as those of a coalescing client, do not wait for an import. */
export function batchWorkClass(bodyBytes: number | null): WorkClass {
  return (bodyBytes ?? 0) > BULK_BYTES ? "bulk" : "batch";
}

export function batchCost(bodyBytes: number | null): number {
  if (bodyBytes === null) return UNKNOWN_BATCH_COST;
  return Math.min(BATCH_COST_MAX, 1 + Math.floor(bodyBytes / BATCH_BYTES_PER_UNIT));
}

export function scanCost(rows: number): number {
  return 1 + Math.floor(rows / ROWS_PER_UNIT);
}
