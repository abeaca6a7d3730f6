/** The entry point of gyre/better-auth: secondary storage for sessions, one-time tokens and rate limits. */
import { AtomicKeyspace } from "./keyspace/atomic-keyspace.ts";
import { ignore, isAboveQuota } from "./keyspace/failures.ts";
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

/** better-auth's keys for a user: the list of sessions, and the time before which all sessions are revoked. */
const LIST_PREFIX = "active-sessions-";
const REVOCATION_PREFIX = "revoked-sessions-before-";

/** An entry of a user's list. */
interface ListedSession {
  readonly token: string;
  readonly expiresAt: number;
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
        else if (isAboveQuota(error)) {
          // A sign-out shortens the list first, and would stop at an error. Entries without a session do no harm.
          if (await onlyShortensList(keys, key, value).catch(ignore)) return;
          // better-auth stops here too, before it deletes a session. The error stays: the list may be incomplete.
          if (key.startsWith(REVOCATION_PREFIX))
            await discardSessions(keys, key.slice(REVOCATION_PREFIX.length)).catch(ignore);
        }
        throw error;
      });
    },
    delete: async (key) => {
      await keys.delete(key);
    },
  };
}

async function onlyShortensList(
  keys: AtomicKeyspace,
  key: string,
  value: string,
): Promise<boolean> {
  if (!key.startsWith(LIST_PREFIX)) return false;
  const stored = new Map((await listAt(keys, key)).map((each) => [each.token, each.expiresAt]));
  const wanted: readonly ListedSession[] = JSON.parse(value);
  return wanted.every(({ token, expiresAt }) => (stored.get(token) ?? 0) >= expiresAt);
}

async function discardSessions(keys: AtomicKeyspace, userId: string): Promise<void> {
  for (const { token } of await listAt(keys, LIST_PREFIX + userId)) await keys.discard(token);
}

async function listAt(keys: AtomicKeyspace, key: string): Promise<readonly ListedSession[]> {
  return JSON.parse((await keys.getText(key)) ?? "[]");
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
