/**
 * Overload as a fault: the windows of admission control shrink until a few requests fill them, requests come in large
 * bursts, and some clients leave. A client that has left still shows its response to the checkers, which hold every
 * refusal to having had no effect.
 */
import { ADMISSION_LIMIT_UNITS } from "../../src/core/base/limits.ts";
import type { Clock } from "../../src/env/clock.ts";
import type { RequestInfo } from "../../src/http/message/http-request.ts";
import type { SimOptions } from "./options.ts";
import { type SeededRandom, streamOf } from "./seeded-random.ts";

const SHARE = 0.2;
/** How long an impatient client stays. */
const PATIENCES_MS = [0, 2, 20, 200];

/** Draws from its own random stream. */
export function withOverload(drawn: SimOptions): SimOptions {
  const random = streamOf(drawn.seed, "options of overload");
  if (!random.chance(SHARE)) return drawn;
  // The growth with distance is in proportion, so only a fraction keeps the window small between regions.
  const limitUnits = random.pick([1 / 64, 1 / 64, 1 / 8, 2]);
  const overload = { limitUnits, leaving: random.pick([0, 0.2, 0.4]) };
  return { ...drawn, overload, workload: { ...drawn.workload, burst: random.pick([8, 24, 48]) } };
}

export class Overload {
  /** The size of the windows of all nodes. A schedule may set it. */
  limitUnits: number = ADMISSION_LIMIT_UNITS;
  readonly #options: SimOptions["overload"];
  readonly #clock: Clock;
  readonly #count: (event: string) => void;
  readonly #random: SeededRandom;
  #leaving = 0;

  constructor({ overload, seed }: SimOptions, clock: Clock, count: (event: string) => void) {
    this.#options = overload;
    this.#clock = clock;
    this.#count = count;
    this.#random = streamOf(seed, "clients that leave");
  }

  start(): void {
    if (this.#options === undefined) return;
    this.#count("overload");
    this.limitUnits = this.#options.limitUnits;
    this.#leaving = this.#options.leaving;
  }

  stop(): void {
    this.limitUnits = ADMISSION_LIMIT_UNITS;
    this.#leaving = 0;
  }

  /** The connection of a request that arrives now. */
  connection(): RequestInfo {
    const leaves = this.#leaving > 0 && this.#random.chance(this.#leaving);
    const stayMs = leaves ? this.#random.pick(PATIENCES_MS) : Number.POSITIVE_INFINITY;
    const goneAtMs = this.#clock.monotonicMs() + stayMs;
    return {
      isGone: () => {
        const isGone = this.#clock.monotonicMs() >= goneAtMs;
        if (isGone) this.#count("client left the queue");
        return isGone;
      },
    };
  }
}
