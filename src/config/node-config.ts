import type { ClusterConfig } from "../cluster/layout/cluster-options.ts";
import type { ReceiptLimits } from "../core/atomic/ledger.ts";
import {
  BODY_BYTES_PER_SECOND_MIN,
  BODY_BYTES_UNTIMED,
  CLOUDFLARE_BULK_BYTES_MAX,
  REQUEST_TIMEOUT_MAX_MS,
} from "../core/base/limits.ts";
import type { WatchLimits } from "../replication/watch/hub-parts.ts";

/** As in package.json; a test holds them together. A constant, because single binaries carry no package.json. */
export const VERSION = "0.9.0";

/** `longestMs`: the largest client body at the lowest allowed rate. Bodies up to `untimedBytes` have no timer. */
export const BODY_TIMES = {
  longestMs:
    REQUEST_TIMEOUT_MAX_MS +
    Math.ceil(CLOUDFLARE_BULK_BYTES_MAX / BODY_BYTES_PER_SECOND_MIN) * 1000,
  untimedBytes: BODY_BYTES_UNTIMED,
};

/** Built by config.ts from flags, environment and file, or by hand in tests. */
export interface NodeConfig extends ClusterConfig {
  /** Cluster secrets of 32 bytes or more. This node signs with the first, and accepts signatures of any. */
  readonly secrets: readonly Uint8Array[];
  readonly cacheBytes: number;
  /** STALE_CACHE_BYTES_DEFAULT unless given. */
  readonly staleCacheBytes?: number;
  readonly durability: "power" | "process";
  /** After a restart the node takes no part in reads or writes until every co-owner has checked its database. */
  readonly waitForCoOwners?: boolean;
  /** Whether plain HTTP serves only local host names and that of `url`. Unless given: if `url` is on loopback. */
  readonly checksHost?: boolean;
  readonly corsOrigins: readonly string[];
  readonly requestTimeoutMs: number;
  /** How long tombstones and expired values are kept at least: GRACE_DEFAULT_MS unless given. */
  readonly graceMs?: number;
  /** The message lifetime D, equal on all nodes: MESSAGE_LIFE_MS unless given. Only the simulator shortens it. */
  readonly messageLifeMs?: number;
  /** Replaces EXPIRED_KEPT_MS, and frees values in all namespaces. Only the simulator sets it. */
  readonly freesAfterMs?: number;
  /** Larger contexts are compacted: CONTEXT_ENTRIES_COMPACT unless given. Only the simulator lowers it. */
  readonly contextEntriesMax?: number;
  /** Lowers SESSION_ENTRIES_MAX, so that the few keys of a simulated world overflow a session. */
  readonly sessionEntriesMax?: number;
  /** Lowers REAP_ROUND_KEYS, so that the rounds of a small simulated world overlap. */
  readonly reapRoundKeys?: number;
  /** For the ledgers of atomic keys: RECEIPT_LIMITS unless given. Only the simulator lowers them. */
  readonly receipts?: ReceiptLimits;
  /** Replaces CHANGES_RING_KEYS, so that a test can overflow the ring. */
  readonly changesRingKeys?: number;
  /** Replaces the rows that a list or a tally first asks of each node, so that few keys need continuations. */
  readonly listQuotaRows?: number;
  /** Replaces DEAD_RUN_ROWS_MIN, so that scans skip runs among few keys. 1 or more. */
  readonly deadRunRows?: number;
  /** Lowers RUN_ROWS_MAX, so that few keys need several pages. */
  readonly runRows?: number;
  /** Which atomic keys get folded writes; `cold` by default. The simulator has few keys, which are seldom cold. */
  readonly foldedKeys?: "none" | "cold" | "all";
  /** Replaces COMMIT_BATCH_RECORDS_MAX, so that the simulator's few writes fill a batch. */
  readonly batchRecordsMax?: number;
  /** The size of the data directory's disk, which bounds the hint budget. 0 or absent when unknown. */
  readonly diskBytes?: number;
  /** Replaces some of WATCH_LIMITS. Only tests and the simulator lower them. */
  readonly watch?: Partial<WatchLimits>;
  /** Replaces ADMISSION_LIMIT_UNITS. Only the simulator lowers it, for as long as its faults last. */
  readonly limitUnits?: () => number;
  /** While it returns a Retry-After, every namespace is above its rate limit. Only a test store sets it. */
  readonly rateLimitedSeconds?: () => number | null;
  /** Lowers WATCHERS_MAX, where the process may open few files. */
  readonly longConnectionsMax?: number;
  /** How long hints wait for their targets: HINT_AGE_MAX_MS unless given. Only the simulator shortens it. */
  readonly hintAgeMs?: number;
  /** ANTI_ENTROPY_INTERVAL_MS unless given. */
  readonly antiEntropyIntervalMs?: number;
  /** ANTI_ENTROPY_BYTES_PER_SECOND unless given. */
  readonly antiEntropyBytesPerSecond?: number;
  /** The rate limit of a rebalance into this node. COPY_BYTES_PER_SECOND unless given. */
  readonly copyBytesPerSecond?: number;
  /** SCRUB_INTERVAL_MS unless given. */
  readonly scrubIntervalMs?: number;
}
