/** The entry point of gyre-client/rate-limit-store: fixed windows for express-rate-limit and hono-rate-limiter. */

import { isObject, wrongType } from "../client/contract/checks.ts";
import type { AddResult, GyreClient } from "../client/contract/types.ts";
import { fromUtf8 } from "../client/contract/wire.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { wallMsOf } from "../client/transport/system-world.ts";
import { AtomicKeyspace, checkWindow } from "./keyspace/atomic-keyspace.ts";
import type { Connection } from "./keyspace/connection.ts";
import { allowUnmet, failAfterWrite } from "./keyspace/failures.ts";
import { hostDateOf } from "./keyspace/host-time.ts";
import { writeHotKey } from "./keyspace/hot-keys.ts";
import type { KeyspaceOptions } from "./keyspace/keyspace.ts";
import { ttlOption } from "./keyspace/ttl.ts";

export type RateLimitStoreOptions = KeyspaceOptions;

export interface Hits {
  readonly totalHits: number;
  /** The end of the window. */
  readonly resetTime: Date;
}

export interface RateLimitStore {
  readonly prefix: string;
  readonly localKeys: false;
  /**
   * The middleware calls this with its options. Every other method needs it first.
   * @throws TypeError if the store would share its counts by accident. Every later call then rejects.
   */
  init(options: { readonly windowMs: number }): void;
  get(key: string): Promise<Hits | undefined>;
  /** A key's window begins with its first hit. */
  increment(key: string): Promise<Hits>;
  /** Takes back a hit. It neither goes below zero nor opens a window. */
  decrement(key: string): Promise<void>;
  resetKey(key: string): Promise<void>;
  /** Resets all keys of this prefix and window. */
  resetAll(): Promise<void>;
}

/** The latest time that a Date can hold, for a window without an end. */
const NEVER_MS = 8.64e15;
const DEFAULT_PREFIX = "rate-limit:";

/** The namespaces and windows of the stores that have the default prefix, for real nodes and for each test store. */
const defaultsInUse = new WeakMap<object, Set<string>>();

/**
 * Needs an atomic namespace. Each limiter needs its own store. The default prefix is `rate-limit:`.
 * @throws TypeError for wrong options.
 */
export function createRateLimitStore(options: RateLimitStoreOptions): RateLimitStore {
  const keys = new AtomicKeyspace(options, {
    entryPoint: "gyre-client/rate-limit-store",
    defaultPrefix: DEFAULT_PREFIX,
    contents: "rate limits",
  });
  const { connection } = keys;
  const { client } = connection;
  let windowMs: number | undefined;
  let refusal: TypeError | undefined;
  const ownWindowMs = (): number => {
    if (refusal) throw refusal;
    if (windowMs === undefined)
      throw new TypeError("Cannot use a rate-limit store before init({ windowMs })");
    checkWindow(windowMs);
    return windowMs;
  };
  // Whoever begins a counter sets its expiry, so a limiter with a shorter window must never begin this one's.
  const scope = (): string => `${ownWindowMs()}ms:`;
  // Keys are converted to strings, because key generators often return a numeric user id.
  const nameOf = (key: string): Promise<string> => keys.nameOf(scope() + textOf(key));
  return {
    prefix: keys.prefix,
    localKeys: false,
    init: (limiter) => {
      if (windowMs !== undefined && windowMs !== limiter.windowMs)
        refusal = new TypeError(
          "Cannot use one store for two windows: give each its own store and prefix",
        );
      else if (windowMs === undefined && options.prefix === undefined)
        refusal = claimDefaultPrefix(connection, limiter.windowMs);
      windowMs = limiter.windowMs;
      // express-rate-limit only logs this error, and then counts all the same.
      if (refusal) throw refusal;
    },
    get: async (key) => {
      const stored = await keys.values.read(await nameOf(key));
      return stored && hitsOf(client, Number(fromUtf8(stored.bytes)), stored.expires);
    },
    increment: async (key) => {
      const { value, expires } = await countHit(keys, await nameOf(key), ownWindowMs());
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
    resetAll: async () => await keys.clear(scope()),
  };
}

/** Returns the error if another store of this process counts under the same names. */
function claimDefaultPrefix(
  { client, namespace }: Connection,
  windowMs: number,
): TypeError | undefined {
  const { resets } = worldOf(client);
  const inUse = defaultsInUse.getOrInsertComputed(resets ?? globalThis, () => new Set());
  const place = JSON.stringify([resets?.(), namespace, client.prefix, windowMs]);
  if (inUse.has(place))
    return new TypeError(
      `Cannot use the default prefix for a second limiter with a windowMs of ${windowMs}: they would share their counts. Give each store its own prefix, such as { prefix: "login:" }, or the same one to share them`,
    );
  inUse.add(place);
  return undefined;
}

/** @throws TypeError for a promise or a plain object, whose text would put all visitors into one count. */
function textOf(key: unknown): string {
  const text = String(key);
  if (isObject(key) && text.startsWith("[object ")) throw wrongType("a key", key, "a string");
  return text;
}

async function countHit(keys: AtomicKeyspace, name: string, windowMs: number): Promise<AddResult> {
  const { connection } = keys;
  const counted = await keys.increment(name, windowMs);
  const ttl = ttlOption(windowMs);
  if (ttl === 0 || counted.expires !== null) return counted;
  // Another program has made the counter, as by an add of -1 after the window's end. It would refuse for ever.
  const touched = await writeHotKey(connection, (call) =>
    connection.client.touch(name, { ...call, ttl }),
  ).catch(failAfterWrite);
  return {
    ...counted,
    expires: touched?.expires ?? (wallMsOf(worldOf(connection.client)) + windowMs) / 1000,
  };
}

function hitsOf(client: GyreClient, totalHits: number, expires: number | null): Hits {
  return {
    totalHits,
    resetTime: expires === null ? new Date(NEVER_MS) : hostDateOf(client, expires),
  };
}
