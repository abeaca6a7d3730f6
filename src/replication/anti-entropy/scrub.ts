import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import { SCRUB_INTERVAL_MS } from "../../core/base/limits.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Worker } from "../../env/worker.ts";
import { SCRUB_POSITION_META, SCRUBBED_AT_META } from "../../storage/contract/meta-names.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { RangeScan } from "../../storage/trees/range-scan.ts";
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

/** A restart repeats at most this much of a scrub. */
const SAVE_MS = 60_000;
const IDLE_MS = 10_000;
/** How often to check whether the trees have been compared. */
const POLL_MS = 100;
/** The pause after a step that found the disk full. The scrub then resumes where it stopped. */
const FULL_MS = 10_000;

/**
 * Reads every row and value once a week to find corruption in cold data, since SQLite's file has no checksums. A
 * corrupt row is rewritten from the cache or recovered from the other owners. The Merkle trees are then rebuilt and
 * compared with the incrementally maintained ones. A scrub that a restart interrupts resumes.
 */
export function scrubWorker(options: ScrubOptions): Worker {
  const { r, trees, figures } = options;
  const intervalMs = options.intervalMs ?? SCRUB_INTERVAL_MS;
  const ahead = r.store.readAhead.window();
  let beganMs = 0;
  let savedMs = 0;
  let scan: RangeScan | null = null;
  let unchecked: PlacedRow[] = [];
  let comparing = false;
  let mismatchesBefore = 0;
  const begin = (): void => {
    // Scan the ring position index. A scan in key order would miss a row that a lookup by key cannot find.
    scan = new RangeScan(r.store, { from: savedPosition(r), to: RING_POSITIONS });
    beganMs = r.env.clock.monotonicMs();
    savedMs = beganMs;
    r.env.logger.info("scrub-started", {});
  };
  const end = (): void => {
    setNumbers(r, SCRUBBED_AT_META, [r.env.clock.wallMs()]);
    comparing = false;
    figures.scrubs++;
    const mismatches = trees.mismatches - mismatchesBefore;
    if (mismatches > 0) r.env.logger.error("tree-mismatch", { units: mismatches });
    r.env.logger.info("scrub-ended", { mismatches, unreadable: figures.rowsUnreadable });
  };
  /** Returns the key of a row with large values, at which the slice ends. */
  const slice = (limit: number, isOver: () => boolean): Key | null => {
    if (unchecked.length === 0) {
      const rows = scan?.next(ahead.take(limit)) ?? null;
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
    if (unchecked.length === 0 && r.env.clock.monotonicMs() - savedMs >= SAVE_MS) {
      savedMs = r.env.clock.monotonicMs();
      const position = scan?.rest.after?.position ?? savedPosition(r);
      setNumbers(r, SCRUB_POSITION_META, [...numbersOf(r, SCRUBBED_AT_META), position]);
    }
    if (r.env.clock.monotonicMs() - beganMs > intervalMs) r.scheduler.noteBehind();
    if (scan !== null) await ahead.fill({ ...scan.rest, use: "read" });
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
  const [lastMs = Number.POSITIVE_INFINITY] = numbersOf(r, SCRUBBED_AT_META);
  const nowMs = r.env.clock.wallMs();
  if (lastMs > nowMs) setNumbers(r, SCRUBBED_AT_META, [nowMs]);
  return nowMs - lastMs >= intervalMs;
}

function savedPosition(r: Deps): number {
  const [afterMs, position = 0] = numbersOf(r, SCRUB_POSITION_META);
  return afterMs === numbersOf(r, SCRUBBED_AT_META)[0] ? position : 0;
}

function numbersOf(r: Deps, name: string): number[] {
  const view = new DataView(Uint8Array.from(r.store.meta.get(name) ?? []).buffer);
  return Array.from({ length: view.byteLength >> 3 }, (_, i) => view.getFloat64(8 * i));
}

function setNumbers(r: Deps, name: string, numbers: readonly number[]): void {
  const view = new DataView(new ArrayBuffer(8 * numbers.length));
  for (const [i, number] of numbers.entries()) view.setFloat64(8 * i, Math.floor(number));
  r.store.meta.set(name, new Uint8Array(view.buffer));
}
