import { UNSYNCED_COMMITS_MAX } from "../../src/core/base/limits.ts";
import {
  type BackgroundSync,
  type Disk,
  DiskFullError,
  type DiskRow,
  type SideRow,
} from "../../src/env/disk.ts";
import { RESTORED_MARK, RESTORED_META } from "../../src/storage/contract/meta-names.ts";
import { openLogFile } from "../../src/storage/sqlite/log-file.ts";
import { SimCheckpoint } from "./sim-checkpoint.ts";
import { SimLog, type SyncTime } from "./sim-log.ts";
import { SimRestored } from "./sim-restored.ts";
import { rowId, SimRows } from "./sim-rows.ts";
import { SimSideTables } from "./sim-side-tables.ts";

/** A process's view of the disk: the Disk port, and whether the previous process stopped cleanly. */
export interface SimDiskHandle extends Disk {
  readonly uncleanStop: boolean;
}

/** The previous values of what the open transaction changed. */
interface Undo {
  readonly meta: Map<string, Uint8Array | undefined>;
  readonly sequence: number;
  /** The commit is to be synced whatever the durability. */
  readonly full: boolean;
  /** Only if the commit will not be synced: the state that a power cut may bring back. */
  readonly before: DiskImage | null;
}

/** A snapshot of the disk. Rows are immutable, so copying the maps is enough. */
export interface DiskImage {
  readonly rows: ReadonlyMap<string, DiskRow>;
  readonly side: ReadonlyMap<string, SideRow>;
  /** Rows set apart after a restore or after lost commits. */
  readonly restored: readonly SideRow[];
  readonly meta: ReadonlyMap<string, Uint8Array>;
  readonly sequence: number;
}

/** The part of a row to corrupt. The checksum covers only the head; the value hashes reveal damage to the body. */
export type RowPart = "head" | "body" | "sum";

/** The most commits that a power cut can undo on a lazy disk. */
const UNSYNCED_MAX = 8;

/**
 * A disk that outlives its node's processes: open it again after `crash`. Handles are fenced, so a killed process
 * cannot write any more.
 */
export class SimDisk {
  /** This many of the next commits fail with a full disk. */
  fullCommits = 0;
  /** All commits fail with a full disk. */
  full = false;
  /** Called when a commit fails because the disk is full. */
  onFull: () => void = () => undefined;
  /** The disk reports that it is nearly full, so that each delete is committed alone. */
  isTight = false;
  /** A checkpoint is due after this many commits. */
  checkpointCommits = Number.POSITIVE_INFINITY;
  commits = 0;
  #checkpointedAt = 0;
  /** `durability=process`: what was not committed with FULL may be gone after a power cut. */
  readonly #lazy: boolean;
  /** The states since the last sync, oldest first. */
  #unsynced: DiskImage[] = [];
  readonly log = new SimLog<DiskImage>((commits) => {
    this.checkpoint.commitsSynced();
    this.onSynced(commits);
  });
  readonly checkpoint: SimCheckpoint = new SimCheckpoint(this);
  /** Called when the oldest commits that waited have become durable. */
  onSynced: (commits: number) => void = () => undefined;

  readonly #rows = new SimRows();
  readonly #intactHeads = new WeakMap<DiskRow, Uint8Array>();
  readonly #side = new SimSideTables();
  readonly #restored = new SimRestored();
  #meta = new Map<string, Uint8Array>();
  #sequence = 0;
  #clean = true;
  #undo: Undo | null = null;
  #handle: SimDiskHandle | null = null;

  /** How many commits wait for their fsync. */
  get syncing(): number {
    return this.log.syncing.length;
  }

  get hasOpenTransaction(): boolean {
    return this.#undo !== null;
  }

  /** An fsync or a checkpoint of the running process has failed, so that it has to exit. */
  get hasFailed(): boolean {
    return this.log.hasFailed || this.checkpoint.hasFailed;
  }

  /** The commits so far no longer make a checkpoint due. */
  checkpointed(): void {
    this.#checkpointedAt = this.commits;
  }

  constructor(lazy = false) {
    this.#lazy = lazy;
  }

  /** True when there is no database: never opened, or lost. */
  get empty(): boolean {
    return this.#rows.size === 0 && this.#side.empty && this.#meta.size === 0;
  }

