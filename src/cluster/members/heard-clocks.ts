/**
 * The agreed time: the median of this node's wall clock and the peers' clocks that it has sampled
 * (docs/decisions/0070-agreed-time.md). A sample is an interval, because the peer read its clock at an unknown point of
 * the round trip. The local clock is used as it is wherever the samples allow that.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { CLOCK_SKEW_TOLERATED_MS } from "../../core/base/limits.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import { CLOCK_SAMPLE_LIFE_MS } from "./cluster-limits.ts";

/** Every time in this file that is not monotonic is a wall clock's reading at local monotonic time zero. */
export interface ClockSample {
  readonly lowMs: number;
  readonly highMs: number;
  /** Monotonic. */
  readonly takenMs: number;
}

export class HeardClocks {
  readonly #samples = new Map<NodeId, ClockSample>();
  /** The bounds of the samples, each ascending. */
  #lows: readonly number[] = [];
  #highs: readonly number[] = [];
  /** When the oldest sample expires, monotonic. */
  #validUntilMs = Number.POSITIVE_INFINITY;
  /** The last time that more than half of the clocks showed. It decides an even split. */
  #majorityMs = Number.NaN;

  add(peer: NodeId, sample: ClockSample, ownMs: number): void {
    this.#samples.set(peer, sample);
    this.#sort(sample.takenMs);
    const { passedMs, startMs } = this.#medians(ownMs);
    if (!isNear(passedMs, startMs)) return;
    const near = [ownMs, ...this.#lows].filter((ms) => isNear(ms, passedMs));
    if (2 * near.length > this.#lows.length + 1 || isNear(this.#majorityMs, passedMs)) {
      this.#majorityMs = passedMs;
    }
  }

  /** The machine has slept, so the monotonic clock has missed this much. */
  slept(sleptMs: number, nowMs: number): void {
    this.#samples.clear();
    this.#sort(nowMs);
    this.#majorityMs += sleptMs;
  }

  /** In ms since 1970. Null without a sample. */
  agreed(ownWallMs: number, nowMs: number): AgreedTime | null {
    if (nowMs > this.#validUntilMs) this.#sort(nowMs);
    if (this.#lows.length === 0) return null;
    const ownMs = ownWallMs - nowMs;
    const { passedMs, startMs } = this.#medians(ownMs);
    // As differences, so that rounding cannot change the local clock's own reading.
    return { passedMs: ownWallMs + (passedMs - ownMs), startMs: ownWallMs + (startMs - ownMs) };
  }

  #medians(ownMs: number): AgreedTime {
    const peers = this.#lows.length;
    const [lower, upper] = [peers >> 1, (peers + 1) >> 1];
    const passedMs = this.#ranked(lower, ownMs, this.#lows);
    const startMs = this.#ranked(upper, ownMs, this.#highs);
    if (isNear(passedMs, startMs)) return { passedMs, startMs };
    if (isNear(passedMs, this.#majorityMs)) {
      return { passedMs, startMs: this.#ranked(lower, ownMs, this.#highs) };
    }
    if (isNear(startMs, this.#majorityMs)) {
      return { passedMs: this.#ranked(upper, ownMs, this.#lows), startMs };
    }
    return { passedMs, startMs };
  }

  /** The local clock if it may have this rank among all clocks, or else a bound of the sample that has it. */
  #ranked(rank: number, ownMs: number, bounds: readonly number[]): number {
    if (rank > 0 && ownMs < (this.#lows[rank - 1] as number)) return bounds[rank - 1] as number;
    if (rank < bounds.length && ownMs > (this.#highs[rank] as number))
      return bounds[rank] as number;
    return ownMs;
  }

  #sort(nowMs: number): void {
    this.#validUntilMs = Number.POSITIVE_INFINITY;
    for (const [peer, { takenMs }] of this.#samples) {
      const untilMs = takenMs + CLOCK_SAMPLE_LIFE_MS;
      if (nowMs > untilMs) this.#samples.delete(peer);
      else this.#validUntilMs = Math.min(this.#validUntilMs, untilMs);
    }
    const samples = [...this.#samples.values()];
    this.#lows = samples.map(({ lowMs }) => lowMs).sort((a, b) => a - b);
    this.#highs = samples.map(({ highMs }) => highMs).sort((a, b) => a - b);
  }
}

function isNear(aMs: number, bMs: number): boolean {
  return Math.abs(aMs - bMs) <= CLOCK_SKEW_TOLERATED_MS;
}
