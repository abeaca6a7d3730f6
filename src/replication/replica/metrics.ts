import { type Counts, type CountTable, zeros } from "../../core/base/metrics.ts";

/** The counters of replication, and their metrics. */
export const COUNTED = {
  puts: ["puts", "Puts and deletes that this node received or coordinated."],
  gets: ["gets", "Gets that this node coordinated."],
  lists: ["lists", "Pages of keys that this node gathered."],
  listScans: ["list_scans", "Scans that this node requested for lists, its own included."],
  listContinuations: ["list_continuations", "Of those scans, the ones of a node that ran out."],
  listRows: ["list_rows", "Rows that those scans returned."],
  listTallies: ["list_tallies", "Tallies that this node requested for counts, its own included."],
  rangeRows: ["range_rows", "Rows read here for lists, counts and the first states of watches."],
  forwards: ["forwards", "Puts forwarded to an owner."],
  counterAdds: ["counter_adds", "Adds to counters that this node coordinated."],
  counterShares: ["counter_shares", "Of those adds, the ones that began a new share."],
  counterDeletes: ["counter_deletes", "Deletes of counters that found something to delete."],
  putsIndeterminate: ["puts_indeterminate", "Puts that did not reach their quorum in time."],
  blindDeletes: ["blind_deletes", "Deletes that went ahead although their read reached no quorum."],
  getsWithoutQuorum: ["gets_without_quorum", "Gets that did not reach their quorum in time."],
  hedgedReads: ["hedged_reads", "Owners asked in addition because one was slow."],
  sessionReads: ["session_reads", "Owners asked in addition because a session has seen more."],
  sessionsNotReached: ["sessions_not_reached", "Gets that found less than their session has seen."],
  valueFetches: ["value_fetches", "Values fetched after a digest read."],
  largeFetches: ["large_values_fetched", "Large values fetched from other nodes."],
  largeFetchesFailed: [
    "large_values_not_fetched",
    "Failed fetches, whose records were not merged.",
  ],
  piecesPushed: ["large_pieces_pushed", "Pieces of large values sent ahead of their records."],
  readRepairs: ["read_repairs", "Records sent to replicas that a read found behind."],
  readRepairsDropped: ["read_repairs_dropped", "Read repairs left to a later read."],
  hintsSent: ["hints_sent", "Records sent to fallbacks because an owner was unreachable."],
  hintsStored: ["hints_stored", "Hints stored or updated here for unreachable owners."],
  hintsRefused: ["hints_refused", "New hints refused because the budget was used up."],
  hintsPushed: ["hints_pushed", "Hints sent to owners other than their target that lacked them."],
  hintsDelivered: ["hints_delivered", "Hints handed off to their target."],
  hintsRerouted: [
    "hints_rerouted",
    "Hints sent to new owners because the shard left their target.",
  ],
  hintsDegraded: ["hints_degraded", "Hints left to anti-entropy: enough owners hold them."],
  hintsUnreadable: ["hints_unreadable", "Hints dropped because their row was damaged."],
  custodiesEnded: ["hint_custodies_ended", "Hints whose record has reached W owners."],
  fallbackReads: ["stand_in_reads", "Reads served from hints."],
  fallbackCoordinations: ["stand_in_coordinations", "Puts coordinated here as a fallback."],
  replicaWrites: ["replica_writes", "Records merged for other coordinators."],
  replicaReads: ["replica_reads", "Records read for other coordinators."],
  unknownReads: ["unknown_reads", "Reads of rows that cannot be trusted."],
  rebuildsEnded: ["doubts_ended", "Completed rebuilds of this database from the other owners."],
  rowsRecovered: ["rows_recovered", "Single rows rebuilt from the other owners."],
  actorsSuperseded: ["acks_superseded", "Acks not counted because their database is gone."],
  tombstonesReaped: ["rows_reaped", "Tombstones and expired values removed here."],
  expiredFreed: ["expired_values_freed", "Expired keys that this node has had freed for a quota."],
  reapRoundsOverlapped: ["reap_rounds_overlapped", "Reap rounds begun beside another."],
  reapsPostponed: ["reaps_postponed", "Reap rounds postponed because a member is unreachable."],
  contextsCompacted: ["contexts_compacted", "Records whose causal contexts were compacted here."],
  restoredMerged: ["restored_rows_merged", "Rows of a restored backup that no other owner had."],
  restoredDropped: ["restored_rows_dropped", "Rows of a restored backup that other owners know."],
  quarantined: ["quarantined_rows", "Rows of a restored backup that may have been deleted since."],
  actorsRenewed: ["actors_renewed", "Times that this database was found to be a copy of another."],
  actorsTaken: [
    "actors_taken",
    "Actor ids that this process has used. Each start takes a new one.",
  ],
  orphanedRowsDropped: [
    "left_overs_dropped",
    "Orphaned rows dropped once enough owners held them.",
  ],
  orphanedRowsUnreadable: ["left_overs_unreadable", "Orphaned rows that were damaged."],
  atomicReads: ["atomic_read_rounds", "Rounds in which this node read an atomic key."],
  atomicPrepares: ["atomic_prepare_rounds", "Rounds in which this node asked for a key's term."],
  atomicWrites: ["atomic_write_rounds", "Rounds in which this node wrote an atomic key."],
  atomicBatched: ["atomic_round_operations", "Operations in those write rounds."],
  atomicFolded: ["atomic_folded_rounds", "Write rounds that also asked for the key's term."],
  atomicRoundsLost: ["atomic_rounds_lost", "Rounds of any kind that did not reach a majority."],
  atomicForwarded: ["atomic_passes", "Operations on atomic keys forwarded to another owner."],
  transactions: ["transactions", "Transactions that this node has received."],
  transactionsCommitted: ["transactions_committed", "Of those, the ones reported as committed."],
  transactionTimeouts: [
    "transaction_timeouts",
    "Of those, the ones that waited for a key too long.",
  ],
  transactionRestarts: ["transaction_restarts", "Attempts that gave way, or were aborted."],
  transactionsQueued: [
    "transactions_queued",
    "Requests that waited in this node's queue for a key.",
  ],
  transactionsDelegated: ["transactions_delegated", "Requests sent to a namespace's arbiter."],
  intentWaits: ["intent_waits", "Operations that waited for a transaction's intent."],
  intentReads: ["intent_reads", "Gets that met an intent, and read its primary key."],
  intentsAborted: ["intents_aborted", "Waits that ended an attempt because it made no progress."],
  intentsSwept: ["transaction_intents_swept", "Old intents that a sweep here has seen ended."],
  decisionsSwept: ["transaction_decisions_swept", "Old commits that a sweep here has finished."],
  diskFull: ["disk_full", "Writes refused because the disk was full."],
} as const satisfies CountTable;

export type Counters = Counts<typeof COUNTED>;

export function newCounters(): Counters {
  return zeros(COUNTED);
}

/** The requests that this node has served, as a coordinator or as a replica. */
export function requestsOf({ gets, puts, lists, replicaReads, replicaWrites }: Counters): number {
  return gets + puts + lists + replicaReads + replicaWrites;
}

/** Of those requests, the ones that this node coordinated. */
export function coordinatedOf({ gets, puts, lists }: Counters): number {
  return gets + puts + lists;
}
