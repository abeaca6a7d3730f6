/**
 * Remembers where this node's rows are all deleted or expired, so that a scan can jump over them
 * (docs/internals/dead-runs.md). It is only a cache: a run that is forgotten costs one more scan.
 */
import { compareBytes, equalBytes, keyAfter } from "../../core/base/bytes.ts";
import { DEAD_RUN_ROWS_MIN, DEAD_RUNS_MAX } from "../../core/base/limits.ts";
import { bisect } from "../../core/collections/bisect.ts";
import type { RecordStore, RowName, ScanRequest } from "../../storage/contract/record-store.ts";

/** A range of keys in which every row is dead and durable. */
export interface DeadRun {
  readonly start: Uint8Array;
  /** Exclusive. */
  readonly end: Uint8Array;
  /** All its rows are dead from this time on, in ms since 1970. */
  readonly deadFromMs: number;
  /** None of its rows has a higher sequence. */
  readonly sequence: number;
}

interface KeptRun extends DeadRun {
  /**
   * How many more writes may split it, shared by all its pieces. A piece costs a scan one query, so a run that is
   * written all over is slower than none.
   */
  readonly splits: { left: number };
  /** The value of `#uses` when a scan last met it. */
  used: number;
}

/** The keys that a scan has yet to pass, and its direction. */
export type ScanRange = Pick<ScanRequest, "namespace" | "start" | "end" | "reverse">;

/** What lies before a scan. */
export interface Ahead {
  /** The runs with which the range begins. They may reach beyond it. */
  readonly runs: readonly DeadRun[];
  /** The keys from there to the next run. Null if the runs cover all of the range. */
  readonly open: ScanRange | null;
  /** No run follows `open`. */
  readonly isLast: boolean;
}

export class DeadRuns {
  /** Fewer dead rows in a row are not worth a query of their own. */
  readonly rowsMin: number;
  readonly #runsMax: number;
  /** By namespace: in order, disjoint and not empty. */
  readonly #runs = new Map<number, KeptRun[]>();
  #size = 0;
  #uses = 0;

  constructor(
    store: Pick<RecordStore, "observeRows">,
    rowsMin: number = DEAD_RUN_ROWS_MIN,
    runsMax: number = DEAD_RUNS_MAX,
  ) {
    this.rowsMin = rowsMin;
    this.#runsMax = runsMax;
    store.observeRows({
      // A row that is gone leaves its run as dead as it was.
      changed: (key, _before, after) => after === null || this.exclude(key),
      lost: (key) => this.exclude(key),
    });
  }

  /** The number of runs. */
  get size(): number {
    return this.#size;
  }

  /** Forgets the runs that it meets whose rows are not all dead at `atMs`: the scan will read them anew. */
  ahead(range: ScanRange, atMs: number): Ahead {
    const { namespace, reverse } = range;
    const all = this.#runs.get(namespace) ?? [];
    const runs: DeadRun[] = [];
    let { start, end } = range;
    while (end === null || compareBytes(start, end) < 0) {
      const at = reverse ? startingBefore(all, end) - 1 : endingBy(all, start);
      const run = all[at];
      if (run === undefined || !overlaps(run, start, end)) {
        return { runs, open: { namespace, start, end, reverse }, isLast: true };
      }
      const isReached = reverse
        ? end !== null && compareBytes(run.end, end) >= 0
        : compareBytes(run.start, start) <= 0;
      if (!isReached) {
        const open = reverse ? { start: run.end, end } : { start, end: run.start };
        return { runs, open: { namespace, ...open, reverse }, isLast: false };
      }
      if (run.deadFromMs > atMs) {
        this.#replace(all, at, 1, []);
        continue;
      }
      run.used = ++this.#uses;
      runs.push(run);
      if (reverse) end = run.start;
      else start = run.end;
    }
    return { runs, open: null, isLast: true };
  }

