/**
 * The quiet rule of reaping: a row must be unchanged for four message lifetimes. These classes check that without a
 * timestamp per row. Times are monotonic. Nothing is known before `startMs`, so a process start counts as a change.
 */
import { assert } from "../base/assert.ts";

/** Samples per quiet period. A row may count as changed for up to an eighth of the period too long. */
const SAMPLES = 8;
/** Ticks per quiet period. A key may count as touched for one tick too long. A 32-bit count lasts for centuries. */
const TICKS = 64;
/** Slots are allocated a page at a time, on first use, because most nodes need few. */
const PAGE_SLOTS = 4_096;

export interface Sample {
  readonly atMs: number;
  readonly sequence: number;
}

/**
 * Tracks which rows have been quiet. The sequence number rises with every change to any row, so a few samples of it
 * cover all rows: a row at or below a sampled sequence has not changed since that sample.
 */
export class QuietRows {
  readonly #quietMs: number;
  /** Oldest first. As of the last call, the first is the newest sample that is a full quiet period old. */
  #samples: Sample[];

  /** `samples`: those of an earlier process, if its times are comparable. */
  constructor(quietMs: number, samples: readonly Sample[] = []) {
    assert(quietMs > 0, "a quiet period must have a length");
    this.#quietMs = quietMs;
    this.#samples = [...samples];
  }

  get samples(): readonly Sample[] {
    return this.#samples;
  }

  /** For a clock that may be set back: samples from its future count as taken now. */
  lowerTo(nowMs: number): void {
    const newest = this.#samples.at(-1);
    if (newest === undefined || newest.atMs <= nowMs) return;
    this.#samples = this.#samples.filter(({ atMs }) => atMs < nowMs);
    this.#samples.push({ atMs: nowMs, sequence: newest.sequence });
  }

  /** Call periodically: rows are found quiet only up to a sampled sequence. */
  sample(nowMs: number, sequence: number): void {
    const newest = this.#samples.at(-1);
    if (newest !== undefined && nowMs - newest.atMs < this.#quietMs / SAMPLES) return;
    this.#samples.push({ atMs: nowMs, sequence });
    // Keep the newest sample that is old enough, and all younger ones.
    const old = this.#samples.findLastIndex(({ atMs }) => nowMs - atMs >= this.#quietMs);
    if (old > 0) this.#samples = this.#samples.slice(old);
  }

  /** The highest sequence whose row is certainly unchanged for the quiet period; -1 for none. */
  quietUpTo(nowMs: number): number {
    let sequence = -1;
    for (const sample of this.#samples) {
      if (nowMs - sample.atMs >= this.#quietMs) sequence = sample.sequence;
    }
    return sequence;
  }
}

/**
 * Tracks when any data of a key was last stored, replaced or dropped, in bounded memory. Keys that hash to the same
 * slot share a time, and times are rounded up. So a quiet key may appear touched, but never the reverse.
 */
export class TouchedKeys {
  readonly #quietMs: number;
  readonly #startMs: number;
  readonly #tickMs: number;
  readonly #slots: number;
  /** By slot, in ticks since the start, rounded up. 0 or a missing page means the start. */
  readonly #touchedTicks: (Uint32Array | undefined)[] = [];

  /** REQUIRES: `slots` is a power of two. */
  constructor(quietMs: number, slots: number, startMs: number) {
    assert((slots & (slots - 1)) === 0, "slots are a power of two");
    this.#quietMs = quietMs;
    this.#startMs = startMs;
    this.#tickMs = quietMs / TICKS;
    this.#slots = slots;
  }

  touch(hash: number, nowMs: number): void {
    const slot = hash & (this.#slots - 1);
    const number = Math.floor(slot / PAGE_SLOTS);
    let page = this.#touchedTicks[number];
    if (page === undefined) {
      page = new Uint32Array(Math.min(this.#slots, PAGE_SLOTS));
      this.#touchedTicks[number] = page;
    }
    page[slot % PAGE_SLOTS] = Math.floor((nowMs - this.#startMs) / this.#tickMs) + 1;
  }

  isQuiet(hash: number, nowMs: number): boolean {
    const slot = hash & (this.#slots - 1);
    const ticks = this.#touchedTicks[Math.floor(slot / PAGE_SLOTS)]?.[slot % PAGE_SLOTS] ?? 0;
    return nowMs - this.#startMs - ticks * this.#tickMs >= this.#quietMs;
  }
}