  /** A process opens the disk. Without `time`, each commit syncs at once. @throws Error if it is open already. */
  open(time?: SyncTime): SimDiskHandle {
    if (this.#handle !== null) throw new Error("Cannot open a simulated disk twice: it is locked");
    if (this.#meta.get(RESTORED_META)?.[0] === RESTORED_MARK) this.holdRestored();
    const handle = this.#makeHandle(!this.#clean, time);
    this.#handle = handle;
    return handle;
  }

  /**
   * Discards the open transaction, and the newest `lost` of the commits that wait for their fsync. The next start would
   * sync the others before it serves them. Fences the handle.
   */
  crash(lost = 0): void {
    if (this.#undo !== null) this.#rollback();
    this.#handle = null;
    this.checkpoint.processEnded();
    const image = this.log.crash(lost);
    if (image !== undefined) this.#goBackTo(image);
  }

  /**
   * Flips one bit in byte `at` of a row's part, counted from the end and wrapping around. Returns false if the row is
   * missing or not yet durable, or the part is empty. Flipping the same bit twice repairs the row.
   */
  rot(namespace: number, key: Uint8Array, at: number, part: RowPart): boolean {
    const row = this.#rows.get(namespace, key);
    if (row === undefined || row !== this.durableRow(namespace, key)) return false;
    const name = part === "sum" ? "headSum" : part;
    const bytes = row[name].slice();
    if (bytes.length === 0) return false;
    const index = bytes.length - 1 - (at % bytes.length);
    bytes[index] = (bytes[index] ?? 0) ^ 0x40;
    const damaged = { ...row, [name]: bytes };
    this.#intactHeads.set(damaged, this.intactHeadOf(row));
    this.#rows.damage(damaged);
    for (const { rows } of this.#earlier) {
      (rows as Map<string, DiskRow>).set(rowId(namespace, key), damaged);
    }
    // Bit rot affects old data, so treat everything as synced.
    this.#unsynced = [];
    return true;
  }

  /** The head as it was written, before any rot. */
  intactHeadOf(row: DiskRow): Uint8Array {
    return this.#intactHeads.get(row) ?? row.head;
  }

  /** Flips one bit in the row's head. */
  forget(namespace: number, key: Uint8Array, at = 0): boolean {
    return this.rot(namespace, key, at, "head");
  }

  /** The states that a power cut may bring back, oldest first. */
  get #earlier(): readonly DiskImage[] {
    const before = this.#undo?.before ?? null;
    return before === null ? this.log.syncing : [...this.log.syncing, before];
  }

  /** The row that any crash leaves, or a later one. */
  durableRow(namespace: number, key: Uint8Array): DiskRow | undefined {
    const [image] = this.#earlier;
    return image === undefined ? this.row(namespace, key) : image.rows.get(rowId(namespace, key));
  }

  durableSideRows(): readonly SideRow[] {
    const [image] = this.#earlier;
    return image === undefined ? this.sideRows() : [...image.side.values()];
  }

  /** What a backup taken now would hold. */
  image(): DiskImage {
    const [image] = this.#earlier;
    return image === undefined ? this.#snapshot() : { ...image, rows: new Map(image.rows) };
  }

  #snapshot(): DiskImage {
    return {
      rows: this.#rows.image(),
      side: this.#side.image(),
      restored: this.#restored.image(),
      meta: new Map(this.#meta),
      sequence: this.#sequence,
    };
  }

  /** Restores a snapshot. REQUIRES: no process has the disk open. */
  putBack(image: DiskImage): void {
    this.log.rewrite();
    this.#goBackTo(image);
  }

  #goBackTo(image: DiskImage): void {
    this.#clear();
    this.#rows.putBack(image.rows);
    this.#side.putBack(image.side);
    this.#restored.putBack(image.restored);
    this.#meta = new Map(image.meta);
    this.#sequence = image.sequence;
    this.#clean = false;
  }

  /** Edits meta rows, as an offline tool would. */
  mark(changes: Readonly<Record<string, Uint8Array | null>>): void {
    for (const [name, value] of Object.entries(changes)) {
      if (value === null) this.#meta.delete(name);
      else this.#meta.set(name, value);
    }
  }

  /** How many commits a power cut could take back. */
  get unsynced(): number {
    return Math.max(0, this.#unsynced.length - 1);
  }

  /** Simulates a power cut that undoes the newest unsynced `commits`. REQUIRES: `crash` before. */
  takeBack(commits: number): void {
    const image = this.#unsynced.at(-1 - Math.min(commits, this.unsynced));
    if (image !== undefined) this.putBack(image);
  }

  /** The whole database is gone. REQUIRES: no process has it open. */
  lose(): void {
    this.log.rewrite();
    this.#clear();
  }

  #clear(): void {
    if (this.#handle !== null) throw new Error("Cannot lose a simulated disk under a live process");
    this.#rows.lose();
    this.#side.lose();
    this.#restored.lose();
    this.#meta = new Map();
    this.#sequence = 0;
    this.#clean = true;
    this.#unsynced = [];
  }

  /** Sets all rows apart, as restored-tables.ts does. */
  holdRestored(): void {
    this.#restored.hold(this.rows(), this.#side.rows());
    this.#rows.lose();
    this.#side.lose();
    this.#meta.set(RESTORED_META, new Uint8Array([RESTORED_MARK + 1]));
  }

  /** Every row, those of an open transaction included, in no particular order, for the checkers. */
  rows(): readonly DiskRow[] {
    return this.#rows.all();
  }

  /** Every side row, in no particular order. */
  sideRows(): readonly SideRow[] {
    return this.#side.rows();
  }

  row(namespace: number, key: Uint8Array): DiskRow | undefined {
    return this.#rows.get(namespace, key);
  }

  meta(name: string): Uint8Array | undefined {
    return this.#meta.get(name);
  }

  /** The meta row that any crash leaves, or a later one. */
  durableMeta(name: string): Uint8Array | undefined {
    return (this.#earlier[0]?.meta ?? this.#meta).get(name);
  }

  #makeHandle(uncleanStop: boolean, time: SyncTime | undefined): SimDiskHandle {
    const mine = (): void => {
      if (this.#handle !== handle)
        throw new Error("Cannot use a simulated disk after the crash or the close");
    };
    const disk = this;
    const handle: SimDiskHandle = {
      uncleanStop,
      isLazy: this.#lazy,
      background: time === undefined || this.#lazy ? undefined : this.#background(time, mine),
      get maintenanceDue() {
        return disk.commits - disk.#checkpointedAt >= disk.checkpointCommits;
      },
      get isTight() {
        return disk.isTight;
      },
      begin: (full) => {
        mine();
        this.checkpoint.forbid("a transaction that syncs itself begins");
        this.#begin(full === true, null);
      },
      commit: () => {
        mine();
        const isBlocking = this.#undo?.full === true;
        this.#commit();
        if (isBlocking) time?.block(this.log.isBusy);
      },
      rollback: () => {
        mine();
        this.#rollback();
      },
      get: (namespace, key) => {
        mine();
        return this.#rows.get(namespace, key);
      },
      put: (row) => {
        mine();
        this.#requireOpen();
        this.#rows.put(row);
        this.#sequence = Math.max(this.#sequence, row.sequence);
      },
      delete: (namespace, key) => {
        mine();
        this.#requireOpen();
        this.#rows.delete(namespace, key);
      },
      scan: (range) => {
        mine();
        return this.#rows.scan(range);
      },
      scanMasked: (range) => {
        mine();
        return this.#rows.scanMasked(range);
      },
      namespaceAfter: (namespace) => {
        mine();
        return this.#rows.namespaceAfter(namespace);
      },
      scanPositions: (scan) => {
        mine();
        return this.#rows.scanPositions(scan);
      },
      putSideRow: (row) => {
        mine();
        this.#requireOpen();
        this.#side.put(row);
        this.#sequence = Math.max(this.#sequence, row.sequence);
      },
      deleteSideRow: (sideTable, namespace, key) => {
        mine();
        this.#requireOpen();
        this.#side.delete(sideTable, namespace, key);
      },
      sideRowsOf: (namespace, key) => {
        mine();
        return this.#side.ofKey(namespace, key);
      },
      sideRowsAfter: (namespace, key, limit) => {
        mine();
        return this.#side.after(namespace, key, limit);
      },
      scanSideTable: (sideTable, after, limit) => {
        mine();
        return this.#side.scan(sideTable, after, limit);
      },
      sideTableUsage: () => this.#side.usage(),
      restored: (limit) => {
        mine();
        return this.#restored.next(limit);
      },
      deleteRestored: (row) => {
        mine();
        this.#requireOpen();
        this.#restored.delete(row);
      },
      usage: () => ({ rows: this.#rows.size, bytes: this.#rows.bytes }),
      lastSequence: () => this.#undo?.sequence ?? this.#sequence,
      getMeta: (name) => {
        mine();
        return this.#meta.get(name);
      },
      setMeta: (name, value) => {
        mine();
        this.#setMeta(name, value);
      },
      deleteMeta: (name) => {
        mine();
        this.#setMeta(name, undefined);
      },
      metaNames: (prefix) => {
        mine();
        return [...this.#meta.keys()].filter((name) => name.startsWith(prefix)).sort();
      },
      maintain: () => {
        this.checkpoint.forbid("the event loop checkpoints");
        this.checkpoint.checkpointedInline();
        this.checkpointed();
        time?.block(this.log.isBusy);
      },
      condemn: () => {
        throw new Error("Cannot condemn a simulated disk: it has no pages that break");
      },
      // Simulated corruption never affects the key order.
      disordered: () => false,
      close: () => {
        if (this.#handle !== handle) return;
        if (this.#undo !== null) throw new Error("Cannot close: a transaction is open");
        this.checkpoint.forbid("the database is closed");
        this.checkpoint.processEnded();
        this.log.synced(this.syncing);
        this.#clean = true;
        this.#handle = null;
      },
    };
    return handle;
  }

  #background(time: SyncTime, mine: () => void): BackgroundSync {
    const file = openLogFile(() => this.log.open(time));
    return {
      begin: () => {
        mine();
        this.#begin(false, this.#snapshot());
      },
      sync: (done) => {
        mine();
        file.sync(done);
      },
      syncNow: () => {
        mine();
        file.syncNow();
      },
      checkpoint: this.checkpoint.open(time, file),
    };
  }

  #begin(full: boolean, before: DiskImage | null): void {
    if (this.#undo !== null) throw new Error("Cannot begin: a transaction is open");
    this.#undo = { meta: new Map(), sequence: this.#sequence, full, before };
    this.checkpoint.began();
  }

  #commit(): void {
    if (this.#undo === null) throw new Error("Cannot commit: no transaction is open");
    this.checkpoint.forbid("a commit is made");
    if (this.full || this.fullCommits > 0) {
      this.fullCommits = Math.max(0, this.fullCommits - 1);
      this.onFull();
      throw new DiskFullError("the simulated disk is full");
    }
    // After a power cut the next start would take so many torn commits for damage.
    if (this.syncing >= UNSYNCED_COMMITS_MAX && !this.log.hasFailed)
      throw new Error("Cannot commit: too many are unsynced");
    this.checkpoint.committed();
    this.commits++;
    const { full, before } = this.#undo;
    if (before === null) this.log.synced(this.syncing);
    else this.log.syncing.push(before);
    this.#undo = null;
    this.#rows.committed();
    this.#side.committed();
    this.#restored.committed();
    this.#clean = false;
    if (!this.#lazy) return;
    if (full) this.#unsynced = [];
    this.#unsynced.push(this.#snapshot());
    if (this.#unsynced.length > UNSYNCED_MAX + 1) this.#unsynced.shift();
  }

  #rollback(): void {
    const undo = this.#undo;
    if (undo === null) throw new Error("Cannot roll back: no transaction is open");
    for (const [name, value] of undo.meta) {
      if (value === undefined) this.#meta.delete(name);
      else this.#meta.set(name, value);
    }
    this.#side.rolledBack();
    this.#restored.rolledBack();
    this.#rows.rolledBack();
    this.#sequence = undo.sequence;
    this.#undo = null;
  }

  #setMeta(name: string, value: Uint8Array | undefined): void {
    if (this.#undo === null) throw new Error("Cannot write: no transaction is open");
    if (!this.#undo.meta.has(name)) this.#undo.meta.set(name, this.#meta.get(name));
    if (value === undefined) this.#meta.delete(name);
    else this.#meta.set(name, value);
  }

  #requireOpen(): void {
    if (this.#undo === null) throw new Error("Cannot write: no transaction is open");
  }
}