  /** Whether a run ends or starts exactly at this bound. */
  touches(namespace: number, bound: Uint8Array): boolean {
    const all = this.#runs.get(namespace) ?? [];
    const at = endingBy(all, bound);
    return [all[at - 1]?.end, all[at]?.start].some((one) => one && equalBytes(one, bound));
  }

  /**
   * Adds a run of `rows` rows, and joins it to those that it touches. REQUIRES: it overlaps none, and its rows were
   * read since the last `await`.
   */
  add(namespace: number, found: DeadRun, rows: number): void {
    const all = this.#runs.get(namespace) ?? [];
    this.#runs.set(namespace, all);
    const at = endingBy(all, found.start);
    const before = all[at - 1];
    const after = all[at];
    const left = before && equalBytes(before.end, found.start) ? [before] : [];
    const right = after && equalBytes(after.start, found.end) ? [after] : [];
    const joined = [...left, ...right];
    const [splits = { left: 0 }] = joined.map((run) => run.splits).sort((a, b) => b.left - a.left);
    splits.left += rows / this.rowsMin + (joined.length === 2 ? 1 : 0);
    const run: KeptRun = {
      // A scan's keys are views of its buffer.
      start: left[0]?.start ?? new Uint8Array(found.start),
      end: right[0]?.end ?? new Uint8Array(found.end),
      deadFromMs: Math.max(found.deadFromMs, ...joined.map(({ deadFromMs }) => deadFromMs)),
      sequence: Math.max(found.sequence, ...joined.map(({ sequence }) => sequence)),
      splits,
      used: ++this.#uses,
    };
    this.#replace(all, at - left.length, joined.length, [run]);
    this.#evict();
  }

  /** Takes the key out of its run, so that the next scan reads its row. */
  exclude({ namespace, bytes }: RowName): void {
    const all = this.#runs.get(namespace);
    if (all === undefined) return;
    const at = endingBy(all, bytes);
    const run = all[at];
    if (run === undefined || compareBytes(run.start, bytes) > 0) return;
    if (run.splits.left < 1) {
      let [first, last] = [at, at];
      while (all[first - 1]?.splits === run.splits) first--;
      while (all[last + 1]?.splits === run.splits) last++;
      this.#replace(all, first, last - first + 1, []);
      return;
    }
    const pieces = [
      { ...run, end: new Uint8Array(bytes) },
      { ...run, start: keyAfter(bytes) },
    ].filter(({ start, end }) => compareBytes(start, end) < 0);
    run.splits.left--;
    this.#replace(all, at, 1, pieces);
    this.#evict();
  }

  #replace(all: KeptRun[], at: number, count: number, runs: readonly KeptRun[]): void {
    all.splice(at, count, ...runs);
    this.#size += runs.length - count;
  }

  /** Keeps the half that scans have met last, so that the sorting is rare. */
  #evict(): void {
    if (this.#size <= this.#runsMax) return;
    const byUse = [...this.#runs.values()].flat().sort((a, b) => b.used - a.used);
    const kept = new Set(byUse.slice(0, Math.ceil(this.#runsMax / 2)));
    for (const [namespace, all] of this.#runs) {
      const left = all.filter((run) => kept.has(run));
      if (left.length === 0) this.#runs.delete(namespace);
      else this.#runs.set(namespace, left);
    }
    this.#size = kept.size;
  }
}

function overlaps(run: DeadRun, start: Uint8Array, end: Uint8Array | null): boolean {
  return compareBytes(run.end, start) > 0 && (end === null || compareBytes(run.start, end) < 0);
}

/** The number of runs that have no key from this bound on. */
function endingBy(all: readonly DeadRun[], bound: Uint8Array): number {
  return bisect(all, ({ end }) => compareBytes(end, bound) <= 0);
}

/** The number of runs that have a key before this bound. Null is the end of the namespace. */
function startingBefore(all: readonly DeadRun[], bound: Uint8Array | null): number {
  return bound === null ? all.length : bisect(all, ({ start }) => compareBytes(start, bound) < 0);
}
