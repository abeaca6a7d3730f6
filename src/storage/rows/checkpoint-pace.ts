import type { Clock } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";

/** A checkpoint blocks the event loop for this many fsyncs: of the log, the database and the log's new header. */
const FSYNCS = 3;
/** The share of the time that those may take. */
const FSYNCS_SHARE = 0.05;
/** What the pages of a `logSize` of 1 usually take. They may take this long, or half as long as the fsyncs. */
const PAGES_MS = 50;

/** Puts checkpoints off while fsyncs are slow, but only as long as their size does not make them much longer. */
export class CheckpointPace {
  readonly #disk: Disk;
  readonly #clock: Clock;
  #endedMs = Number.NEGATIVE_INFINITY;
  /** The `logSize` that the last checkpoint handled in a millisecond. Too low if it was small, or an fsync slow. */
  #speed = Number.POSITIVE_INFINITY;

  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk;
    this.#clock = clock;
  }

  mayPutOff(fsyncMs: number): boolean {
    const fixedMs = FSYNCS * fsyncMs;
    if (this.#clock.monotonicMs() >= this.#endedMs + fixedMs / FSYNCS_SHARE) return false;
    const pagesMs = Math.max(PAGES_MS, fixedMs / 2);
    const sizeMax = Math.max(pagesMs / PAGES_MS, this.#speed * (fixedMs + pagesMs));
    return (this.#disk.logSize ?? 0) < sizeMax && this.#disk.mayDeferMaintenance === true;
  }

  checkpoint(): void {
    const size = this.#disk.logSize ?? 0;
    const beganMs = this.#clock.monotonicMs();
    this.#disk.maintain();
    this.#endedMs = this.#clock.monotonicMs();
    this.#speed = size / Math.max(1, this.#endedMs - beganMs);
  }
}
