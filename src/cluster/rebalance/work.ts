/** A node's progress in a rebalance, as reported in the peer message `ring`. */
import type { NodeId } from "../../core/base/ids.ts";

/** The names are sent to peers and shown in the API. stall-causes.ts says what each means. */
export const OBSTACLE_CAUSES = [
  "no-response",
  "refused",
  "other-secret",
  "disk-full",
  "rebuilding",
  "copy-check",
  "rows-missing",
  "hints",
  "restoring",
  "quarantine",
  "settings",
  "no-majority",
  "rate-limit",
  "error",
] as const;

/** What made a node's last attempt fail. Most obstacles clear within seconds, so one alone is not a stall. */
export interface Obstacle {
  readonly cause: (typeof OBSTACLE_CAUSES)[number];
  /** The node that has the problem. Null for the reporting node itself. */
  readonly peer: NodeId | null;
  /** An error message, or "". */
  readonly detail: string;
}

export function obstacle(
  cause: Obstacle["cause"],
  peer: NodeId | null = null,
  detail = "",
): Obstacle {
  return { cause, peer, detail };
}

/** Implemented by replication, which copies and hands off shards. */
export interface RebalanceWork {
  /**
   * The round for which this node has all its future shards; 0 while any is missing or rebuilding. Proven by exchanges
   * with enough current owners, all begun during that round.
   */
  readonly copied: number;
  /** No row, no hint, nothing restored: losing this disk would lose nothing. */
  readonly holdsNothing: boolean;
  /** As in MemberFacts. */
  readonly deliveredUnder: number;
  readonly shardsToCopy: number;
  readonly shardsCopied: number;
  /** From 0 to 1: this node's part of the round, including shards that it has partly copied. */
  readonly shareCopied: number;
  readonly keysCopied: number;
  readonly bytesCopied: number;
  readonly bytesPerSecond: number;
  /** Rows of shards that this node does not own any more. */
  readonly orphanedRows: number;
  /** Current owners that have not responded, and block the copying. */
  readonly waitsFor: readonly NodeId[];
  /** All its rows, including hints and restored rows. */
  readonly rowsHeld: number;
  /** During a round, what hinders the copying. Otherwise what hinders the handoff. */
  readonly obstacles: readonly Obstacle[];
}

/** Roughly what it costs to compare a shard that a node already has, if copying it costs 1. Only for progress. */
export const COMPARE_COST = 0.1;

export const IDLE_WORK: RebalanceWork = {
  copied: 0,
  holdsNothing: false,
  deliveredUnder: 0,
  shardsToCopy: 0,
  shardsCopied: 0,
  shareCopied: 0,
  keysCopied: 0,
  bytesCopied: 0,
  bytesPerSecond: 0,
  orphanedRows: 0,
  waitsFor: [],
  rowsHeld: 0,
  obstacles: [],
};

export interface RebalanceWorker {
  work(): RebalanceWork;
  /** The copy rate limit, in bytes per second. */
  copyRate(): number;
  setCopyRate(bytesPerSecond: number): void;
}
