import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import { SCRUB_INTERVAL_MS } from "../../core/base/limits.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { RangeScan } from "../../storage/trees/tree-scan.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs } from "../replica/context.ts";
import { keyOf, noteUnreadable } from "../replica/rows.ts";
import { scrubValues } from "../values/scrub-values.ts";
import type { AntiEntropyFigures } from "./anti-entropy-figures.ts";

type Deps = Needs<"env" | "rebuild" | "scheduler" | "store">;

export interface ScrubOptions {
  readonly r: Deps;
  readonly trees: Trees;
  readonly figures: AntiEntropyFigures;
  readonly intervalMs?: number | undefined;
}

/** When the last scrub ended, by the wall clock: 8 bytes, ms since 1970. */
const META_SCRUBBED_AT = "scrubbed-at";
const IDLE_MS = 10_000;
/** How often to check whether the trees have been compared. */
const POLL_MS = 100;
/** The pause after a step that found the disk full. The scrub then resumes where it stopped. */
const FULL_MS = 10_000;

/**
 * Reads every row and value once a week to find corruption in cold data, since SQLite's file has no checksums. A
 * corrupt row is rewritten from the cache or recovered from the other owners. The Merkle trees are then rebuilt and
 * compared with the incrementally maintained ones. A scrub that a restart interrupts starts over.
 */
export function scrubWorker(options: ScrubOptions): Worker {
  const { r, trees, figures } = options;
  const intervalMs = options.intervalMs ?? SCRUB_INTERVAL_MS;
  let beganMs = 0;
  let scan: RangeScan | null = null;
  let unchecked: PlacedRow[] = [];
  let comparing = false;
  let mismatchesBefore = 0;
  const begin = (): void => {
    // Scan the ring position index. A scan in key order would miss a row that a lookup by key cannot find.
    scan = new RangeScan(r.store, { from: 0, to: RING_POSITIONS });
    beganMs = r.env.clock.monotonicMs();
    r.env.logger.info("scrub-started", {});
  };
  const end = (): void => {
    setScrubbedAt(r);
    comparing = false;
    figures.scrubs++;
    const mismatches = trees.mismatches - mismatchesBefore;
    if (mismatches > 0) r.env.logger.error("tree-mismatch", { units: mismatches });
    r.env.logger.info("scrub-ended", { mismatches, unreadable: figures.rowsUnreadable });
  };
  /** Returns the key of a row with large values, at which the slice ends. */
  const slice = (limit: number, isOver: () => boolean): Key | null => {
    if (unchecked.length === 0) {
      const rows = scan?.next(limit) ?? null;
      if (rows === null) {
        scan = null;
        comparing = true;
        mismatchesBefore = trees.mismatches;
        trees.startScrub();
      } else unchecked = [...rows];
    }
    for (let row = unchecked[0]; row !== undefined; row = unchecked[0]) {
      const key = keyOf(r, row.namespace, row.keyBytes);
      const state = key === null ? "unknown" : r.store.checkRow(key);
      const found = key !== null && state === "sound" ? r.store.peek(key) : null;
      if (found?.state === "record" && largeBytesOf(found.record) > 0) return key;
      checked(state);
      if (isOver()) break;
    }
    return null;
  };
  const checked = (state: ReturnType<Deps["store"]["checkRow"]>): void => {
    const row = unchecked.shift() as PlacedRow;
    if (state === "healed") figures.rowsHealed++;
    else if (state === "unknown" || row.state === "unknown") {
      figures.rowsUnreadable++;
      noteUnreadable(r, row);
    }
  };
  const step = async (): Promise<number> => {
    if (comparing) {
      if (!trees.isBuilding) end();
      return POLL_MS;
    }
    if (scan === null) {
      if (trees.state !== "built" || !isDue(r, intervalMs)) return Math.min(IDLE_MS, intervalMs);
      begin();
    }
    if (r.env.clock.monotonicMs() - beganMs > intervalMs) r.scheduler.noteBehind();
    const large = await r.scheduler.run("scrub", slice);
    if (large === null) return 0;
    await scrubValues(r.store, large);
    checked(r.store.checkRow(large));
    return 0;
  };
  return { name: "scrub", step: () => orLater(step) };
}

/** Retries later on a full disk, which the store has already logged. */
async function orLater(step: () => Promise<number>): Promise<number> {
  try {
    return await step();
  } catch (error) {
    if (error instanceof DiskFullError) return FULL_MS;
    throw error;
  }
}

/** A new node starts its interval now. So does a node whose last scrub is dated in the future. */
function isDue(r: Deps, intervalMs: number): boolean {
  const stored = r.store.meta.get(META_SCRUBBED_AT);
  const nowMs = r.env.clock.wallMs();
  const lastMs = stored?.length === 8 ? new DataView(stored.slice().buffer).getFloat64(0) : null;
  if (lastMs === null || lastMs > nowMs) {
    setScrubbedAt(r);
    return false;
  }
  return nowMs - lastMs >= intervalMs;
}

function setScrubbedAt(r: Deps): void {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setFloat64(0, Math.floor(r.env.clock.wallMs()));
  r.store.meta.set(META_SCRUBBED_AT, bytes);
}
