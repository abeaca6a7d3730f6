import type { Clock } from "../../env/clock.ts";
import type { Disk } from "../../env/disk.ts";

/** A checkpoint blocks the event loop for this many fsyncs: of the log, the database and the log's new header. */
const FSYNCS = 3;
/** The share of the time that those may take. */
const FSYNCS_SHARE = 0.05;
/** The time that a checkpoint may take for its pages, besides those fsyncs. Or half of theirs, if that is more. */
const PAGES_MS = 50;

/** Puts checkpoints off while fsyncs are slow, but only as long as their size does not make them much longer. */
export class CheckpointPace {
  readonly #disk: Disk;
  readonly #clock: Clock;
  #endedMs = Number.NEGATIVE_INFINITY;
  /** The `logSize` that the last checkpoint handled in a millisecond. */
  #speed = Number.POSITIVE_INFINITY;

  constructor(disk: Disk, clock: Clock) {
    this.#disk = disk;
    this.#clock = clock;
  }

  mayPutOff(fsyncMs: number): boolean {
    const fixedMs = FSYNCS * fsyncMs;
    if (this.#clock.monotonicMs() >= this.#endedMs + fixedMs / FSYNCS_SHARE) return false;
    const sizeMax = Math.max(1, this.#speed * (fixedMs + Math.max(PAGES_MS, fixedMs / 2)));
    return (this.#disk.logSize ?? 0) < sizeMax && this.#disk.mayDeferMaintenance === true;
  }

  /** @throws like Disk.maintain */
  checkpoint(): void {
    const size = this.#disk.logSize ?? 0;
    const beganMs = this.#clock.monotonicMs();
    this.#disk.maintain();
    this.#endedMs = this.#clock.monotonicMs();
    this.#speed = size / Math.max(1, this.#endedMs - beganMs);
  }
}
