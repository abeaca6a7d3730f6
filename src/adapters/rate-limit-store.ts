/** The entry point of gyre/rate-limit-store: exact fixed windows for express-rate-limit and hono-rate-limiter. */
import { AtomicKeyspace } from "./keyspace/atomic-keyspace.ts";
import { type KeyspaceOptions, textOf } from "./keyspace/keyspace.ts";

export type RateLimitStoreOptions = KeyspaceOptions;

export interface Hits {
  readonly totalHits: number;
  /** The end of the window. */
  readonly resetTime: Date;
}

export interface RateLimitStore {
  readonly prefix: string;
  readonly localKeys: false;
  /** The middleware calls this with its options. */
  init(options: { readonly windowMs: number }): void;
  get(key: string): Promise<Hits | undefined>;
  /** A key's window begins with its first hit. */
  increment(key: string): Promise<Hits>;
  /** Takes back a hit. It neither goes below zero nor opens a window. */
  decrement(key: string): Promise<void>;
  resetKey(key: string): Promise<void>;
  resetAll(): Promise<void>;
}

/** The latest time that a Date can hold, for a window without an end. */
const NEVER_MS = 8.64e15;

/**
 * Needs an atomic namespace. Each limiter needs its own store and prefix; the default is `rate-limit:`.
 * @throws TypeError for wrong options.
 */
export function createRateLimitStore(options: RateLimitStoreOptions): RateLimitStore {
  const keys = new AtomicKeyspace(options, "rate-limit:", "rate limits");
  let windowMs: number | undefined;
  // Keys are converted to strings, because key generators often return a numeric user id.
  return {
    prefix: keys.prefix,
    localKeys: false,
    init: (limiter) => {
      if (windowMs !== undefined && windowMs !== limiter.windowMs)
        throw new TypeError(
          "Cannot use one store for two windows: give each its own store and prefix",
        );
      windowMs = limiter.windowMs;
    },
    get: async (key) => {
      const stored = await keys.get(String(key));
      return stored && hitsOf(Number(textOf(stored.bytes)), stored.expires);
    },
    increment: async (key) => {
      if (windowMs === undefined) throw new TypeError("Cannot count before init({ windowMs })");
      const { value, expires } = await keys.increment(String(key), windowMs);
      return hitsOf(value, expires);
    },
    decrement: (key) => keys.decrement(String(key)),
    resetKey: (key) => keys.delete(String(key)),
    resetAll: () => keys.clear(),
  };
}

function hitsOf(totalHits: number, expires: number | null): Hits {
  return {
    totalHits,
    resetTime: new Date(expires === null ? NEVER_MS : Math.round(expires * 1000)),
  };
}
