import { CLOCK_AHEAD_MAX_MS, CLOCK_JUMP_MIN_MS, STAMP_MAX } from "../base/limits.ts";
import type { Stamp } from "./version.ts";

/** Monitors the wall clock for jumps. */
export interface ClockGuard {
  /** The time without the recent forward jumps of the wall clock, in ms since 1970; Infinity without such jumps. */
  beforeJumpsMs(): number;
  /** Reports a stamp that is too far ahead to be followed. */
  sawFutureStamp(aheadMs: number): void;
}

/**
 * A hybrid logical clock (Kulkarni et al. 2014): close to wall time, monotonic, and ahead of every stamp it has seen. A
 * single number of microseconds replaces the paper's pair: the logical part is the stamp's lead over wall time.
 *
 * Staying close to wall time comes first, because expiry depends on it. The clock does not follow a stamp from the far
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
   * The time for expiry checks, in ms since 1970. An owner whose wall clock is a little behind must not revive values.
   * `seen` is the newest stamp that the requester has seen elsewhere. It counts as observed for this call only.
   */
  nowForExpiryMs(seen: Stamp = 0): number {
    const wallMs = this.#readWallMs();
    const seenMs = Math.floor(seen / 1000);
    const followedMs = seenMs <= wallMs + CLOCK_AHEAD_MAX_MS ? seenMs : 0;
    return Math.max(wallMs, Math.floor(this.#last / 1000), followedMs);
  }

  /** The time for deleting expired values. That cannot be undone, so a recent jump forward does not count yet. */
  nowForReapingMs(): number {
    const nowMs = this.nowForExpiryMs();
    return Math.min(nowMs, this.#guard?.beforeJumpsMs() ?? nowMs);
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

  /** Following a bogus stamp even part of the way would make values expire early on every node that sees it. */
  #follow(stamp: Stamp, nowUs: number): void {
    const aheadMs = (stamp - nowUs) / 1000;
    if (aheadMs <= CLOCK_AHEAD_MAX_MS) this.#last = stamp;
    else this.#guard?.sawFutureStamp(aheadMs);
  }
}
