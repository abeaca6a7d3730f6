/** The entry point of gyre-client/rate-limit: exact limits on atomic keys, and local ones on counters. */

import { type Decision, WINDOW_MS_MAX } from "../../core/atomic/window-log.ts";
import { cannotUse, checkCall, checkType, wrongType } from "../contract/checks.ts";
import type { GyreConnectionError, GyreError } from "../contract/errors.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import type { GyreClient } from "../contract/types.ts";
import { isServerRuntime } from "../transport/runtime.ts";
import { wallMsOf } from "../transport/system-world.ts";
import { type Algorithm, callFor, worldOf } from "./algorithm.ts";
import { FixedWindow } from "./fixed.ts";
import { explain } from "./kinds.ts";
import { LocalWindow } from "./local.ts";
import { checkWhole, shown } from "./numbers.ts";
import { isOutage, OUTAGE_RETRY_MS, OUTAGE_TIMEOUT_MS } from "./outage.ts";
import { SlidingWindow } from "./sliding.ts";

// biome-ignore lint/performance/noBarrelFile: an entry point, whose users can import no other file.
export { WrongKindError } from "./kinds.ts";

interface CommonOptions {
  /** The total cost that one key may have in a window. */
  readonly limit: number;
  /** Default: the client's. */
  readonly namespace?: string | undefined;
  /**
   * Put before each key, such as "logins:". It must not be empty, or a visitor who chooses a key could change any other
   * in the namespace. Limiters with the same prefix and window share their counts.
   */
  readonly prefix: string;
  /** For a whole call, however many requests it takes. Default: the client's, but at most 2,000 with `onOutage`. */
  readonly timeoutMs?: number | undefined;
  /**
   * What `limit` and `peek` return if the cluster is unreachable, overloaded or full. Without it they reject, as they
   * always do for a mistake such as a wrong token or namespace.
   */
  readonly onOutage?: "allow" | "refuse" | undefined;
}

export type RateLimiterOptions = CommonOptions &
  (
    | {
        /** Exact, on atomic keys. A `fixed` window begins with its first request. A `sliding` one ends now. */
        readonly algorithm: "fixed" | "sliding";
        readonly windowSeconds: number;
        /** The clock, in ms since 1970. Default: Date.now. */
        readonly nowMs?: (() => number) | undefined;
      }
    | {
        /** Approximate, on counters, without waiting for other regions. The window is that of the namespace. */
        readonly algorithm: "local";
        readonly windowSeconds?: undefined;
      }
  );

