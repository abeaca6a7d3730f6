/**
 * Session guarantees: read your writes and monotonic reads (Terry et al., "Session Guarantees for Weakly Consistent
 * Replicated Data", 1994). A session is an immutable record of what a client has seen of each key. session-codec.ts
 * encodes it.
 */

import type { Hash64 } from "../base/hasher.ts";
import { SESSION_ENTRIES_MAX } from "../base/limits.ts";
import { descends, mergeContexts } from "./context.ts";
import { newestStamp } from "./record.ts";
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
   * Most recently used first. A key may have several entries: one that a write may not have replaced ages separately.
   */
  readonly entries: readonly SessionEntry[];
}

/** A session's requirements for one request. */
export interface SessionDemand {
  readonly newestStamp: Stamp;
  /** Null when the session has not seen the key. */
  readonly minimum: Minimum | null;
}

export const NEW_SESSION: Session = { newestStamp: 0, entries: [] };

export function demandOf(session: Session, hash: Hash64): SessionDemand {
  let minimum: Minimum | null = null;
  for (const entry of session.entries) {
    if (!sameHash(entry.hash, hash)) continue;
    minimum = minimum === null ? entry : bothOf(minimum, entry);
  }
  return { newestStamp: session.newestStamp, minimum };
}

function bothOf(a: Minimum, b: Minimum): Minimum {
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
): Session {
  if (record === null || record.siblings.length === 0) {
    const ofKey = session.entries.filter((entry) => sameHash(entry.hash, hash));
    const expired = stampOfExpired(
      ofKey.map((entry) => entry.goneFromMs),
      expiryNowMs,
    );
    return expired <= session.newestStamp ? session : { ...session, newestStamp: expired };
  }
  let dots: Context = [];
  for (const sibling of record.siblings) dots = mergeContexts(dots, [sibling.dot]);
  const seen = { dots, goneFromMs: goneFromOf(record.siblings) };
  const others = session.entries.filter((entry) => !sameHash(entry.hash, hash));
  const expired = stampOfExpired(
    record.siblings.map((sibling) => sibling.expiresAtMs),
    expiryNowMs,
  );
  const stamp = Math.max(newestStamp(record), expired);
  return withEntry(session, stamp, { hash, usedAtMs: nowMs, ...seen }, others);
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
  return withEntry(session, written.stamp, { hash, usedAtMs: nowMs, dots, goneFromMs }, others);
}

/** Drops the entries last used before `usedSinceMs`. */
export function withoutOld(session: Session, usedSinceMs: number): Session {
  if (session.entries.every((entry) => entry.usedAtMs >= usedSinceMs)) return session;
  return {
    newestStamp: session.newestStamp,
    entries: session.entries.filter((entry) => entry.usedAtMs >= usedSinceMs),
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
  const entries = [entry, ...others].slice(0, SESSION_ENTRIES_MAX);
  return { newestStamp: Math.max(session.newestStamp, stamp), entries };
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
