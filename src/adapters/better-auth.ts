/** The entry point of gyre-client/better-auth: secondary storage for sessions, one-time tokens and rate limits. */
import { checkString } from "../client/contract/checks.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { type Read, Reads } from "./better-auth/reads.ts";
import {
  fieldsIn,
  isSameVerification,
  LIST_PREFIX,
  listIn,
  REVOCATION_PREFIX,
  sessionIn,
  VERIFICATION_PREFIX,
} from "./better-auth/records.ts";
import { Sessions, textIn } from "./better-auth/sessions.ts";
import { AtomicKeyspace, type Change } from "./keyspace/atomic-keyspace.ts";
import { ignore, isAboveQuota } from "./keyspace/failures.ts";
import type { KeyspaceOptions } from "./keyspace/keyspace.ts";
import { mergeFields } from "./keyspace/merge.ts";
import { ttlMsOfSeconds } from "./keyspace/ttl.ts";
import type { Stored } from "./keyspace/values.ts";

export type SecondaryStorageOptions = KeyspaceOptions;

/** TTLs are in seconds. */
export interface SecondaryStorage {
  get(key: string): Promise<string | null>;
  /** Of concurrent callers only one gets the value. */
  getAndDelete(key: string): Promise<string | null>;
  /** Returns the new count. The TTL applies only if this creates the counter. */
  increment(key: string, ttl: number): Promise<number>;
  /** A session, a list of sessions, a revocation or a changed one-time token is merged with what is stored. */
  set(key: string, value: string, ttl?: number): Promise<void>;
  /** A deleted session cannot be written again. A user's list keeps its live sessions. */
  delete(key: string): Promise<void>;
}

interface TextEntry {
  readonly key: string;
  readonly value: string;
  readonly ttlMs: number | undefined;
}

/** Needs an atomic namespace. The default prefix is `auth:`. @throws TypeError for wrong options. */
export function createSecondaryStorage(options: SecondaryStorageOptions): SecondaryStorage {
  const keys = new AtomicKeyspace(options, {
    entryPoint: "gyre-client/better-auth",
    defaultPrefix: "auth:",
    contents: "better-auth's data",
  });
  const sessions = new Sessions(keys);
  const reads = new Reads(worldOf(keys.connection.client));
  const write = (entry: TextEntry, base: Read | undefined): Promise<void> => {
    const { key, value } = entry;
    const list = key.startsWith(LIST_PREFIX) && listIn(value);
    if (list) return sessions.changeList(key, list);
    if (key.startsWith(REVOCATION_PREFIX)) return revoke(keys, sessions, entry);
    if (key.startsWith(VERIFICATION_PREFIX)) return saveVerification(keys, entry, base);
    const session = sessionIn(key, value);
    return session ? sessions.save(entry, session, base) : keys.set(entry);
  };
  const remove = async (key: string): Promise<void> => {
    if (key.startsWith(LIST_PREFIX)) await sessions.changeList(key, []);
    else if (key.startsWith(VERIFICATION_PREFIX)) await keys.delete(key);
    else await sessions.delete(key);
  };
  return {
    get: async (key) => (await reads.read(key, () => sessions.read(key))).text ?? null,
    getAndDelete: async (key) => textIn(await reads.write(key, () => keys.take(key))) ?? null,
    increment: async (key, ttl) => (await keys.increment(await keys.nameOf(key), ttl * 1000)).value,
    set: async (key, value, ttl) => {
      checkString("a key", key);
      checkString("a value", value);
      await reads.write(key, (base) => write({ key, value, ttlMs: ttlMsOfSeconds(ttl) }, base));
    },
    delete: async (key) => {
      checkString("a key", key);
      await reads.write(key, () => remove(key));
    },
  };
}

/** The time of a revocation never goes back, or a slow one would bring back what a later one has revoked. */
async function revoke(keys: AtomicKeyspace, sessions: Sessions, entry: TextEntry): Promise<void> {
  const { key, value } = entry;
  try {
    await keys.update(key, (stored) =>
      Number(textIn(stored)) > Number(value) ? undefined : entry,
    );
  } catch (error) {
    // better-auth stops here, before it deletes a session. The error stays: the list may be incomplete.
    if (isAboveQuota(error))
      await sessions.discardAll(key.slice(REVOCATION_PREFIX.length)).catch(ignore);
    throw error;
  }
}

/** A new one-time token replaces the old one. A change of one must not bring it back after it has been used. */
async function saveVerification(
  keys: AtomicKeyspace,
  entry: TextEntry,
  read: Read | undefined,
): Promise<void> {
  const [base, mine] = [fieldsIn(read?.text), fieldsIn(entry.value)];
  if (!(base && mine && isSameVerification(base, mine))) return await keys.set(entry);
  const change = (stored: Stored | undefined): Change => {
    const current = fieldsIn(textIn(stored));
    if (!(current && isSameVerification(base, current))) return undefined;
    return { value: JSON.stringify(mergeFields(base, mine, current)), ttlMs: entry.ttlMs };
  };
  await keys.update(entry.key, change, read?.snapshot);
}
