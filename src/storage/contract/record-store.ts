/**
 * The storage interface for replication. It is synchronous, so nothing can run between a read and the write that
 * depends on it. store.ts implements it (cache, group commit, checksums, epochs) over the Disk port.
 */
import type { ActorId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { MaskedScan, Minted, PositionCursor, SideTableUsage } from "../../env/disk.ts";
import type { MetaStore, MetaValues } from "../../env/meta-store.ts";
import type { LargeValues } from "./large-values.ts";
import type { ReadAhead } from "./read-ahead.ts";
import type { RowDigest } from "./row-digest.ts";

/** `unknown`: the row exists but is unreadable (checksum, I/O). It never counts towards R, and peers repair it. */
export type StoredRecord =
  | {
      readonly state: "record";
      readonly record: CausalRecord;
      readonly minted: Minted | null;
      readonly sequence: number;
    }
  | {
      readonly state: "absent" | "unknown";
      readonly sequence: number;
      /** Only if the head is intact and some values are not: the record, with null for those. See salvage.ts. */
      readonly remains?: CausalRecord;
    };

export interface ScanRequest {
  readonly namespace: number;
  readonly start: Uint8Array;
  /** Exclusive; null for the end of the namespace. */
  readonly end: Uint8Array | null;
  readonly reverse: boolean;
  readonly limit: number;
  /** Only rows with a higher sequence. Not with `reverse`. */
  readonly afterSequence?: number;
  /** Leaves out this many rows at the beginning. Not with `reverse`. */
  readonly skip?: number;
}

/** A row's record without values (each sibling's `value` is null); `unknown` rows are reported, never skipped. */
export type ScannedRow =
  | {
      readonly state: "record";
      readonly keyBytes: Uint8Array;
      readonly record: CausalRecord;
      readonly head: Uint8Array;
      readonly sequence: number;
    }
  | { readonly state: "unknown"; readonly keyBytes: Uint8Array };

export interface PositionScanRequest {
  /** Ring positions (positionOf in core/base/key.ts): from <= position < to. */
  readonly from: number;
  readonly to: number;
  /** Exclusive; null for the beginning. */
  readonly after: PositionCursor | null;
  readonly limit: number;
}

/** One row of a scan in ring order. `head` is as record-codec.ts wrote it, verified but not decoded. */
export type PlacedRow = {
  readonly namespace: number;
  readonly keyBytes: Uint8Array;
  readonly position: number;
  readonly sequence: number;
} & (
  | { readonly state: "record"; readonly head: Uint8Array; readonly body?: Uint8Array | undefined }
  | { readonly state: "unknown" }
);

export interface PositionScanResponse {
  readonly rows: readonly PlacedRow[];
  /** The highest sequence among the rows. It must be durable before any of them leaves the node. */
  readonly sequence: number;
  /** Where the next scan resumes; null after the last row. */
  readonly next: PositionCursor | null;
}

/** `limit` counts the rows that it passes, and `rowsMax` those that it returns. */
export interface RunScan extends Omit<MaskedScan, "end"> {
  /** Bodies are verified. Rows whose values are damaged or large are left out. */
  readonly content: "heads" | "bodies";
  readonly rowsMax: number;
  readonly bytesMax: number;
  /** Rows with a higher sequence are left out. */
  readonly untilSequence?: number | undefined;
}

/** Verified, but still encoded. It may be uncommitted. */
export type RunRow = Omit<PlacedRow, "state"> & {
  readonly head: Uint8Array;
  readonly body: Uint8Array | null;
};

export interface Run {
  readonly rows: readonly RunRow[];
  /** Of the keys, heads and values that were read. */
  readonly bytes: number;
  /** Where the next scan starts; null after the last row. */
  readonly next: Uint8Array | null;
}

/** Identifies a row. Every Key is a RowName. */
export interface RowName {
  readonly namespace: number;
  readonly bytes: Uint8Array;
}

/** A record in a side table, such as a hint for another node. */
export interface SideRecord {
  /** `hint/<node id>`, `restored` or `quarantine`. */
  readonly sideTable: string;
  readonly key: Key;
  readonly record: CausalRecord;
  readonly minted: Minted | null;
  /** Opaque to storage; defined by the side table's user. */
  readonly note: Uint8Array;
  readonly sequence: number;
}

/** `unknown`: the row exists but is unreadable. Its name may be damaged too. */
export type SideRowFound =
  ({ readonly state: "record" } & SideRecord) | ({ readonly state: "unknown" } & SideRowVersion);

export interface SideRowVersion {
  readonly sideTable: string;
  readonly key: RowName;
  readonly sequence: number;
}

/** Notified of each row change before it is durable. After a rollback, the changes are reported again in reverse. */
export interface RowObserver {
  /** Null for no row. `record` is what was written, and is missing in a rollback. */
  changed(key: Key, before: RowDigest | null, after: RowDigest | null, record?: CausalRecord): void;
  /** The row was replaced or deleted, and its previous content was unreadable. */
  lost(key: Key): void;
}

/** Called before the write is durable, and not for its rollback. `before` is null unless that record was cached. */
export type WriteListener = (
  key: Key,
  sequence: number,
  before: CausalRecord | null,
  record: CausalRecord,
) => void;

export interface RecordStore {
  /** The actor for this start's dots. No other start and no copy of the database shares it. */
  readonly actorId: ActorId;
  /** The id by which peers know this database. It survives restarts, and changes when rows may have been lost. */
  readonly databaseId: ActorId;
  /** Increases with each start, so that peers can detect a copy. */
  readonly epochEnd: number;
  /** A change of `meta`. @throws DiskFullError */
  countStart(): void;
  /** Takes a new actor and starts rebuilding, because this database is a copy of another. A change of `meta`. */
  renewActor(): void;
  /** The files of values that are too large for a row. */
  readonly values: LargeValues;
  readonly readAhead: ReadAhead;
  read(key: Key): StoredRecord;
  /** Like `read`, but leaves the cache unchanged. For work that visits many rows once. */
  peek(key: Key): StoredRecord;
  /**
   * Writes the record to the open commit batch and the cache, and returns its sequence for `whenDurable`. `minted` is
   * stored in the local column. `head` is encodeHead(record), if the caller already has it. @throws DiskFullError only
   * if the transaction cannot hold the row. The batch is then rolled back. With `needsReserve`, an atomic record may
   * use the space reserved for deletes.
   */
  write(
    key: Key,
    record: CausalRecord,
    minted: Minted | null,
    head?: Uint8Array,
    needsReserve?: boolean,
  ): number;
  /**
   * Call before a delete reads the row that it replaces. On a full disk this commits or rolls back the open batch, so
   * that the delete runs alone in the reserved space. Nothing that was read before the call may be written after it.
   */
  settle(): void;
  /**
   * Deletes an unreadable row that no other owner holds, so that it reads as absent. Commits like `remove`. REQUIRES:
   * `read` returns `unknown`. @throws DiskFullError
   */
  discard(key: Key): void;
  /** The next epoch of this start's actor. */
  takeEpoch(): number;
  /** False if dots after `minted` may have left the node in a batch that was then rolled back. */
  mayCountOn(minted: Minted | null): boolean;
  /** The disk is so full that commits may fail. */
  readonly isTight: boolean;
  /** Writes arrive faster than the disk syncs them. New ones should wait. */
  readonly isBacklogged: boolean;
  /** The fsync that is under way has taken more than FSYNC_STALLED_MS. */
  readonly isStalled: boolean;
  /** The fsync is stalled, and so many writes wait for it that further ones must be refused. */
  readonly isFlooded: boolean;
  /** False while too many commits wait for an fsync. */
  readonly mayCommit: boolean;
  /** Calls `act` as soon as `mayCommit` is true, at once if it is. That allows one removal. */
  whenMayCommit<Result>(act: () => Result): Promise<Awaited<Result>>;
  /** Resolves at the end of the turn. A caller that sends a row at that point must handle a failed commit. */
  beforeCommit(): Promise<void>;
  /** Resolves when the write is no longer open: it is rolled back, or committed and perhaps not durable yet. */
  afterCommit(sequence: number): Promise<void>;
  /** In the open batch, so a full disk may still roll it back. */
  isOpen(sequence: number): boolean;
  isRolledBack(sequence: number): boolean;
  /** True when rows up to `sequence` would survive a crash. */
  isDurable(sequence: number): boolean;
  /**
   * Resolves when all rows up to `sequence` are durable. Rejects with DiskFullError if their batch was rolled back and
   * nothing was stored. Any other failure ends the process.
   */
  whenDurable(sequence: number): Promise<void>;
  /**
   * `whenDurable` for each of several writes. Waiting for the highest sequence is not enough: a large batch commits in
   * parts, and an early part may fail while a later one succeeds.
   */
  whenAllDurable(sequences: readonly number[]): Promise<void>;
  scan(request: ScanRequest): { readonly rows: readonly ScannedRow[]; readonly sequence: number };
  /** Heads in ring order: (position, namespace, key). @throws SqliteError as `scan` */
  scanPositions(request: PositionScanRequest): PositionScanResponse;
  /** Like `scan`, in key order, but the heads are verified and not decoded. Bodies are unverified, and may be empty. */
  scanHeads(request: ScanRequest, withBodies?: boolean): Omit<PositionScanResponse, "next">;
  /** The readable rows of some partitions, in key order. @throws SqliteError as `scan` */
  scanRun(request: RunScan): Run;
  /** The lowest namespace id above this one that has a row; null if there is none. @throws SqliteError as `scan` */
  namespaceAfter(namespace: number): number | null;
  /** Verifies the row and its values on disk, bypassing the cache. `healed`: it was rewritten from memory. */
  checkRow(key: Key): "sound" | "absent" | "unknown" | "healed";
  /**
   * Deletes each row that is readable and still has the given sequence, and returns which were deleted. `values` are
   * set in the same commit either way. It is committed when it returns, and `meta.whenDurable` covers it. REQUIRES
   * `mayCommit`, or it blocks for an fsync. @throws DiskFullError
   */
  remove(
    rows: readonly { readonly key: Key; readonly sequence: number }[],
    values?: MetaValues,
  ): boolean[];
  /**
   * Inserts or replaces the key's row in the side table, in the open batch. Returns the sequence to wait for. REQUIRES:
   * the values and `note` own their memory. @throws DiskFullError as `write`
   */
  setSideRow(
    sideTable: string,
    key: Key,
    record: CausalRecord,
    minted: Minted | null,
    note: Uint8Array,
  ): number;
  /** The key's rows in all side tables. Free while all side tables are empty. */
  sideRowsOf(key: Key): readonly SideRowFound[];
  /** The rows of all side tables that follow this key, in key order. @throws SqliteError as `scan` */
  sideRowsAfter(name: RowName, limit: number): readonly SideRowFound[];
  /** Scans one side table in ring order: (position, namespace, key). */
  scanSideTable(
    sideTable: string,
    after: PositionCursor | null,
    limit: number,
  ): { readonly rows: readonly SideRowFound[]; readonly next: PositionCursor | null };
  /** Like `remove`, but also deletes unreadable rows. @throws DiskFullError */
  dropSideRow(rows: readonly SideRowVersion[]): boolean[];
  /** Exact usage of each non-empty side table, from memory. */
  sideTableUsage(): ReadonlyMap<string, SideTableUsage>;
  /** The highest sequence assigned so far. */
  lastSequence(): number;
  /** The highest durable sequence. Under steady writes it never reaches `lastSequence`. */
  lastDurable(): number;
  /** A 16-byte keyed digest of (namespace, key, head). Null if there is no readable record. */
  digestOf(key: Key): Uint8Array | null;
  observeRows(observer: RowObserver): void;
  /** Sets or removes the one listener. Every row gets its sequence in `write`, so it misses none. */
  listenToWrites(listener: WriteListener | null): void;
  /** `observer` is called for each side row that is written or dropped, before the change is durable. */
  observeSideRows(observer: (name: RowName) => void): void;
  /** True while rows of a restored backup still have to be moved to the side table `restored`. */
  readonly isRestoring: boolean;
  /** Moves at most `limit` of those rows, in the open batch. @throws DiskFullError */
  drainRestored(limit: number): void;
  usage(): { readonly rows: number; readonly bytes: number };
  readonly meta: MetaStore;
  /** Like `meta.set`, but nothing waits for it. A crash or a rollback may undo it. @throws DiskFullError */
  setMetaSoon(name: string, value: Uint8Array): void;
  close(): void;
}
