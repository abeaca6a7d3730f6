/**
 * Session guarantees: read your writes and monotonic reads (Terry et al., "Session Guarantees for Weakly Consistent
 * Replicated Data", 1994). A session is an immutable record of what a client has seen of each key. session-codec.ts
 * encodes it.
 */

import { assert } from "../base/assert.ts";
import type { Hash64 } from "../base/hasher.ts";
import { SESSION_ENTRIES_MAX } from "../base/limits.ts";
import { descends, mergeContexts } from "./context.ts";
import { newestStamp } from "./record.ts";
import {
  type Evictions,
  evictedHoldersOf,
  HOLDERS,
  type Holders,
  oneKey,
  withEvicted,
  withoutOldEvictions,
} from "./session-evictions.ts";
import type { CausalRecord, Context, Sibling, Stamp } from "./version.ts";

/** The writes that the merged record of a read must contain. */
export interface Minimum {
  /**
   * The dots of the siblings seen. The whole context is not needed: a record that covers a dot has merged the record
   * that carried it, and so knows all that it replaced. The dots are few, and context compaction keeps them.
   */
  readonly dots: Context;
  /**
   * When none of those siblings is live any more, in ms since 1970: 0 for tombstones, the last expiry for expiring
   * values, null for never. From then on an absent key satisfies the minimum, because it may have been reaped.
   */
  readonly goneFromMs: number | null;
}

export interface SessionEntry extends Minimum {
  /** The hash of the namespace id and the key. */
  readonly hash: Hash64;
  /** When the session last read or wrote the key, on the responding node's monotonic clock. May be negative. */
  readonly usedAtMs: number;
  readonly holders: Holders;
}

/** The time of one response, in whole ms. */
export interface SessionTime {
  /** Monotonic. */
  readonly nowMs: number;
  /** Since 1970. Null while this node's wall clock is unconfirmed: idle time before and after then does not count. */
  readonly confirmedMs: number | null;
}

export interface Session {
  /** The newest stamp read or written. The session's next write gets a newer one, whatever the clocks say. */
  readonly newestStamp: Stamp;
  /**
   * Among those with the same holders, the most recently used is first. A key may have several entries: one that a
   * write may not have replaced ages separately.
   */
  readonly entries: readonly SessionEntry[];
  readonly evictions: Evictions;
  /** The `moved` of the layout in which the holders `owner` were owners. Null if unknown. */
  readonly moved: number | null;
  /** Set by the node, and not part of the token. */
  readonly entriesMax: number;
}

/** A session's requirements for one request. */
export interface SessionDemand {
  readonly newestStamp: Stamp;
  /** Null when the session has not seen the key. */
  readonly minimum: Minimum | null;
  /** The session may have seen more of the key than `minimum`. A read must hear from one of these holders. */
  readonly evicted?: Pick<SessionEntry, "holders"> & Pick<Session, "moved">;
  /** The session has no room for this get's entry, unless a majority holds what it finds. */
  readonly needsMajority?: true;
}

export const NEW_SESSION: Session = {
  newestStamp: 0,
  entries: [],
  evictions: {},
  moved: null,
  entriesMax: SESSION_ENTRIES_MAX,
};

/** Prepares a session for a request under a layout. If shards have moved, an owner of before may be a former owner. */
export function resumed(session: Session, moved: number, entriesMax: number): Session {
  // A token of 0.5.0 may have more entries than fit.
  const fitting = trimmed({ ...session, moved, entriesMax });
  return session.moved === null || session.moved === moved ? fitting : withoutOwners(fitting);
}

function withoutOwners(session: Session): Session {
  const entries = session.entries.map(
    (entry): SessionEntry => (entry.holders === "owner" ? { ...entry, holders: "any" } : entry),
  );
  const { owner, ...others } = session.evictions;
  const evictions = owner === undefined ? others : withEvicted(others, "any", owner);
  return { ...session, entries, evictions };
}

