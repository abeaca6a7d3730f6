import type { Disk } from "../env/disk.ts";
import type { Env } from "../env/env.ts";
import type { Scheduler } from "../env/scheduler.ts";
import type { ValueFiles } from "../env/value-files.ts";

export interface StoreOptions
  extends Pick<Env, "clock" | "hasher" | "random" | "logger" | "failStop"> {
  readonly disk: Disk;
  readonly valueFiles: ValueFiles;
  readonly scheduler: Scheduler;
  /** Whether every row of this node has another owner, so that a corrupt file may be discarded. Defaults to false. */
  readonly isHeldElsewhere?: () => boolean;
  /** The cache's memory budget, in estimated bytes. */
  readonly cacheBytes: number;
  /** The key for row digests: the same on all nodes of a cluster, and unknown to clients. */
  readonly digestKey: Uint8Array;
  /** Called after each fsync of the log. A busy event loop notices its end late, which adds to the duration. */
  readonly onSync?: (durationMs: number) => void;
  /** The number of partitions; undefined without a layout. Until then, the walk over the rows waits. */
  readonly partitions?: () => number | undefined;
  readonly maxBatchRecords?: number;
  readonly maxBatchBytes?: number;
}

/** Figures for metrics. The last three are gauges, and the others are counters. */
export interface StoreCounters {
  readonly cacheHits: number;
  readonly cacheMisses: number;
  readonly commits: number;
  readonly backgroundCheckpoints: number;
  readonly rollbacks: number;
  /** Large values whose files found no space. */
  readonly valuesRefused: number;
  /** Time spent committing and syncing batches, in ms. */
  readonly commitMs: number;
  readonly rowsWritten: number;
  readonly bytesWritten: number;
  /** Reads that found a damaged row. */
  readonly unknownReads: number;
  /** The time by which statements took longer than they do in memory. A busy processor adds to it too. */
  readonly readWaitMs: number;
  /** See DiskPages. */
  readonly readAheadPages: number;
  readonly readAheadMs: number;
  /** See RowReadAhead. */
  readonly readAheadLate: number;
  readonly readAheadHung: number;
  /** On a busy processor it is also true for moments, until probes have shown that reads are fast. */
  readonly isReadingAhead: boolean;
  readonly cachedRecords: number;
  readonly cachedBytes: number;
}

/** Covers the node's own rows, not the side tables. */
export interface StoreUsage {
  /** Rows with a value, even an expired one. Too high while a recount is in progress (live-count.ts). */
  readonly keys: number;
  /** Includes tombstones. */
  readonly rows: number;
  readonly bytes: number;
}
