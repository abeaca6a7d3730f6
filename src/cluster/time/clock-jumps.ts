/** Detects jumps of the local wall clock by comparing it with the monotonic clock, and remembers the recent ones. */
import { CLOCK_JUMP_MIN_MS } from "../../core/base/limits.ts";
import type { Logger } from "../../env/logger.ts";
import { CLOCK_JUMP_MEMORY_MS } from "./time-limits.ts";

export interface ClockJump {
  /** Positive if forward. A machine's sleep looks the same. */
  readonly byMs: number;
  /** The wall clock at monotonic time zero, as it was before the jump. */
  readonly fromAtZeroMs: number;
  /** The clock is back at a time that was trusted until another recent jump. */
  readonly isReturn: boolean;
  /** The time that it has left was ahead of an earlier trusted one, so another recent jump had led there. */
  readonly leavesLead: boolean;
}

export class ClockJumps {
  /** Jumps since the start. */
  count = 0;
  readonly #logger: Logger;
  /** The wall clock at monotonic time zero, at the last check. */
  #atZeroMs: number | null = null;
  /** Where the clock was before each recent jump, oldest first. */
  readonly #recent: { atZeroMs: number; wasTrusted: boolean; untilMs: number }[] = [];
  readonly #isTrusted: (atZeroMs: number) => boolean;

  /** `isTrusted` judges the time that the clock has just left. */
  constructor(logger: Logger, isTrusted: (atZeroMs: number) => boolean) {
    this.#logger = logger;
    this.#isTrusted = isTrusted;
  }

  /** Takes a reading of both clocks. Returns the jump since the previous reading, if there was one. */
  check(wallMs: number, monotonicMs: number): ClockJump | null {
    const atZeroMs = wallMs - monotonicMs;
    const fromAtZeroMs = this.#atZeroMs ?? atZeroMs;
    this.#atZeroMs = atZeroMs;
    const byMs = atZeroMs - fromAtZeroMs;
    if (Math.abs(byMs) <= CLOCK_JUMP_MIN_MS) return null;
    this.#forgetOld(monotonicMs);
    const isReturn = this.#recent.some(
      (before) => before.wasTrusted && Math.abs(before.atZeroMs - atZeroMs) <= CLOCK_JUMP_MIN_MS,
    );
    const leavesLead = this.#recent.some(
      (before) => before.wasTrusted && fromAtZeroMs - before.atZeroMs > CLOCK_JUMP_MIN_MS,
    );
    this.#recent.push({
      atZeroMs: fromAtZeroMs,
      wasTrusted: this.#isTrusted(fromAtZeroMs),
      untilMs: monotonicMs + CLOCK_JUMP_MEMORY_MS,
    });
    this.count++;
    this.#logger.warn("clock-jumped", {
      byMs: Math.round(byMs),
      advice:
        "this machine's clock was set (positive: forward), or the machine was suspended. If neither was intended, " +
        "check its time service",
    });
    return { byMs, fromAtZeroMs, isReturn, leavesLead };
  }

  /** The earliest time that the clock would show now without one of its recent jumps; Infinity if there were none. */
  earliestMs(monotonicMs: number): number {
    this.#forgetOld(monotonicMs);
    let lowestMs = Number.POSITIVE_INFINITY;
    for (const { atZeroMs } of this.#recent) lowestMs = Math.min(lowestMs, atZeroMs);
    return lowestMs + monotonicMs;
  }

  #forgetOld(monotonicMs: number): void {
    while ((this.#recent[0]?.untilMs ?? monotonicMs) < monotonicMs) this.#recent.shift();
  }
}
