/** What each algorithm of a rate limiter implements. */
import type { Decision } from "../../core/atomic/window-log.ts";
import type { CallOptions } from "../contract/types.ts";
import { reserveMs, tooLate } from "../operations/attempts.ts";

/**
 * The options of a call's next request. Its `timeoutMs` is what the call has left.
 * @throws GyreError for a write, if that is too little for a response.
 */
export type Call = (purpose?: "write") => CallOptions;

/** A call that has `timeoutMs` from now on, by the clock `steadyMs`. */
export function callFor(
  options: Omit<CallOptions, "timeoutMs">,
  timeoutMs: number,
  steadyMs = () => performance.now(),
): Call {
  const endMs = steadyMs() + timeoutMs;
  return (purpose) => {
    const leftMs = Math.max(1, Math.ceil(endMs - steadyMs()));
    if (purpose === "write" && leftMs <= reserveMs(timeoutMs)) throw tooLate("the cluster");
    return { ...options, timeoutMs: leftMs };
  };
}

/** As in RateLimiter. REQUIRES: 1 <= cost <= limit. */
export interface Algorithm {
  limit(key: string, cost: number, call: Call): Promise<Decision>;
  peek(key: string, cost: number, call: Call): Promise<Decision>;
  refund(key: string, cost: number, call: Call): Promise<void>;
  reset(key: string, cost: number, call: Call): Promise<void>;
}
