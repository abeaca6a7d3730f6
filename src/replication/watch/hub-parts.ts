/** What the parts of one node's hub share. */
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import {
  CHANGES_RANGES_MAX,
  WATCH_QUEUE_BYTES,
  WATCH_QUEUES_BYTES_MAX,
  WATCHERS_MAX,
} from "../../core/base/limits.ts";
import type { Counts } from "../../core/base/metrics.ts";
import type { AgreedTime } from "../../core/records/clock.ts";
import type { ConflictPolicy } from "../../core/records/conflict.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Clock } from "../../env/clock.ts";
import type { Needs } from "../replica/context.ts";
import type { ChangesPage, ChangesQuestion } from "./changes-message.ts";
import type { ConfirmRequest, StateRequest } from "./confirmed-read.ts";
import type { Owners } from "./coverage.ts";
import type { KeyState } from "./key-state.ts";

export const WATCH_LIMITS = {
  watchers: WATCHERS_MAX,
  queueBytes: WATCH_QUEUE_BYTES,
  queuesBytes: WATCH_QUEUES_BYTES_MAX,
  /** More ranges are widened. */
  ranges: CHANGES_RANGES_MAX,
  pageRows: 256,
  /** Keys whose last event the hub remembers, because each of their owners will name them. */
  deliveredKeys: 4096,
};
export type WatchLimits = Readonly<typeof WATCH_LIMITS>;

export const WATCH_COUNTS = {
  events: ["watch_events", "Puts and deletes queued for watchers."],
  reads: ["watch_reads", "Confirmed reads of changed keys."],
  failedReads: ["watch_failed_reads", "Confirmed reads that failed, and will be repeated."],
  passes: ["watch_passes", "Passes in which one watcher asked the storage nodes for itself."],
  overflows: ["watch_overflows", "Events that a watcher skipped because its queue was full."],
  resets: ["watch_resets", "Resets of watchers whose position was no longer valid."],
  stalls: ["watch_stalls", "Watches that ended for lack of a majority."],
  evictions: ["watch_evictions", "Watches that ended because their reader was too slow."],
} as const;

export interface HubDeps {
  readonly r: Needs<"clock" | "env" | "membership" | "peerTimes">;
  /** The machine's clock, which times the requests. Jumps of the wall clock must not move a mark. */
  readonly clock: Clock;
  /** Dates the ids. One wrong clock must neither reset a reader nor keep an old id valid. */
  readonly agreedTime: () => AgreedTime;
  readonly sources: WatchSources;
  readonly conflictOf: (namespace: NamespaceId) => ConflictPolicy;
  readonly graceMs: number;
  readonly limits: WatchLimits;
}

export interface HubParts extends HubDeps {
  readonly counts: Counts<typeof WATCH_COUNTS>;
  /** A third of the grace period: no tombstone that a reader has not seen is reaped sooner. */
  readonly idLifeMs: number;
  /** Adopts the node's current layout first, which may end watchers. */
  owners(): Owners;
  /** Runs one page of a watcher's own pass, when it is that watcher's turn. */
  inTurn<T>(scans: readonly { readonly source: NodeId }[], page: () => Promise<T>): Promise<T>;
  /** Logs a bug in work that no request awaits. */
  report(error: unknown): void;
}

/** What the hub asks of the cluster. No request rejects, except for a bug. Each has its own timeout. */
export interface WatchSources {
  /** Asks one storage node, which may be this one. Null if it is silent: unreachable, refusing or not upgraded. */
  changes(node: NodeId, question: ChangesQuestion): Promise<ChangesPage | null>;
  /** A confirmed read of a key of any kind. Null if it has failed. */
  confirm(request: ConfirmRequest): Promise<KeyState | null>;
  /** What a confirmed read that has found this record returns. REQUIRES: the key is not atomic. */
  stateOf(request: StateRequest, record: CausalRecord): KeyState;
}
