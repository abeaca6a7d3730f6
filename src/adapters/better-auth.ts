/** The entry point of gyre/better-auth: secondary storage for sessions, one-time tokens and rate limits. */
import { AtomicKeyspace } from "./keyspace/atomic-keyspace.ts";
import type { KeyspaceOptions } from "./keyspace/keyspace.ts";
import { ttlMsOfSeconds } from "./keyspace/ttl.ts";

export type SecondaryStorageOptions = KeyspaceOptions;

/** TTLs are in seconds. */
export interface SecondaryStorage {
  get(key: string): Promise<string | null>;
  /** Of concurrent callers only one gets the value. */
  getAndDelete(key: string): Promise<string | null>;
  /** Returns the new count. The TTL applies only if this creates the counter. */
  increment(key: string, ttl: number): Promise<number>;
  set(key: string, value: string, ttl?: number): Promise<void>;
  delete(key: string): Promise<void>;
}

/** Needs an atomic namespace. The default prefix is `auth:`. @throws TypeError for wrong options. */
export function createSecondaryStorage(options: SecondaryStorageOptions): SecondaryStorage {
  const keys = new AtomicKeyspace(options, {
    entryPoint: "gyre/better-auth",
    defaultPrefix: "auth:",
    contents: "better-auth's data",
  });
  return {
    get: async (key) => (await keys.getText(key)) ?? null,
    getAndDelete: async (key) => (await keys.take(key)) ?? null,
    increment: async (key, ttl) => (await keys.increment(await keys.nameOf(key), ttl * 1000)).value,
    set: async (key, value, ttl) => {
      await keys.set({ key, value, ttlMs: ttlMsOfSeconds(ttl) }).catch(async (error) => {
        // better-auth only logs a failure to update the user in a session, which would then keep its old role.
        if (isSession(value)) await keys.discard(key);
        throw error;
      });
    },
    delete: async (key) => {
      await keys.delete(key);
    },
  };
}

/** Only a session is safe to lose. Other values record revocations, or are the only copy, such as of an API key. */
function isSession(value: string): boolean {
  try {
    const { session, user } = JSON.parse(value);
    return Boolean(session && user);
  } catch {
    return false;
  }
}
