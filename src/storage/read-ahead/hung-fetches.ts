/**
 * Tells a fetch that hangs from one that is slow. Only the first may be replaced by a read on the event loop, which
 * would make a slow node slower still. So no fixed time decides, but a comparison with the node's other reads.
 */
import { READ_AHEAD_KEYS_MAX, READ_AHEAD_STALL_MS } from "../../core/base/limits.ts";
import type { Clock, Timer } from "../../env/clock.ts";
import type { DiskPages } from "../../env/disk.ts";

/** Time is counted in checks, so that a pause of the process does not pass for a stall of its reads. */
const STALL_CHECKS = 4;
const CHECK_MS = READ_AHEAD_STALL_MS / STALL_CHECKS;
/** One stall may be that of a single read. This many in a row show that no thread is free. */
const STALLS_TO_SUSPEND = 2;
/** How long fetching is then suspended, unless a page arrives. */
const SUSPENDED_MS = 5_000;

type Progress = Pick<DiskPages, "pagesRead" | "reads" | "readMs">;

interface Watched extends Pick<Progress, "reads" | "readMs"> {
  readonly readsMax: number;
  readonly end: () => void;
  checks: number;
}

export class HungFetches {
  /** All fetches that were given up. */
  total = 0;
  readonly #clock: Clock;
  readonly #pages: Progress;
  readonly #watched = new Set<Watched>();
  #timer: Timer | null = null;
  /** Fetches that were given up and have not ended. */
  #hung = 0;
  #pagesSeen = 0;
  /** Consecutive checks that found no new page. */
  #quietChecks = 0;
  #suspendedUntilMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, pages: Progress) {
    this.#clock = clock;
    this.#pages = pages;
  }

  /** True while another fetch would only hang too. */
  get areAllHanging(): boolean {
    if (this.#hung === 0) return false;
    if (this.#hung >= READ_AHEAD_KEYS_MAX) return true;
    const isQuiet = this.#pages.pagesRead === this.#pagesSeen;
    return isQuiet && this.#clock.monotonicMs() < this.#suspendedUntilMs;
  }

  /**
   * Resolves when the fetch ends in any way, or is given up. That takes READ_AHEAD_STALL_MS, and either no page at all
   * in that time, or more time than `readsMax` of the reads that have ended since it began.
   */
  watch(fetching: Promise<unknown>, readsMax: number): Promise<void> {
    return new Promise((end) => {
      const { reads, readMs } = this.#pages;
      const watched = { reads, readMs, readsMax, end, checks: 0 };
      const ended = (): void => {
        if (!this.#watched.delete(watched)) this.#hung--;
        end();
      };
      this.#watched.add(watched);
      this.#timer ??= this.#clock.after(CHECK_MS, this.#check);
      fetching.then(ended, ended);
    });
  }

  /** Gives up all fetches. */
  close(): void {
    this.#timer?.cancel();
    for (const watched of this.#watched) this.#giveUp(watched);
  }

  readonly #check = (): void => {
    const { pagesRead, reads, readMs } = this.#pages;
    if (pagesRead !== this.#pagesSeen) {
      this.#pagesSeen = pagesRead;
      this.#quietChecks = 0;
      this.#suspendedUntilMs = Number.NEGATIVE_INFINITY;
    } else if (this.#watched.size > 0) this.#quietChecks++;
    for (const watched of this.#watched) {
      if (++watched.checks < STALL_CHECKS) continue;
      const usualReadMs = (readMs - watched.readMs) / Math.max(1, reads - watched.reads);
      const isOvertaken = watched.checks * CHECK_MS > watched.readsMax * usualReadMs;
      if (isOvertaken || this.#quietChecks >= STALL_CHECKS) this.#giveUp(watched);
    }
    if (this.#quietChecks >= STALLS_TO_SUSPEND * STALL_CHECKS) {
      this.#suspendedUntilMs = this.#clock.monotonicMs() + SUSPENDED_MS;
    }
    this.#timer = this.#watched.size > 0 ? this.#clock.after(CHECK_MS, this.#check) : null;
  };

  #giveUp(watched: Watched): void {
    this.#watched.delete(watched);
    this.#hung++;
    this.total++;
    watched.end();
  }
}
