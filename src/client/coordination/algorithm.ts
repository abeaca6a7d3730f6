/** What each algorithm of a rate limiter implements. */
import type { Decision } from "../../core/atomic/window-log.ts";
import type { ClientWorld } from "../contract/http.ts";
import type { CallOptions, GyreClient } from "../contract/types.ts";
import { reserveMs, tooLate } from "../operations/attempts.ts";
import { systemWorld } from "../transport/system-world.ts";

/**
 * The options of a call's next request. Its `timeoutMs` is what the call has left.
 * @throws GyreError for a write, if that is too little for a response.
 */
export type Call = (purpose?: "write") => CallOptions;

/** A call that has `timeoutMs` from now on, by the clock `steadyMs`. */
export function callFor(
  options: Omit<CallOptions, "timeoutMs">,
  timeoutMs: number,
  steadyMs: () => number,
): Call {
  const endMs = steadyMs() + timeoutMs;
  return (purpose) => {
    const leftMs = Math.max(1, Math.ceil(endMs - steadyMs()));
    if (purpose === "write" && leftMs <= reserveMs(timeoutMs)) throw tooLate("the cluster");
    return { ...options, timeoutMs: leftMs };
  };
}

/** The client's clock and timers. A program's own wrapper around a client has none, and gets those of the runtime. */
export function worldOf(client: GyreClient): ClientWorld {
  return (client as GyreClient & { readonly time?: ClientWorld }).time ?? systemWorld();
}

/** As in RateLimiter. REQUIRES: 1 <= cost <= limit. */
export interface Algorithm {
  limit(key: string, cost: number, call: Call): Promise<Decision>;
  peek(key: string, cost: number, call: Call): Promise<Decision>;
  refund(key: string, cost: number, call: Call): Promise<void>;
  reset(key: string, cost: number, call: Call): Promise<void>;
}
