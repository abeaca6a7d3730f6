/** What each algorithm of a rate limiter implements. */
import type { CallOptions } from "../contract/types.ts";

export interface Decision {
  readonly allowed: boolean;
  /** The cost that the window still has room for. */
  readonly remaining: number;
  /** When `remaining` rises next, in ms since 1970. For a refused request, when one of its cost can be allowed. */
  readonly resetMs: number;
}

/** The options of a call's next request. Its `timeoutMs` is what the call has left. */
export type Call = () => CallOptions;

/** As in RateLimiter. REQUIRES: 1 <= cost <= limit. */
export interface Algorithm {
  limit(key: string, cost: number, call: Call): Promise<Decision>;
  peek(key: string, cost: number, call: Call): Promise<Decision>;
  refund(key: string, cost: number, call: Call): Promise<void>;
  reset(key: string, cost: number, call: Call): Promise<void>;
}
