/**
 * The local conditions for reaping (garbage-collecting) a record, judged from the record and this node's clock. The
 * reaper gets the rest of the proof from all members (replication/reaping/reaper.ts).
 */
import { newestStamp } from "./record.ts";
import type { CausalRecord, Stamp } from "./version.ts";

const STAMPS_PER_MS = 1_000;

/**
 * True when every sibling has been a tombstone or expired for longer than `graceMs`. Each owner checks by its own
 * clock, so a single fast clock cannot cause early reaping.
 */
export function isReapable(record: CausalRecord, nowMs: number, graceMs: number): boolean {
  return deadSinceMs(record) + graceMs < nowMs;
}

/** True when nothing was written for longer than `graceMs`, so no session still refers to an older version. */
export function isSettled(record: CausalRecord, nowMs: number, graceMs: number): boolean {
  return newestStamp(record) / STAMPS_PER_MS + graceMs < nowMs;
}

/** When the last sibling was deleted or expires, by the writers' clocks; Infinity if one never does, or none exists. */
export function deadSinceMs({ siblings }: CausalRecord): number {
  let lastMs = siblings.length === 0 ? Number.POSITIVE_INFINITY : 0;
  for (const { deleted, expiresAtMs, stamp } of siblings) {
    if (!deleted && expiresAtMs === 0) return Number.POSITIVE_INFINITY;
    lastMs = Math.max(lastMs, stamp / STAMPS_PER_MS, deleted ? 0 : expiresAtMs);
  }
  return lastMs;
}

/** The lowest stamp among the siblings, Infinity for an empty record. */
export function oldestStamp(record: CausalRecord): Stamp {
  let oldest = Number.POSITIVE_INFINITY;
  for (const sibling of record.siblings) if (sibling.stamp < oldest) oldest = sibling.stamp;
  return oldest;
}

/**
 * True when a side table row may hold a value that the reaped record replaced. A record's stamps exceed those of all
 * that it covers, so a row whose siblings are all newer than `reaped` was written after it.
 */
export function mayReturn(side: CausalRecord, reaped: Stamp): boolean {
  return oldestStamp(side) <= reaped;
}

/** A member's verdict on reaping a key. The numbers are part of the peer protocol. */
export const REAP_RESPONSES = {
  agreed: 0,
  /** Its row is different or missing. */
  different: 1,
  /**
   * Its row or a side table row changed within 4 x D, or it has been running for less than that. Or it has had the row
   * or the shard for less than half of the grace period.
   */
  unquiet: 2,
  /** It is rebuilding the shard, or cannot read the row. */
  unknown: 3,
  /** It keeps a hint, an orphaned row or a restored row that may hold what the record replaced. */
  aside: 4,
  /** By its clock the record is live, or still within the grace period. */
  early: 5,
} as const;

export type ReapResponse = keyof typeof REAP_RESPONSES;