export function hasSeenKeys({ entries, evictions }: Session): boolean {
  return entries.length > 0 || HOLDERS.some((holders) => evictions[holders] !== undefined);
}

/**
 * `operations`: for a get, the number of operations in its request. Each may add an entry that less than a
 * majority holds. Evicting such an entry would make its key depend on every owner, so gets read a majority before it
 * comes to that.
 */
export function demandOf(session: Session, hash: Hash64, operations = 0): SessionDemand {
  let minimum: Minimum | null = null;
  let minorityEntries = 0;
  let hasMinorityEntry = false;
  for (const entry of session.entries) {
    const isOfKey = sameHash(entry.hash, hash);
    if (isOfKey) minimum = bothOf(minimum, entry);
    if (entry.holders === "majority") continue;
    minorityEntries++;
    hasMinorityEntry ||= isOfKey;
  }
  const { newestStamp, moved } = session;
  const holders = evictedHoldersOf(session.evictions, hash);
  const demand: SessionDemand =
    holders === null
      ? { newestStamp, minimum }
      : { newestStamp, minimum, evicted: { holders, moved } };
  const hasRoom =
    operations === 0 ||
    hasMinorityEntry ||
    minorityEntries + operations <= session.entriesMax - reserveOf(session);
  return hasRoom ? demand : { ...demand, needsMajority: true };
}

/** What a read must contain to be as recent as `record`. */
export function minimumOf({ siblings }: CausalRecord): Minimum {
  let dots: Context = [];
  for (const sibling of siblings) dots = mergeContexts(dots, [sibling.dot]);
  return { dots, goneFromMs: goneFromOf(siblings) };
}

export function bothOf(a: Minimum | null, b: Minimum): Minimum {
  if (a === null) return b;
  return {
    dots: mergeContexts(a.dots, b.dots),
    goneFromMs: laterOf(a.goneFromMs, b.goneFromMs),
  };
}

/** True when `record` (null if absent) includes everything that the session has seen of the key. */
export function reaches(record: CausalRecord | null, minimum: Minimum, nowMs: number): boolean {
  if (record !== null) return descends(record.context, minimum.dots);
  return minimum.goneFromMs !== null && minimum.goneFromMs <= nowMs;
}

/**
 * Updates the session after a read that reached its minimum. If the key was absent, its entries stay and keep aging. A
 * value that had expired by `expiryNowMs` must stay expired for the session, even on a node whose clock is behind, so
 * the newest stamp is raised to that expiry.
 */
export function afterRead(
  session: Session,
  hash: Hash64,
  record: CausalRecord | null,
  nowMs: number,
  expiryNowMs = 0,
  found: Holders = "any",
): Session {
  const ofKey = session.entries.filter((entry) => sameHash(entry.hash, hash));
  if (record === null || record.siblings.length === 0) {
    const expired = stampOfExpired(
      ofKey.map((entry) => entry.goneFromMs),
      expiryNowMs,
    );
    return expired <= session.newestStamp ? session : { ...session, newestStamp: expired };
  }
  const seen = minimumOf(record);
  // A read of one replica does not make less known about a write that the session has seen before.
  const isOnMajority = ofKey.some(
    (entry) => entry.holders === "majority" && descends(entry.dots, seen.dots),
  );
  const holders = isOnMajority ? "majority" : found;
  const others = session.entries.filter((entry) => !sameHash(entry.hash, hash));
  const expired = stampOfExpired(
    record.siblings.map((sibling) => sibling.expiresAtMs),
    expiryNowMs,
  );
  const stamp = Math.max(newestStamp(record), expired);
  return withEntry(session, stamp, { hash, usedAtMs: nowMs, holders, ...seen }, others);
}

/** The latest expiry that has passed, as a stamp; 0 for none. */
function stampOfExpired(expiries: readonly (number | null)[], nowMs: number): Stamp {
  let lastMs = 0;
  for (const atMs of expiries) if (atMs !== null && atMs <= nowMs) lastMs = Math.max(lastMs, atMs);
  return lastMs * 1000;
}

