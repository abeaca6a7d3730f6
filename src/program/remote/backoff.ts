/** Backoff for the bulk commands, with full jitter (Brooker, "Exponential Backoff And Jitter", 2015). */
import { isClientError, isRateLimited, retryAfterMs } from "../../client/contract/errors.ts";
import { sleep } from "../../env/worker.ts";
import type { Platform } from "../platform/platform.ts";
import { isOverload, type OverloadThrottle } from "./throttle.ts";

const BASE_MS = 100;
const CAP_MS = 5_000;
/** A refused item of a batch has no Retry-After. This is what the same refusal of a single request says. */
const ITEM_RETRY_AFTER_MS = 1_000;

const TRANSIENT_STATUSES: ReadonlySet<number> = new Set([408, 429, 500, 502, 503, 504]);

/** Statuses above 507 come from proxies, such as Cloudflare's 520 to 530 for a server that is down. */
export function isTransient(status: number): boolean {
  return TRANSIENT_STATUSES.has(status) || status > 507;
}

export interface Backoff {
  /**
   * Waits before the next attempt, at least as long as the server asks. Returns false at once if the wait would exceed
   * the budget. `failure` is the error of the last attempt, or its results if it was a batch.
   */
  pause(failure?: unknown): Promise<boolean>;
}

/** `budgetMs` counts from the first failure. Under overload, it starts again whenever `throttle` sees progress. */
export function createBackoff(
  { clock, random }: Pick<Platform, "clock" | "random">,
  budgetMs: number,
  throttle?: OverloadThrottle,
): Backoff {
  let attempt = 0;
  let startMs: number | null = null;
  return {
    pause: async (failure) => {
      startMs ??= clock.monotonicMs();
      if (throttle !== undefined && isOverload(failure))
        startMs = Math.max(startMs, throttle.progressMs);
      const askedMs = askedWaitMs(failure);
      const limitMs = Math.min(CAP_MS, Math.max(Math.ceil(askedMs / 2), BASE_MS * 2 ** attempt));
      attempt += 1;
      const pauseMs = askedMs + random.below(limitMs) + 1;
      // Waiting for a rate limit is no failure, however long a large batch has to wait.
      if (isRateLimited(failure)) startMs = budgetMs > 0 ? clock.monotonicMs() + pauseMs : startMs;
      if (clock.monotonicMs() + pauseMs > startMs + budgetMs) return false;
      await sleep(clock, pauseMs);
      return true;
    },
  };
}

function askedWaitMs(failure: unknown): number {
  if (isClientError(failure)) return retryAfterMs(failure);
  return isOverload(failure) ? ITEM_RETRY_AFTER_MS : 0;
}
