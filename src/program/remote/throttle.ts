/** Adapts the concurrency of a bulk command to the cluster's load, by additive increase and multiplicative decrease. */
import { GyreError, isClientError, isRateLimited } from "../../client/contract/errors.ts";
import type { BatchResult } from "../../client/contract/types.ts";
import { isLoad } from "../../client/transport/failures.ts";
import type { Clock } from "../../env/clock.ts";

type Item = Pick<BatchResult, "error">;

/** Whether this error, or one of these results of a batch, is a refusal for overload or for a rate limit. */
export function isOverload(outcome: unknown): boolean {
  if (Array.isArray(outcome)) return outcome.some(isRefused);
  return isRateLimited(outcome) || (outcome instanceof GyreError && outcome.code === "overloaded");
}

function isRefused({ error }: Item): boolean {
  return error?.["code"] === "overloaded";
}

export class OverloadThrottle {
  readonly #clock: Clock;
  readonly #limitMax: number;
  readonly #waiting: (() => void)[] = [];
  #limit: number;
  #running = 0;
  /** Counts the decreases. Requests that began before the last one say nothing about the new limit. */
  #round = 0;
  #progressMs = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock, limitMax: number) {
    this.#clock = clock;
    this.#limitMax = limitMax;
    this.#limit = limitMax;
  }

  /** When a request or an item was last served, on the monotonic clock. */
  get progressMs(): number {
    return this.#progressMs;
  }

  /** Makes one attempt when its turn comes. The items of an array count as results of a batch. */
  async run<T>(request: () => Promise<T>): Promise<T> {
    await new Promise<void>((start) => {
      this.#waiting.push(start);
      this.#startWaiting();
    });
    const round = this.#round;
    try {
      const result = await request();
      if (!Array.isArray(result) || result.some(({ error }: Item) => error === undefined))
        this.#progressMs = this.#clock.monotonicMs();
      if (isOverload(result)) this.#decrease(round);
      else this.#limit = Math.min(this.#limitMax, this.#limit + 1 / this.#limit);
      return result;
    } catch (error) {
      if (isClientError(error) && isLoad(error)) this.#decrease(round);
      throw error;
    } finally {
      this.#running -= 1;
      this.#startWaiting();
    }
  }

  #decrease(round: number): void {
    if (round !== this.#round) return;
    this.#round += 1;
    this.#limit = Math.max(1, this.#limit / 2);
  }

  #startWaiting(): void {
    while (this.#waiting.length > 0 && this.#running + 1 <= this.#limit) {
      this.#running += 1;
      this.#waiting.shift()?.();
    }
  }
}
