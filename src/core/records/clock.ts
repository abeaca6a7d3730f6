import {
  CLOCK_AHEAD_MAX_MS,
  CLOCK_JUMP_MIN_MS,
  CLOCK_SKEW_TOLERATED_MS,
  STAMP_MAX,
} from "../base/limits.ts";
import type { Stamp } from "./version.ts";

/** The present, in ms since 1970, by several clocks. The two times differ only as far as those disagree. */
export interface AgreedTime {
  /** A time that has passed. Values and receipts end by it. */
  readonly passedMs: number;
  /** A time that is not in the past. TTLs and receipts start at it. */
  readonly startMs: number;
}

/** Half of the clocks contradict the other half. */
export function isSplit({ passedMs, startMs }: AgreedTime): boolean {
  return startMs - passedMs > CLOCK_SKEW_TOLERATED_MS;
}

/** Compares the wall clock with the monotonic clock and with the peers' clocks. */
export interface ClockGuard {
  agreed(): AgreedTime;
  /** The time without the recent forward jumps of the wall clock, in ms since 1970; Infinity without such jumps. */
  beforeJumpsMs(): number;
  /** Reports a stamp that is too far ahead to be followed. */
  sawFutureStamp(aheadMs: number): void;
}

/**
 * A hybrid logical clock (Kulkarni et al. 2014): close to wall time, monotonic, and ahead of every stamp it has seen. A
 * single number of microseconds replaces the paper's pair: the logical part is the stamp's lead over wall time.
 *
 * Staying close to wall time comes first, because reaping depends on it. The clock does not follow a stamp from the far
 * future, and it restarts when the wall clock is set far back. Causality needs neither: a write's floors keep its stamp
 * above those that it replaces.
 */
export class HybridClock {
  readonly #wallMs: () => number;
  readonly #guard: ClockGuard | undefined;
  #last: Stamp = 0;
  /** The highest wall time that `#last` may stem from. */
  #highestWallMs = 0;

  constructor(wallMs: () => number, guard?: ClockGuard) {
    this.#wallMs = wallMs;
    this.#guard = guard;
  }

  /**
   * Returns a stamp above all that this clock has issued or followed, and above the floors: the newest stamps of the
   * local record and of the client's context. A write's stamp therefore exceeds those of the siblings that it replaces.
   */
  stampAfter(...floors: readonly Stamp[]): Stamp {
    const nowUs = Math.floor(this.#readWallMs() * 1000);
    const own = Math.min(Math.max(nowUs, this.#last) + 1, STAMP_MAX);
    let stamp = own;
    for (const floor of floors) if (floor >= stamp) stamp = Math.min(floor + 1, STAMP_MAX);
    this.#last = own;
    if (stamp > own) this.#follow(stamp, nowUs);
    return stamp;
  }

  /** Advances the clock to a stamp that came with a record. */
  observe(stamp: Stamp): void {
    if (stamp > this.#last) this.#follow(stamp, Math.floor(this.#readWallMs() * 1000));
  }

  /**
   * The time for expiry checks of plain keys and counters, in ms since 1970. It follows stamps within the tolerated
   * skew, so that an owner whose clock is a little behind does not revive values. `seen` is the newest stamp that the
   * requester has seen elsewhere. It counts as observed for this call only.
   */
  nowForExpiryMs(seen: Stamp = 0): number {
    return this.#followingStamps(this.#guard?.agreed().passedMs ?? this.#readWallMs(), seen);
  }

  /** The time at which a TTL starts: never before `nowForExpiryMs`, and later while the clocks disagree. */
  nowForStartMs(seen: Stamp = 0): number {
    return this.#followingStamps(this.#guard?.agreed().startMs ?? this.#readWallMs(), seen);
  }

  /** The time for deleting expired values. That cannot be undone, so a recent jump forward does not count yet. */
  nowForReapingMs(): number {
    const nowMs = this.nowForExpiryMs();
    return Math.min(nowMs, this.#guard?.beforeJumpsMs() ?? nowMs);
  }

  #followingStamps(agreedMs: number, seen: Stamp): number {
    const limitMs = agreedMs + CLOCK_SKEW_TOLERATED_MS;
    const lastMs = Math.floor(this.#last / 1000);
    const seenMs = Math.floor(seen / 1000);
    return Math.max(agreedMs, lastMs <= limitMs ? lastMs : 0, seenMs <= limitMs ? seenMs : 0);
  }

  #readWallMs(): number {
    const wallMs = this.#wallMs();
    if (wallMs > this.#highestWallMs) this.#highestWallMs = wallMs;
    else if (wallMs < this.#highestWallMs - CLOCK_JUMP_MIN_MS) {
      this.#highestWallMs = wallMs;
      this.#last = 0;
    }
    return wallMs;
  }

  /** Following a bogus stamp even part of the way would put the stamps of every node that sees it ahead. */
  #follow(stamp: Stamp, nowUs: number): void {
    const aheadMs = (stamp - nowUs) / 1000;
    if (aheadMs <= CLOCK_AHEAD_MAX_MS) this.#last = stamp;
    else this.#guard?.sawFutureStamp(aheadMs);
  }
}
