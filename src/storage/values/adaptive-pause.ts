import type { Clock } from "../../env/clock.ts";

/** The minimum pause between two pieces, so that other work always gets to run. */
const PAUSE_MIN_MS = 1;
/** A timer that is at most this late indicates no overload. */
const LAG_TOLERATED_MS = 2;
/** Under load, the pause is this multiple of the timer's lag. */
const PAUSE_SHARE = 20;
/** Guarantees large values a minimum throughput, or their puts would never finish. */
const PAUSE_MAX_MS = 200;
/** After a rest, this many pieces get only the minimum pause: so small a value barely delays other requests. */
const BURST_PIECES = 4;
const REST_MS = 100;

/**
 * Pauses between two pieces of large values. Timer lag shows whether the event loop or the CPUs are overloaded. If so,
 * the next piece waits longer, so that small requests in this and other processes go first.
 */
export function adaptivePause(clock: Clock): (next: () => void) => void {
  let burst = 0;
  let endedMs = Number.NEGATIVE_INFINITY;
  return (next) => {
    const beganMs = clock.monotonicMs();
    burst = beganMs - endedMs > REST_MS ? 1 : burst + 1;
    const isBurst = burst <= BURST_PIECES;
    const end = (): void => {
      endedMs = clock.monotonicMs();
      next();
    };
    clock.after(PAUSE_MIN_MS, () => {
      const lateMs = clock.monotonicMs() - beganMs - PAUSE_MIN_MS;
      if (isBurst || lateMs <= LAG_TOLERATED_MS) end();
      else clock.after(Math.min(PAUSE_MAX_MS, PAUSE_SHARE * lateMs), end);
    });
  };
}
