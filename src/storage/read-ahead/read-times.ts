import type { Clock } from "../../env/clock.ts";
import type { ReadAheadMode } from "../../env/disk.ts";

/** A statement that finds its pages in memory takes less than this. The rest of its time counts as waiting. */
const WARM_MS = { statement: 0.15, row: 0.01, byte: 0.000_005 };
/** Read-ahead begins once this many statements, with this share of the rows, have waited this long within a window. */
const SLOW = { statements: 4, share: 1 / 8, waitMs: 20, windowMs: 1_000 };
/** The event loop's time for fetching one page in the background. The page cache serves a read several times faster. */
const FETCH_COST_MS = 0.05;
const PROBE_PAUSE_MS = { min: 2, max: 200 };
/** Probes block the event loop, for this share of the time unless one takes over 2 ms. */
const PROBE_SHARE = 0.01;
/** In units of FETCH_COST_MS. One probe earns only so much, because a pause of the machine may have made it long. */
const CREDIT = { first: 12, max: 96, perProbeMax: 12 };
/** How long it stays off after it has ended. Each false start doubles this, since a busy processor causes many. */
const REST_MS = { min: 250, max: 4_000 };

const windowFrom = (beganMs: number) => ({
  beganMs,
  statements: 0,
  waitMs: 0,
  rows: 0,
  slowRows: 0,
});

/**
 * Measures how long reads block the event loop, and turns read-ahead on and off. Slow statements turn it on, although a
 * busy processor may be their cause. From then on, statements are fast in either case, and the time of an asynchronous
 * read includes the event loop's lag. So now and then a page is read synchronously, as a probe.
 *
 * A probe shows what the page would have cost without read-ahead. It earns that time as credit, and pays the cost of
 * a fetch. Read-ahead ends with the credit. Counting the slow probes would not do: one miss in ten is worth avoiding on
 * a network volume, but on a local SSD it takes less time than the ten fetches.
 */
export class ReadTimes {
  waitMs = 0;
  readonly #clock: Clock;
  readonly #mode: ReadAheadMode;
  /** How many more fetches may save nothing before the read-ahead ends. */
  #credit = 0;
  #restMs = REST_MS.min;
  #nextProbeMs = Number.NEGATIVE_INFINITY;
  #window = windowFrom(Number.NEGATIVE_INFINITY);

  constructor(clock: Clock, mode: ReadAheadMode) {
    this.#clock = clock;
    this.#mode = mode;
  }

  get isOn(): boolean {
    return this.#credit > 0 || this.#mode === "always";
  }

  get isProbeDue(): boolean {
    return this.#credit > 0 && this.#clock.monotonicMs() >= this.#nextProbeMs;
  }

  noteStatement(beganMs: number, rows: number, bytes: number): void {
    const warmMs = WARM_MS.statement + rows * WARM_MS.row + bytes * WARM_MS.byte;
    const waitMs = this.#clock.monotonicMs() - beganMs - warmMs;
    this.#window.rows += rows;
    if (waitMs <= 0) return;
    this.waitMs += waitMs;
    if (this.#mode !== "auto" || this.#credit > 0 || beganMs < this.#window.beganMs) return;
    if (beganMs > this.#window.beganMs + SLOW.windowMs) this.#window = windowFrom(beganMs);
    const window = this.#window;
    window.waitMs += waitMs;
    window.slowRows += rows;
    if (++window.statements < SLOW.statements || window.waitMs < SLOW.waitMs) return;
    if (window.slowRows >= SLOW.share * window.rows) this.#credit = CREDIT.first;
    else this.#window = windowFrom(beganMs);
  }

  noteProbe(tookMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const { min, max } = PROBE_PAUSE_MS;
    this.waitMs += tookMs;
    this.#nextProbeMs = nowMs + Math.min(max, Math.max(min, tookMs / PROBE_SHARE));
    const earned = Math.min(CREDIT.perProbeMax, tookMs / FETCH_COST_MS);
    this.#credit = Math.min(CREDIT.max, this.#credit + earned - 1);
    if (this.#credit === CREDIT.max) this.#restMs = REST_MS.min;
    if (this.#credit > 0) return;
    this.#window = windowFrom(nowMs + this.#restMs);
    this.#restMs = Math.min(REST_MS.max, 2 * this.#restMs);
  }
}
