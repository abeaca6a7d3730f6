/**
 * The agreed time: the median of this node's wall clock and the other machines' clocks that it has sampled
 * (docs/internals/time.md). A sample is an interval, because the peer read its clock at an unknown point of
 * the round trip. The local clock is used as it is wherever the samples allow that.
 */
import type { NodeId } from "../../core/base/ids.ts";
import { CLOCK_SKEW_TOLERATED_MS } from "../../core/base/limits.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import type { ClockVotes } from "./clock-votes.ts";
import { CLOCK_SAMPLE_LIFE_MS } from "./time-limits.ts";

/** Every time in this file that is not monotonic is a wall clock's reading at local monotonic time zero. */
export interface ClockSample {
  readonly lowMs: number;
  readonly highMs: number;
  /** Monotonic. */
  readonly takenMs: number;
}

interface Heard extends ClockSample {
  /** The local clock when the sample was taken, plus `sleptMs`. */
  readonly ownMs: number;
  /** How long the machine may have slept since. */
  readonly sleptMs: number;
}

/** The bounds of the samples, each ascending. */
interface Bounds {
  readonly lows: readonly number[];
  readonly highs: readonly number[];
}

export class HeardClocks {
  readonly #votes: ClockVotes;
  /** One for each other machine. */
  readonly #samples = new Map<NodeId, Heard>();
  /** As the samples were taken, and as they would be after a sleep. */
  #awake: Bounds = { lows: [], highs: [] };
  #slept: Bounds = this.#awake;
  /** When the oldest sample expires, monotonic. */
  #validUntilMs = Number.POSITIVE_INFINITY;
  /** The last time that more than half of the clocks showed. It decides an even split. */
  #majorityMs = Number.NaN;

  constructor(votes: ClockVotes) {
    this.#votes = votes;
  }

  add(peer: NodeId, sample: ClockSample, ownMs: number): void {
    this.#samples.set(peer, { ...sample, ownMs, sleptMs: 0 });
    this.#sort(sample.takenMs);
    const { passedMs, startMs } = this.#medians(ownMs);
    const isRemembered = isNear(this.#majorityMs, passedMs);
    if (!isNear(passedMs, startMs)) {
      // The clocks have drifted apart, and either half may be the wrong one.
      if (isRemembered) this.#majorityMs = Number.NaN;
      return;
    }
    const { lows } = this.#awake;
    const near = [ownMs, ...lows].filter((ms) => isNear(ms, passedMs));
    if (2 * near.length > lows.length + 1 || isRemembered) {
      this.#majorityMs = (passedMs + startMs) / 2;
    }
  }

  /**
   * The local clock has jumped to `ownMs` together with a peer's. Either the machine has slept and the earlier samples
   * are behind, or both clocks are wrong. To be safe in both cases, the earlier samples count unchanged when a value is
   * checked for expiry, and `sleptMs` later when a TTL starts. A value then never expires early.
   */
  mayHaveSlept(sleptMs: number, ownMs: number, nowMs: number): void {
    for (const [peer, heard] of this.#samples) {
      if (ownMs - heard.ownMs < sleptMs / 2) continue;
      this.#samples.set(peer, { ...heard, ownMs, sleptMs: heard.sleptMs + ownMs - heard.ownMs });
    }
    this.#sort(nowMs);
    this.#majorityMs = Number.NaN;
  }

  /** Applies the labels that are known now to the earlier samples. */
  recount(nowMs: number): void {
    this.#sort(nowMs);
  }

  /** In ms since 1970. Null without a sample. */
  agreed(ownWallMs: number, nowMs: number): AgreedTime | null {
    if (nowMs > this.#validUntilMs) this.#sort(nowMs);
    if (this.#samples.size === 0) return null;
    const ownMs = ownWallMs - nowMs;
    const { passedMs, startMs } = this.#medians(ownMs);
    // As differences, so that rounding cannot change the local clock's own reading.
    return { passedMs: ownWallMs + (passedMs - ownMs), startMs: ownWallMs + (startMs - ownMs) };
  }

  #medians(ownMs: number): AgreedTime {
    const peers = this.#samples.size;
    const lower = peers >> 1;
    const upper = (peers + 1) >> 1;
    const passedMs = ranked(lower, ownMs, this.#awake, "lows");
    const startMs = ranked(upper, ownMs, this.#slept, "highs");
    const keepsToLower = isNear(passedMs, this.#majorityMs);
    if (isNear(passedMs, startMs) || keepsToLower === isNear(startMs, this.#majorityMs)) {
      return { passedMs, startMs };
    }
    return keepsToLower
      ? { passedMs, startMs: ranked(lower, ownMs, this.#slept, "highs") }
      : { passedMs: ranked(upper, ownMs, this.#awake, "lows"), startMs };
  }

  #sort(nowMs: number): void {
    this.#votes.keepOneEach(this.#samples);
    this.#validUntilMs = Number.POSITIVE_INFINITY;
    for (const [peer, { takenMs }] of this.#samples) {
      const untilMs = takenMs + CLOCK_SAMPLE_LIFE_MS;
      if (nowMs > untilMs) this.#samples.delete(peer);
      else this.#validUntilMs = Math.min(this.#validUntilMs, untilMs);
    }
    const samples = [...this.#samples.values()];
    this.#awake = boundsOf(samples, () => 0);
    this.#slept = boundsOf(samples, ({ sleptMs }) => sleptMs);
  }
}

function boundsOf(samples: readonly Heard[], laterMs: (sample: Heard) => number): Bounds {
  return {
    lows: samples.map((one) => one.lowMs + laterMs(one)).sort((a, b) => a - b),
    highs: samples.map((one) => one.highMs + laterMs(one)).sort((a, b) => a - b),
  };
}

/** The local clock if it may have this rank among all clocks, or else a bound of the sample that has it. */
function ranked(rank: number, ownMs: number, bounds: Bounds, side: keyof Bounds): number {
  const { lows, highs } = bounds;
  if (rank > 0 && ownMs < (lows[rank - 1] as number)) return bounds[side][rank - 1] as number;
  if (rank < highs.length && ownMs > (highs[rank] as number)) return bounds[side][rank] as number;
  return ownMs;
}

function isNear(aMs: number, bMs: number): boolean {
  return Math.abs(aMs - bMs) <= CLOCK_SKEW_TOLERATED_MS;
}