/** A write as its coordinator acknowledged it. */
export interface WrittenSibling extends Pick<Sibling, "dot" | "stamp" | "deleted" | "expiresAtMs"> {
  /** The resulting record's context if the write left no other sibling, or else null. */
  readonly context: Context | null;
  /** `any` unless given. */
  readonly holders?: Holders;
}

/**
 * Updates the session after an acknowledged write. Later reads must cover both the write and the key's earlier entries,
 * unless the write is known to have replaced them (a blind write on another node may not have). Earlier entries keep
 * aging: a reaped tombstone is in no record, and a write-only session would otherwise require it forever.
 */
export function afterWrite(
  session: Session,
  hash: Hash64,
  written: WrittenSibling,
  nowMs: number,
): Session {
  const dots = [written.dot];
  let goneFromMs = goneFromOf([written]);
  const others: SessionEntry[] = [];
  for (const entry of session.entries) {
    const isOfKey = sameHash(entry.hash, hash);
    if (isOfKey && written.context !== null && descends(written.context, entry.dots)) continue;
    if (!isOfKey || !descends(dots, entry.dots)) others.push(entry);
    // An earlier dot of the same coordinator. A replica with the later dot also has this one, or its replacement.
    else goneFromMs = laterOf(goneFromMs, entry.goneFromMs);
  }
  const { stamp, holders = "any" } = written;
  return withEntry(session, stamp, { hash, usedAtMs: nowMs, dots, goneFromMs, holders }, others);
}

/** Drops the entries last used before `usedSinceMs`. */
export function withoutOld(session: Session, usedSinceMs: number): Session {
  return {
    ...session,
    entries: session.entries.filter((entry) => entry.usedAtMs >= usedSinceMs),
    evictions: withoutOldEvictions(session.evictions, usedSinceMs),
  };
}

/**
 * The entries that are kept for what a majority holds. Without them, a session whose other entries fill it would evict
 * each such entry as soon as it is made, even that of the key which it uses most.
 */
function reserveOf({ entriesMax }: Session): number {
  return Math.floor(entriesMax / 5);
}

/** Evicts the least recently used of the entries that are easiest to find again. REQUIRES: there is an entry. */
export function withOneEvicted(session: Session): Session {
  const { entries } = session;
  const [majority = [], owner = [], any = []] = HOLDERS.map((holders) =>
    entries.filter((entry) => entry.holders === holders),
  );
  const unreserved = majority.length > reserveOf(session) ? majority.at(-1) : undefined;
  const evicted = unreserved ?? owner.at(-1) ?? any.at(-1) ?? majority.at(-1);
  assert(evicted !== undefined, "only a session with entries can evict");
  const { hash, usedAtMs, holders } = evicted;
  return {
    ...session,
    entries: entries.filter((entry) => entry !== evicted),
    evictions: withEvicted(session.evictions, holders, oneKey(hash, usedAtMs)),
  };
}

function sameHash(a: Hash64, b: Hash64): boolean {
  return a.lo === b.lo && a.hi === b.hi;
}

function withEntry(
  session: Session,
  stamp: Stamp,
  entry: SessionEntry,
  others: readonly SessionEntry[],
): Session {
  const newestStamp = Math.max(session.newestStamp, stamp);
  return trimmed({ ...session, newestStamp, entries: [entry, ...others] });
}

function trimmed(session: Session): Session {
  return session.entries.length <= session.entriesMax ? session : trimmed(withOneEvicted(session));
}

function goneFromOf(siblings: readonly Pick<Sibling, "deleted" | "expiresAtMs">[]): number | null {
  let goneFromMs: number | null = 0;
  for (const { deleted, expiresAtMs } of siblings) {
    if (deleted) continue;
    goneFromMs = laterOf(goneFromMs, expiresAtMs === 0 ? null : expiresAtMs);
  }
  return goneFromMs;
}

/** Null means never. */
function laterOf(a: number | null, b: number | null): number | null {
  return a === null || b === null ? null : Math.max(a, b);
}