export interface RateLimitOptions {
  /** A whole number from 1 to the limit. Default: 1. */
  readonly cost?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface RateLimitResult extends Decision {
  readonly limit: number;
  /** False if `allowed` comes from `onOutage`. `remaining` is then 0, and `resetMs` in a second. */
  readonly decided: boolean;
  /** Why there was no decision. The request may have been counted all the same. */
  readonly error?: GyreError | GyreConnectionError;
}

/** Each method rejects with WrongKindError, or with the client's error if the cluster cannot decide. */
export interface RateLimiter {
  /** Counts a request of `key`, if it is allowed. */
  limit(key: string, options?: RateLimitOptions): Promise<RateLimitResult>;
  /** Like `limit`, but counts nothing. `remaining` is without the request, and `resetMs` is now if nothing is used. */
  peek(key: string, options?: RateLimitOptions): Promise<RateLimitResult>;
  /** Gives back the cost of an allowed request, but no more than the present window has used. */
  refund(key: string, options?: RateLimitOptions): Promise<void>;
  /** Forgets all requests of `key`. */
  reset(key: string, options?: Pick<RateLimitOptions, "signal">): Promise<void>;
}

/** Sums of two costs stay exact. */
const LIMIT_MAX = 2 ** 52;
const WINDOW_SECONDS_MAX = WINDOW_MS_MAX / 1000;
const OPTIONS: Known<RateLimiterOptions> = {
  algorithm: true,
  limit: true,
  windowSeconds: true,
  prefix: true,
  namespace: true,
  timeoutMs: true,
  nowMs: true,
  onOutage: true,
};
const CALL_OPTIONS: Known<RateLimitOptions> = { cost: true, signal: true };

/** @throws TypeError or RangeError for a wrong option. */
export function createRateLimiter(client: GyreClient, options: RateLimiterOptions): RateLimiter {
  if (typeof options !== "object" || options === null)
    throw wrongType(
      "options",
      options,
      '{ algorithm: "fixed", limit: 20, windowSeconds: 60, prefix: "logins:" }',
    );
  refuseUnknown("createRateLimiter", options, OPTIONS);
  const { algorithm: name, limit, namespace, prefix, onOutage } = options;
  if (!prefix || typeof prefix !== "string")
    throw cannotUse(
      'a rate limiter without a prefix: pass one such as "logins:", so that its keys cannot be those of other data',
    );
  checkWhole("limit", limit, 1, LIMIT_MAX);
  checkCall(options);
  const { nowMs: clock } = options as { readonly nowMs?: () => number };
  checkType("nowMs", clock, "function");
  if (onOutage !== undefined && onOutage !== "allow" && onOutage !== "refuse")
    throw wrongType("onOutage", onOutage, '"allow" or "refuse"');
  const nowMs = clock ?? (() => wallMsOf(worldOf(client)));
  const algorithm = algorithmOf(client, options, clock, nowMs);
  const timeoutMs =
    options.timeoutMs ??
    (onOutage ? Math.min(client.timeoutMs, OUTAGE_TIMEOUT_MS) : client.timeoutMs);
  const run = async <Method extends keyof Algorithm>(
    method: Method,
    key: string,
    given: RateLimitOptions = {},
  ): Promise<Awaited<ReturnType<Algorithm[Method]>>> => {
    if (typeof key !== "string") throw wrongType("a key", key, "a string");
    if (typeof given !== "object")
      throw wrongType("options", given, "an object such as { cost: 5 }");
    const { cost = 1, signal } = given;
    checkWhole("cost", cost, 1, limit);
    checkCall(given);
    const known = method === "reset" ? { signal: true } : CALL_OPTIONS;
    refuseUnknown(`A rate limiter's ${method}`, given, known);
    const call = callFor(
      { namespace, signal },
      timeoutMs,
      clock ?? (() => worldOf(client).nowMs()),
    );
    try {
      return (await algorithm[method](prefix + key, cost, call)) as never;
    } catch (error) {
      const kind = name === "local" ? "counters" : "atomic";
      return await explain(error, client, kind, `a ${name} window`, call());
    }
  };
  const decide = async (
    method: "limit" | "peek",
    key: string,
    given: RateLimitOptions | undefined,
  ): Promise<RateLimitResult> => {
    try {
      return { ...(await run(method, key, given)), limit, decided: true };
    } catch (error) {
      if (!onOutage || !isOutage(error, given?.signal)) throw error;
      const resetMs = nowMs() + OUTAGE_RETRY_MS;
      return { allowed: onOutage === "allow", remaining: 0, resetMs, limit, decided: false, error };
    }
  };
  return {
    limit: (key, given) => decide("limit", key, given),
    peek: (key, given) => decide("peek", key, given),
    refund: (key, given) => run("refund", key, given),
    reset: (key, given) => run("reset", key, given),
  };
}

function algorithmOf(
  client: GyreClient,
  options: RateLimiterOptions,
  clock: (() => number) | undefined,
  nowMs: () => number,
): Algorithm {
  const { algorithm, limit, windowSeconds, namespace = client.namespace } = options;
  switch (algorithm) {
    case "fixed":
    case "sliding": {
      const window = {
        algorithm,
        limit,
        windowMs: windowMsOf(windowSeconds),
        namespace,
        clock,
        nowMs,
      };
      return algorithm === "fixed"
        ? new FixedWindow(client, window)
        : new SlidingWindow(client, window, isServerRuntime(globalThis));
    }
    case "local":
      if (windowSeconds !== undefined)
        throw new TypeError(
          "Cannot use windowSeconds with a local limiter: its window is that of its namespace",
        );
      return new LocalWindow(client, limit, nowMs);
    default:
      throw new TypeError(
        `Cannot use ${JSON.stringify(algorithm)} as algorithm: want "fixed", "sliding" or "local"`,
      );
  }
}

function windowMsOf(seconds: number): number {
  if (typeof seconds === "number" && seconds >= 0.001 && seconds <= WINDOW_SECONDS_MAX)
    return Math.round(seconds * 1000);
  throw new RangeError(
    `Cannot use ${shown(seconds)} as windowSeconds: want a number from 0.001 to ${WINDOW_SECONDS_MAX}`,
  );
}
