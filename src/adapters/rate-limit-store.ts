/** The entry point of gyre/rate-limit-store: exact fixed windows for express-rate-limit and hono-rate-limiter. */

import type { AddResult, GyreClient } from "../client/contract/types.ts";
import { fromUtf8 } from "../client/contract/wire.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { wallMsOf } from "../client/transport/system-world.ts";
import { AtomicKeyspace, checkWindow } from "./keyspace/atomic-keyspace.ts";
import { allowUnmet, failAfterWrite } from "./keyspace/failures.ts";
import { hostDateOf } from "./keyspace/host-time.ts";
import { writeHotKey } from "./keyspace/hot-keys.ts";
import type { KeyspaceOptions } from "./keyspace/keyspace.ts";
import { ttlOption } from "./keyspace/ttl.ts";
import { warnOnce } from "./keyspace/warnings.ts";
import { countApart, counterName } from "./keyspace/windows.ts";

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
/** How far this machine's clock may be behind the nodes' before a window seems too long. */
const CLOCK_ERROR_MS = 60_000;
const ENTRY_POINT = "gyre/rate-limit-store";

/** The windows of this process's limiters, by namespace and prefix. */
const windowsByPrefix = new Map<string, Set<number>>();

/**
 * Needs an atomic namespace. Each limiter needs its own store. The default prefix is `rate-limit:`.
 * @throws TypeError for wrong options.
 */
export function createRateLimitStore(options: RateLimitStoreOptions): RateLimitStore {
  const keys = new AtomicKeyspace(options, {
    entryPoint: ENTRY_POINT,
    defaultPrefix: "rate-limit:",
    contents: "rate limits",
  });
  const { connection } = keys;
  const { client, namespace } = connection;
  const place = JSON.stringify([namespace, keys.prefix]);
  const windows = windowsByPrefix.getOrInsertComputed(place, () => new Set());
  let windowMs: number | undefined;
  // Keys are converted to strings, because key generators often return a numeric user id.
  const nameOf = async (key: string): Promise<string> => {
    const name = await keys.nameOf(String(key));
    if (windows.size < 2 || windowMs === undefined) return name;
    return await counterName(connection, name, windowMs);
  };
  return {
    prefix: keys.prefix,
    localKeys: false,
    init: (limiter) => {
      if (windowMs !== undefined && windowMs !== limiter.windowMs)
        throw new TypeError(
          "Cannot use one store for two windows: give each its own store and prefix",
        );
      windowMs = limiter.windowMs;
      if (windowMs > 0) windows.add(windowMs);
    },
    get: async (key) => {
      const stored = await keys.values.read(await nameOf(key));
      return stored && hitsOf(client, Number(fromUtf8(stored.bytes)), stored.expires);
    },
    increment: async (key) => {
      if (windowMs === undefined) throw new TypeError("Cannot count before init({ windowMs })");
      const ownMs = windowMs;
      checkWindow(ownMs);
      const name = await keys.nameOf(String(key));
      const count = (counter: string) => countHit(keys, counter, ownMs);
      const { value, expires } = await (windows.size < 2
        ? count(name)
        : countApart(connection, name, ownMs, count));
      return hitsOf(client, value, expires);
    },
    // It stops at zero, and so never creates a counter, which would have no expiry.
    decrement: async (key) => {
      const name = await nameOf(key);
      await writeHotKey(connection, (call) => client.add(name, -1, { ...call, min: 0 })).catch(
        allowUnmet,
      );
    },
    resetKey: async (key) => {
      const name = await nameOf(key);
      await writeHotKey(connection, (call) => client.delete(name, call));
    },
    resetAll: () => keys.clear(),
  };
}

async function countHit(keys: AtomicKeyspace, name: string, windowMs: number): Promise<AddResult> {
  const { connection } = keys;
  const counted = await keys.increment(name, windowMs);
  const ttl = ttlOption(windowMs);
  if (ttl === 0) return counted;
  if (counted.expires === null) {
    // Another program has made the counter, as by an add of -1 after the window's end. It would refuse for ever.
    const touched = await writeHotKey(connection, (call) =>
      connection.client.touch(name, { ...call, ttl }),
    ).catch(failAfterWrite);
    return {
      ...counted,
      expires: touched?.expires ?? (wallMsOf(worldOf(connection.client)) + windowMs) / 1000,
    };
  }
  if (counted.expires * 1000 > wallMsOf(worldOf(connection.client)) + windowMs + CLOCK_ERROR_MS)
    warnOnce(
      ENTRY_POINT,
      `a counter with the prefix ${JSON.stringify(keys.prefix)} outlasts the windowMs of ${windowMs}. If another program limits the same keys, give each its own prefix`,
    );
  return counted;
}

function hitsOf(client: GyreClient, totalHits: number, expires: number | null): Hits {
  return {
    totalHits,
    resetTime: expires === null ? new Date(NEVER_MS) : hostDateOf(client, expires),
  };
}
