/** The durations of the log's fsyncs: all of them as a histogram, and the recent ones as one typical figure. */
import { Durations, type Metric } from "../core/base/metrics.ts";
import type { Clock } from "../env/clock.ts";

/** From a local SSD to a disk that stalls. */
const BOUNDS_SECONDS = [
  0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
];

/** Fsyncs are averaged per slot, so that the figure follows a change equally fast at every write rate. */
const SLOT_MS = 1_000;
/** The figure is the median of this many slots with an fsync. A change shows after half of them. */
const SLOTS_MAX = 15;
/** With fewer there is no figure: a few outliers would decide it. */
const SLOTS_MIN = 5;
/** A long fsync that has ended fills this many slots: too few to decide the figure, unless it recurs. */
const SLOTS_PER_FSYNC_MAX = 2;
/** Older slots do not count, so a node that has gone idle keeps no figure. */
const SLOT_LIFE_MS = 60_000;
/** `leastMs` looks at this many fsyncs. */
const LATEST = 8;

interface Slot {
  readonly startMs: number;
  sumMs: number;
  count: number;
}

export class FsyncTimes {
  readonly #clock: Pick<Clock, "monotonicMs">;
  readonly #durations = new Durations(BOUNDS_SECONDS);
  readonly #latestMs: number[] = [];
  /** Oldest first. */
  #slots: Slot[] = [];

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Call when an fsync has ended. */
  record(durationMs: number): void {
    this.#durations.record(durationMs);
    if (this.#latestMs.push(durationMs) > LATEST) this.#latestMs.shift();

    const nowMs = this.#clock.monotonicMs();
    const last = this.#slots.at(-1);
    if (last !== undefined && nowMs - last.startMs < SLOT_MS) {
      last.sumMs += durationMs;
      last.count++;
    } else {
      const spanned = Math.max(1, Math.floor(durationMs / SLOT_MS));
      this.#slots = this.#with(Math.min(spanned, SLOTS_PER_FSYNC_MAX), durationMs, nowMs);
    }
  }

  /** The shortest of the latest fsyncs, which has waited least for a busy event loop. 0 before the first. */
  get leastMs(): number {
    return this.#latestMs.length === 0 ? 0 : Math.min(...this.#latestMs);
  }

  /**
   * The typical duration of a recent fsync, in ms, or null if there were too few. `pendingMs` is the age of the fsync
   * under way, or 0: one that hangs must count before it ends.
   */
  typicalMs(pendingMs: number): number | null {
    const nowMs = this.#clock.monotonicMs();
    const spanned = Math.min(Math.floor(pendingMs / SLOT_MS), SLOTS_MAX);
    const means = this.#with(spanned, pendingMs, nowMs)
      .filter(({ startMs }) => nowMs - startMs < SLOT_LIFE_MS)
      .map(({ sumMs, count }) => sumMs / count)
      .sort((a, b) => a - b);
    if (means.length < SLOTS_MIN) return null;
    return Math.round((means[(means.length - 1) >> 1] as number) * 100) / 100;
  }

  /** The newest slots, after an fsync has filled `length` more. */
  #with(length: number, durationMs: number, nowMs: number): Slot[] {
    const filled = Array.from({ length }, () => ({ startMs: nowMs, sumMs: durationMs, count: 1 }));
    return [...this.#slots, ...filled].slice(-SLOTS_MAX);
  }

  histogram(): Metric {
    return this.#durations.histogram(
      "gyre_fsync_duration_seconds",
      "Time of each fsync of the write-ahead log.",
    );
  }
}
