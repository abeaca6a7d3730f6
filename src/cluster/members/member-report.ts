/**
 * What a member reports about itself for the operator. It travels in the member's gossip entry, and no routing or
 * layout decision depends on it.
 */
import { boolean, count, nullable, number, optional, struct } from "../peers/wire-struct.ts";

export interface DiskReport {
  /** The typical duration of a recent fsync; null if there were too few. */
  readonly fsyncMs: number | null;
  /** The median of that figure over the other members that are up; null if none has one. */
  readonly peersFsyncMs: number | null;
  readonly isSlow: boolean;
}

export interface MemberReport {
  /** Orders the reports of one process. The entry's counter cannot, because older nodes relay entries without them. */
  readonly sequence: number;
  readonly disk: DiskReport;
  /** The latest success of a cluster backup that the member knows of, in ms since 1970. */
  readonly backupMs?: number | undefined;
}

const durationMs = nullable(number(0));

/** Both lists take new fields at their end, which older nodes ignore. */
export const memberReport = struct<MemberReport>({
  sequence: count,
  disk: struct<DiskReport>({ fsyncMs: durationMs, peersFsyncMs: durationMs, isSlow: boolean }),
  backupMs: optional(count),
});
