/** The entry point of gyre/client/rate-limit: exact limits on atomic keys, and local ones on counters. */
import { checkCall, wrongType } from "../checks.ts";
import { isServerRuntime } from "../coalesce/tick.ts";
import { GyreError } from "../errors.ts";
import type { CallOptions, GyreClient } from "../types.ts";
import { checkKind, type Kind, suggestsWrongKind } from "./kinds.ts";
import { checkWhole } from "./numbers.ts";
import { SlidingWindow } from "./sliding.ts";
import type { Decision } from "./window-log.ts";

// biome-ignore lint/performance/noBarrelFile: an entry point, whose users can import no other file.
export { WrongKindError } from "./kinds.ts";

interface CommonOptions {
  /** The total cost that one key may have in a window. */
  readonly limit: number;
  /** Default: the client's. */
  readonly namespace?: string | undefined;
  /** Put before each key. Limiters that share a namespace need different prefixes. */
  readonly prefix?: string | undefined;
  /** Default: the client's. */
  readonly timeoutMs?: number | undefined;
}

export type RateLimiterOptions = CommonOptions &
  (
    | {
        /** Exact, on atomic keys. A `fixed` window begins with its first request. A `sliding` one ends now. */
        readonly algorithm: "fixed" | "sliding";
        readonly windowSeconds: number;
        /** The clock of a sliding window, in ms since 1970. Default: Date.now. */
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
}

export interface RateLimiter {
  /** Counts a request of `key`. Rejects with WrongKindError, or with the client's error if it cannot decide. */
  limit(key: string, options?: RateLimitOptions): Promise<RateLimitResult>;
}

type Decide = (key: string, cost: number, signal: AbortSignal | undefined) => Promise<Decision>;

/** Sums of two costs stay exact. */
const LIMIT_MAX = 2 ** 52;
const WINDOW_SECONDS_MAX = 366 * 86_400;

/** @throws TypeError or RangeError for a wrong option. */
export function createRateLimiter(client: GyreClient, options: RateLimiterOptions): RateLimiter {
  if (typeof options !== "object" || options === null)
    throw wrongType("options", options, '{ algorithm: "fixed", limit: 20, windowSeconds: 60 }');
  const { limit, prefix = "" } = options;
  checkWhole("limit", limit, 1, LIMIT_MAX);
  checkCall(options);
  const decide = algorithmOf(client, options);
  return {
    limit: async (key, call = {}) => {
      if (typeof key !== "string") throw wrongType("a key", key, "a string");
      if (typeof call !== "object")
        throw wrongType("options", call, "an object such as { cost: 5 }");
      const { cost = 1, signal } = call;
      checkWhole("cost", cost, 1, limit);
      checkCall(call);
      return { ...(await decide(prefix + key, cost, signal)), limit };
    },
  };
}

function algorithmOf(client: GyreClient, options: RateLimiterOptions): Decide {
  const { limit, namespace, timeoutMs } = options;
  /** Looks up the kind only after a refusal, so that a new limiter needs no extra request. */
  const on =
    (
      kind: Kind,
      decide: (key: string, cost: number, call: CallOptions) => Promise<Decision>,
    ): Decide =>
    async (key, cost, signal) => {
      const call = { namespace, timeoutMs, signal };
      try {
        return await decide(key, cost, call);
      } catch (error) {
        if (suggestsWrongKind(error))
          await checkKind(client, kind, `a ${options.algorithm} window`, call);
        throw error;
      }
    };
  switch (options.algorithm) {
    case "fixed": {
      const ttl = windowMsOf(options.windowSeconds) / 1000;
      return on("atomic", (key, cost, call) =>
        fixed(client, key, cost, { ...call, max: limit, ttl }),
      );
    }
    case "sliding": {
      const windowMs = windowMsOf(options.windowSeconds);
      const { nowMs = Date.now } = options;
      const combines = isServerRuntime(globalThis);
      const window = new SlidingWindow(client, {
        limit,
        namespace,
        timeoutMs,
        windowMs,
        nowMs,
        combines,
      });
      return (key, cost, signal) => window.decide(key, cost, signal);
    }
    case "local":
      if (options.windowSeconds !== undefined)
        throw new TypeError(
          "Cannot use windowSeconds with a local limiter: its window is that of its namespace",
        );
      return on("counters", (key, cost, call) => local(client, key, cost, limit, call));
    default:
      throw new TypeError(
        `Cannot use ${JSON.stringify((options as RateLimiterOptions).algorithm)} as algorithm: want "fixed", "sliding" or "local"`,
      );
  }
}

function windowMsOf(seconds: number): number {
  if (typeof seconds === "number" && seconds >= 0.001 && seconds <= WINDOW_SECONDS_MAX)
    return Math.round(seconds * 1000);
  throw new RangeError(
    `Cannot use ${JSON.stringify(seconds)} as windowSeconds: want a number from 0.001 to ${WINDOW_SECONDS_MAX}`,
  );
}

async function fixed(
  client: GyreClient,
  key: string,
  cost: number,
  options: CallOptions & { readonly max: number; readonly ttl: number },
): Promise<Decision> {
  try {
    const { value, expires } = await client.add(key, cost, options);
    return { allowed: true, remaining: options.max - value, resetMs: msOf(expires) };
  } catch (error) {
    if (!(error instanceof GyreError) || error.problem["reason"] !== "out_of_range") throw error;
    const { value, expiresAtMs = Number.POSITIVE_INFINITY } = error.problem;
    return {
      allowed: false,
      remaining: Math.max(0, options.max - Number(value)),
      resetMs: Number(expiresAtMs),
    };
  }
}

async function local(
  client: GyreClient,
  key: string,
  cost: number,
  limit: number,
  call: CallOptions,
): Promise<Decision> {
  const options = { ...call, consistency: "one" } as const;
  const { value, expires } = await client.add(key, cost, options);
  const resetMs = msOf(expires);
  if (value <= limit) return { allowed: true, remaining: limit - value, resetMs };
  const remaining = Math.max(0, limit - (value - cost));
  // A refused request must not use up the room that cheaper ones fit into. If this fails, it does, until the reset.
  if (remaining > 0) await client.add(key, -cost, options).catch(() => undefined);
  return { allowed: false, remaining, resetMs };
}

function msOf(expires: number | null): number {
  return expires === null ? Number.POSITIVE_INFINITY : Math.round(expires * 1000);
}
