/**
 * better-auth's sessions, and each user's list of them (docs/internals/adapter-format.md). An entry leaves a list only
 * when its session is deleted or has expired, because a write that lacks it may just not have seen it.
 */
import { fromUtf8 } from "../../client/contract/wire.ts";
import type { AtomicKeyspace, Change } from "../keyspace/atomic-keyspace.ts";
import { ignore, isAboveQuota } from "../keyspace/failures.ts";
import { isSame } from "../keyspace/merge.ts";
import { MISSING, type Snapshot, type Stored } from "../keyspace/values.ts";
import type { Read } from "./reads.ts";
import { Recent } from "./recent.ts";
import {
  LIST_PREFIX,
  type Listed,
  listIn,
  liveEntries,
  mergeSessions,
  type Session,
  sessionIn,
} from "./records.ts";

/** Markers are empty values of these types, under a session's token. This one's session has been deleted. */
const ENDED = "application/x-gyre-ended";
/** This one's session was listed but not stored yet when somebody looked for it, perhaps to change its user. */
const MISSED = "application/x-gyre-missed";
/** A marker must outlast the requests that were running when it was written. */
const MARKER_TTL_MS = 86_400_000;
/** Some 9,000 tokens. better-auth reads a list's sessions right after the list, so older ones can be forgotten. */
const LISTED_CHARACTERS_MAX = 2 * 1024 * 1024;

/** Undefined for a missing value, and for a marker. */
export function textIn(stored: Stored | undefined): string | undefined {
  if (stored === undefined || [ENDED, MISSED].includes(stored.contentType)) return undefined;
  return fromUtf8(stored.bytes);
}

export class Sessions {
  readonly #keys: AtomicKeyspace;
  /** The expiries of the tokens in the lists that were read last. */
  readonly #listed = new Recent<number>(LISTED_CHARACTERS_MAX);

  constructor(keys: AtomicKeyspace) {
    this.#keys = keys;
  }

  /**
   * Reads any key. A sign-in lists its token, reads the user, and then stores the session. A change of the user in
   * between finds no session to update, and so leaves a marker that keeps the old copy of the user out.
   */
  async read(key: string): Promise<Read> {
    let snapshot = await this.#keys.snapshot(key);
    if (snapshot.stored === undefined && this.#isListed(key))
      snapshot = await this.#markMissed(key, snapshot);
    const text = textIn(snapshot.stored);
    if (key.startsWith(LIST_PREFIX))
      for (const { token, expiresAt } of listIn(text) ?? []) this.#listed.set(token, expiresAt);
    return { text, snapshot };
  }

  async #markMissed(token: string, missing: Snapshot): Promise<Snapshot> {
    try {
      await this.#keys.update(token, (stored) => (stored ? undefined : marker(MISSED)), missing);
    } catch (error) {
      // The sign-in cannot store its session either.
      if (!isAboveQuota(error)) throw error;
    }
    return await this.#keys.snapshot(token);
  }

  #isListed(token: string): boolean {
    return (this.#listed.get(token) ?? 0) > Date.now();
  }

  /** Does nothing if the session has ended. */
  async save(
    entry: { readonly key: string; readonly value: string; readonly ttlMs: number | undefined },
    mine: Session,
    read: Read | undefined,
  ): Promise<void> {
    const { key, value, ttlMs } = entry;
    const base = sessionIn(key, read?.text);
    const change = (stored: Stored | undefined): Change => {
      const current = sessionIn(key, textIn(stored));
      if (current !== undefined) {
        const merged = mergeSessions(base, mine, current);
        if (base !== undefined && isSame(merged, current)) return undefined;
        const { expiresAt } = merged.session;
        const isMine = expiresAt === mine.session["expiresAt"];
        const leftMs = isMine ? ttlMs : new Date(expiresAt as string).getTime() - Date.now();
        return { value: JSON.stringify(merged), ttlMs: leftMs };
      }
      if (base !== undefined || stored?.contentType === ENDED) return undefined;
      if (stored?.contentType !== MISSED) return { value, ttlMs };
      const withoutUser: Session = { session: mine.session, userInDoubtAt: Date.now() };
      return { value: JSON.stringify(withoutUser), ttlMs };
    };
    await this.#keys.update(key, change, read?.snapshot ?? MISSING).catch(async (error) => {
      // better-auth only logs a failure to update the user in a session, which would then keep its old role.
      await this.#keys.discard(key);
      throw error;
    });
  }

  /** Deletes any key. A session leaves a marker, and then its user's list. */
  async delete(key: string): Promise<void> {
    const { stored, version } = await this.#keys.snapshot(key);
    if (stored?.contentType === ENDED) return;
    const session = sessionIn(key, textIn(stored))?.session;
    if (session === undefined && stored?.contentType !== MISSED && !this.#isListed(key)) {
      if (version !== undefined) await this.#keys.delete(key);
      return;
    }
    await this.#keys.set({ key, ...marker(ENDED) }).catch(async (error) => {
      if (!isAboveQuota(error)) throw error;
      await this.#keys.delete(key);
    });
    // better-auth ignores an entry without a session, so a failure here must not fail the sign-out.
    if (session?.["userId"] !== undefined)
      await this.changeList(LIST_PREFIX + session["userId"], [], key).catch(ignore);
  }

  /** Adds entries, or gives them a later expiry. It writes only if that or `ended` changes the live entries. */
  async changeList(key: string, added: readonly Listed[], ended?: string): Promise<void> {
    await this.#keys.update(key, (stored) => {
      const nowMs = Date.now();
      const current = liveEntries(listIn(textIn(stored)) ?? [], nowMs);
      const next = liveEntries([...current, ...added], nowMs).filter(
        ({ token }) => token !== ended,
      );
      if (isSame(expiriesOf(next), expiriesOf(current))) return undefined;
      return { value: JSON.stringify(next), ttlMs: (next.at(-1)?.expiresAt ?? 0) - nowMs };
    });
  }

  /** Deletes the sessions on a user's list, as far as it can. It writes nothing, and so works above a quota. */
  async discardAll(userId: string): Promise<void> {
    const entries = listIn(await this.#keys.getText(LIST_PREFIX + userId)) ?? [];
    for (const { token } of entries) await this.#keys.discard(token);
  }
}

function marker(contentType: string): { value: Uint8Array; contentType: string; ttlMs: number } {
  return { value: new Uint8Array(0), contentType, ttlMs: MARKER_TTL_MS };
}

function expiriesOf(entries: readonly Listed[]): Record<string, number> {
  return Object.fromEntries(entries.map(({ token, expiresAt }) => [token, expiresAt]));
}
