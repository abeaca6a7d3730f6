/** Names of the meta rows that storage itself uses. Higher layers keep theirs in the same table. */

/**
 * 16 bytes: the id by which peers know this database. If it is absent, the store picks a new one when it opens. Version
 * 0.1.0 minted dots under this id; this version never does.
 */
export const ACTOR_META = "actor-id";
/** 16 bytes: the id by which peers know this database, if version 0.1.0 had switched to another actor for minting. */
export const DATABASE_META = "database-id";
/** Prefix of a peer's database id in hex: what we remember about it (replication/recovery/actors-seen.ts). */
export const DATABASE_SEEN_META = "database-seen/";
/** Prefix of a peer's node id. 16 bytes: the id of the database that it last reported. */
export const DATABASE_OF_META = "database-of/";
/** 8 bytes: increases with each start. Version 0.1.0 used it to lease epochs. */
export const EPOCH_LEASE_META = "epoch-lease";
/** The id of the owning node, as hex in UTF-8. Detects a file that was copied from another node. */
export const NODE_META = "node-id";
/**
 * Present while this database is rebuilding after data loss. Set before first use, so that a crash cannot make it look
 * complete. Replication removes it when the rebuild ends (replication/replica/rebuild-state.ts).
 */
export const REBUILDING_META = "in-doubt";
/**
 * Present from a restore until replication has moved every row to the side table `restored`. Until then no row may be
 * served or merged: its tombstone may have been reaped since the backup (replication/reaping/restored.ts).
 */
export const RESTORED_META = "restored";
/** Present after a clean stop that left unreferenced value files. The next start then checks every file. */
export const UNSWEPT_META = "values-unswept";
/** Present after a clean stop if no row stores a large value inline. */
export const VALUES_MOVED_META = "values-moved";
/** The backups that began since the database was last checked or repaired (replication/backup/passes.ts). */
export const BACKUP_PASSES_META = "backup-passes";
/** When the last scrub ended, by the wall clock: 8 bytes, ms since 1970. With all bytes 0, a scrub is due at once. */
export const SCRUBBED_AT_META = "scrubbed-at";
/** A copy of SCRUBBED_AT_META, and the running scrub's ring position. It is stale if the copy differs. */
export const SCRUB_POSITION_META = "scrub-position";
/** Initial value of RESTORED_META: a backup was restored and not yet processed. */
export const RESTORED_MARK = 1;
