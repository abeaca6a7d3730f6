import { assert } from "../../core/base/assert.ts";
import {
  BACKLOG_BATCHES,
  BACKLOG_BATCHES_MAX,
  UNSYNCED_COMMITS_MAX,
} from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { type Disk, DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { Logger } from "../../env/logger.ts";
import { SqliteError } from "../../env/sqlite.ts";
import { CheckpointPace } from "./checkpoint-pace.ts";
import { CommitSyncs } from "./commit-syncs.ts";
import { RolledBack } from "./rolled-back.ts";

export interface CommitBatchOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failStop: Env["failStop"];
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** Called first in each transaction. @throws like a write */
  readonly onBegin?: () => void;
  /** The open transaction can no longer be rolled back. It may not be durable yet. */
  readonly onCommit: () => void;
  /** Called after each fsync of the log. */
  readonly onSync?: ((durationMs: number) => void) | undefined;
  /** The open transaction, which wrote the keys `ids`, was rolled back. `hasLeft`: peers may have some of its rows. */
  readonly onRollback: (ids: readonly string[], hasLeft: boolean) => void;
}

const DURABLE = Promise.resolve();

/**
 * Group commit. Writes share a transaction, which is committed at the end of the first event-loop turn in which no
 * fsync is under way. Its own fsync then runs in the background.
 *
 * Each write has a sequence, which is *open*, then *committed*, then *durable*. A full disk can roll back only an open
 * one, and a power cut can also undo a committed one. Nothing that depends on a write may leave the node before it is
 * durable, except after `beforeCommit` or `afterCommit`.
 *
 * Only UNSYNCED_COMMITS_MAX commits may wait for an fsync. The next transaction stays open until one is durable. It
 * also stays open during a checkpoint in the background.
 */
export class CommitBatch {
  commits = 0;
  rollbacks = 0;
  /** Includes the fsyncs. */
  commitMs = 0;

  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #options: CommitBatchOptions;
  readonly #rolledBack = new RolledBack();
  readonly #syncs: CommitSyncs;
  readonly #pace: CheckpointPace;
  #last: number;
  /** Sequences up to this one are not open. */
  #committed: number;
  /** The highest committed sequence that was not rolled back. */
  #kept: number;
  /** The error of the last transaction that ran out of space. */
  #full = new DiskFullError("no space");
  #closed = false;

  #open = false;
  #endScheduled = false;
  /** An fsync has ended, and the next one must not begin before the checkpoint that is due. */
  #isHeldBack = false;
  /** The number of the newest commit that `whenAloneDurable` waits for. */
  #lastAlone = 0;
  readonly #ids: string[] = [];
  #bytes = 0;
  #waiters: PromiseWithResolvers<void> | null = null;
  #ahead: PromiseWithResolvers<void> | null = null;
  #ended: PromiseWithResolvers<void> | null = null;
  #hasLeft = false;

  constructor(options: CommitBatchOptions) {
    this.#disk = options.disk;
    this.#clock = options.clock;
    this.#options = options;
    this.#pace = new CheckpointPace(options.disk, options.clock);
    this.#last = options.disk.lastSequence();
    this.#committed = this.#last;
    this.#kept = this.#last;
    const { clock, failStop } = options;
    const { background } = options.disk;
    const onSync = (durationMs: number): void => {
      this.commitMs += durationMs;
      options.onSync?.(durationMs);
    };
    const onCheckpoint = (): (() => void) => this.#pace.measure();
    this.#syncs = new CommitSyncs(
      { background, clock, failStop, onSync, onCheckpoint, onIdle: this.#synced },
      this.#last,
    );
    // Opening the database may have left pages in the log. Checkpoint them without waiting for a write.
    if (options.disk.maintenanceDue) this.#scheduleEnd();
  }

  /** Opens a transaction unless one is open. @throws DiskFullError */
  begin(): void {
    if (this.#open) return;
    this.#beginTransaction(false);
    try {
      this.#options.onBegin?.();
    } catch (error) {
      throw this.failed(error);
    }
    if (!this.#syncs.isBusy) this.#scheduleEnd();
  }

  /** Assigns the next sequence to a write of the key `id`. REQUIRES begin. */
  nextSequence(id: string): number {
    this.#ids.push(id);
    return ++this.#last;
  }

  /** Counts a write. Commits early if the transaction has grown so large that its commit would take too long. */
  wrote(bytes: number): void {
    this.#bytes += bytes;
    if (!this.#exceeds(this.#ids.length, this.#bytes, 1)) return;
    // The last place in the log is for work that cannot go on without a commit.
    if (this.#syncs.commitsLeft <= 1) return;
    this.end();
    // A turn with many commits must not let the log grow unchecked.
    if (this.#disk.background === undefined) this.#maintain();
  }

  /** The fsync is stalled, and the open transaction must not grow any more. */
  get isFlooded(): boolean {
    return this.#exceeds(this.#ids.length, this.#bytes, BACKLOG_BATCHES_MAX) && this.isStalled;
  }

  get isStalled(): boolean {
    return this.#syncs.isStalled;
  }

  /** Writes arrive faster than the disk syncs them. */
  get isBacklogged(): boolean {
    const { records, bytes } = this.#syncs;
    return this.#exceeds(records + this.#ids.length, bytes + this.#bytes, BACKLOG_BATCHES);
  }

  #exceeds(records: number, bytes: number, batches: number): boolean {
    const { maxRecords, maxBytes } = this.#options;
    return records >= batches * maxRecords || bytes >= batches * maxBytes;
  }

  /** The age of the fsync that is under way, or 0. */
  get syncPendingMs(): number {
    return this.#syncs.pendingMs;
  }

  /** The highest durable sequence. */
  get lastDurable(): number {
    return this.#syncs.durable;
  }

  /** The highest sequence that was not rolled back. Waiting for a rolled-back one would fail until the next write. */
  get last(): number {
    return this.#rolledBack.newest === this.#last ? this.#kept : this.#last;
  }

  isDurable(sequence: number): boolean {
    return sequence <= this.#syncs.durable && !this.isRolledBack(sequence);
  }

  isRolledBack(sequence: number): boolean {
    return this.rollbacks > 0 && this.#rolledBack.has(sequence);
  }

  /** All waiters for one transaction share a promise, which is allocated on demand. */
  whenDurable(sequence: number): Promise<void> {
    if (this.isRolledBack(sequence)) return Promise.reject(this.#full);
    if (sequence <= this.#syncs.durable) return DURABLE;
    const synced = this.#syncs.whenSynced(sequence);
    if (synced !== null) return synced;
    assert(this.#open, "a sequence neither committed nor rolled back belongs to the open batch");
    if (this.#waiters === null) {
      this.#waiters = Promise.withResolvers<void>();
      // Each waiter handles the rejection. If none is left, it must not end the process as unhandled.
      this.#waiters.promise.catch(() => undefined);
    }
    return this.#waiters.promise;
  }

  get hasOpenTransaction(): boolean {
    return this.#open;
  }

  isOpen(sequence: number): boolean {
    return sequence > this.#committed && !this.isRolledBack(sequence);
  }

  /** Resolves at the end of the turn, so that messages travel during the fsync, or when the transaction ends early. */
  beforeCommit(): Promise<void> {
    this.#ahead ??= Promise.withResolvers<void>();
    this.#scheduleEnd();
    return this.#ahead.promise;
  }

  /** See RecordStore.afterCommit. */
  afterCommit(sequence: number): Promise<void> {
    if (!this.isOpen(sequence)) return DURABLE;
    this.#ended ??= Promise.withResolvers<void>();
    return this.#ended.promise;
  }

  /** See RecordStore.whenAllDurable. */
  whenAllDurable(sequences: readonly number[]): Promise<void> {
    let newest = 0;
    for (const sequence of sequences) {
      if (this.isRolledBack(sequence)) return this.whenDurable(sequence);
      newest = Math.max(newest, sequence);
    }
    // None was rolled back, so if any is still in the open transaction, the newest is.
    return this.whenDurable(newest);
  }

  /**
   * Whether `commitAlone` may be called now. On a full disk it may block, unless the fsync is stalled: each delete
   * needs a commit of its own there, and the code that merges a tombstone cannot wait.
   */
  get mayCommitAlone(): boolean {
    if (this.#syncs.commitsLeft > (this.#open ? 1 : 0)) return true;
    return this.#disk.isTight === true && !this.isStalled;
  }

  /** The disk is full, so a delete gets a commit of its own. During a stall it shares the fate of the open batch. */
  get deletesAlone(): boolean {
    return this.#disk.isTight === true && this.mayCommitAlone;
  }

  /** Calls `act` as soon as `mayCommitAlone` is true, at once if it is. */
  async whenMayCommit<Result>(act: () => Result): Promise<Awaited<Result>> {
    while (!this.mayCommitAlone) await this.#syncs.whenProgress();
    return await act();
  }

  /** Resolves when the fsync that is under way has ended, before the next one begins. */
  whenSyncEnded(): Promise<void> {
    return this.#syncs.isBusy ? this.#syncs.whenProgress() : DURABLE;
  }

  /** Makes `whenAloneDurable` wait for the next commit too. */
  includeNextCommit(): void {
    this.#lastAlone = this.commits + 1;
  }

  /** Resolves when all that `commitAlone` has committed so far is durable. Null if it already is. */
  whenAloneDurable(): Promise<void> | null {
    return this.#syncs.durableCommits >= this.#lastAlone
      ? null
      : this.#untilDurable(this.#lastAlone);
  }

  async #untilDurable(commit: number): Promise<void> {
    while (this.#syncs.durableCommits < commit) await this.#syncs.whenProgress();
  }

  /**
   * Runs `act` in its own transaction, so that a full disk fails it independently of the open batch. If the disk is
   * full, `act` is retried once in the space reserved for deletes. It is committed when this returns, and is synced in
   * any durability mode: see `whenAloneDurable`. Blocks for an fsync unless `mayCommitAlone` is true.
   */
  commitAlone(act: () => void): void {
    this.commitOpen();
    const full = this.#tryAlone(act);
    if (full !== null) {
      // Making space takes a checkpoint, which would block behind the stalled fsync.
      if (this.#disk.makeSpace === undefined || this.isStalled) throw full;
      this.#disk.makeSpace();
      const stillFull = this.#tryAlone(act);
      if (stillFull !== null) throw stillFull;
    }
    this.#lastAlone = this.commits;
    if (this.#disk.maintenanceDue || this.#disk.background !== undefined) this.#scheduleEnd();
  }

  #tryAlone(act: () => void): DiskFullError | null {
    this.#requirePlaceInLog();
    this.#beginTransaction(true);
    try {
      this.#options.onBegin?.();
      act();
      this.#disk.commit();
    } catch (error) {
      return this.failed(error);
    }
    this.#hasCommitted(this.#disk.background === undefined);
    return null;
  }

  /**
   * Like commitAlone, for a write of the key `id` that records a delete. Returns the sequence that `act` gets. @throws
   * DiskFullError also if the open transaction fails, because this write may depend on it.
   */
  writeAlone(id: string, act: (sequence: number) => void): number {
    const { rollbacks } = this;
    this.commitOpen();
    if (this.rollbacks !== rollbacks) throw this.#full;
    let sequence = 0;
    this.commitAlone(() => {
      sequence = this.nextSequence(id);
      act(sequence);
    });
    return sequence;
  }

  /** One step of disk maintenance, which blocks if it has to write. None while an fsync is under way. See Disk.tidy. */
  tidy(pages: number): boolean {
    if (this.#closed) return false;
    if (this.#disk.tidy === undefined) return !this.end();
    // The step may make a commit that is not counted here.
    if (this.#syncs.isBusy || this.#syncs.commitsLeft < UNSYNCED_COMMITS_MAX - 1) return true;
    this.commitOpen();
    try {
      return this.#disk.tidy(pages);
    } catch (error) {
      const isSyncLost = error instanceof SqliteError && error.kind === "io";
      if (isSyncLost) this.#options.failStop("cannot release free pages", error);
      throw error;
    } finally {
      if (this.#disk.maintenanceDue || this.#disk.background !== undefined) this.#scheduleEnd();
    }
  }

  /**
   * Rolls back after a failed write, and returns the error to throw. On a full disk nothing of the batch was stored.
   * Any other error leaves it unknown what is durable, so the node must not respond and the process ends.
   */
  failed(error: unknown): DiskFullError {
    const { failStop, logger, onRollback } = this.#options;
    if (!(error instanceof DiskFullError)) return failStop("cannot write to the database", error);
    try {
      this.#disk.rollback();
    } catch (failure) {
      return failStop("cannot roll back a transaction", failure);
    }
    this.rollbacks++;
    this.#full = error;
    const first = Math.max(this.#committed, this.#rolledBack.newest) + 1;
    if (first <= this.#last) this.#rolledBack.add(first, this.#last);
    logger.error("disk-full", { records: this.#ids.length, reason: error.message });
    onRollback(this.#ids, this.#hasLeft);
    this.#reset()?.reject(error);
    // Earlier commits may still need their fsync, and the log a checkpoint.
    this.#scheduleEnd();
    return error;
  }

  /**
   * Commits the open transaction without waiting for the end of the turn. It is not durable when this returns. False
   * if it stays open, because too many commits wait for an fsync.
   */
  end(): boolean {
    if (this.#syncs.commitsLeft > 0) this.commitOpen();
    if (!this.#isHeldBack) this.#syncs.start();
    return !this.#open;
  }

  /** Commits the open transaction, and makes everything durable. Blocks, even behind a stalled fsync. */
  syncNow(): void {
    this.commitOpen();
    this.#syncs.syncNow();
  }

  /** `syncNow`, after which no writes may follow. */
  close(): void {
    this.#syncs.endCheckpointNow();
    this.syncNow();
    this.#closed = true;
  }

  #beginTransaction(isAlone: boolean): void {
    assert(!this.#closed, "a closed store takes no writes");
    const { background } = this.#disk;
    try {
      if (background === undefined) this.#disk.begin(isAlone);
      else background.begin(isAlone);
    } catch (error) {
      this.#options.failStop("cannot begin a transaction", error);
    }
    this.#open = true;
  }

  #scheduleEnd(): void {
    if (this.#endScheduled) return;
    this.#endScheduled = true;
    this.#clock.endOfTurn(this.#end);
  }

  readonly #end = (): void => {
    const ahead = this.#ahead;
    if (ahead !== null) {
      const hadLeft = this.#hasLeft;
      this.#hasLeft = this.#open;
      this.#ahead = null;
      ahead.resolve();
      // Peer requests leave in promise jobs, which run before the next turn.
      if (this.#open && !hadLeft && !this.#syncs.isBusy) {
        this.#clock.endOfTurn(this.#end);
        return;
      }
    }
    this.#endScheduled = false;
    if (this.#closed || this.#syncs.isBusy) return;
    if (!this.#isHeldBack) this.end();
    // Checkpoint in a later turn, so that the responses that waited for the disk leave first.
    if (this.#isHeldBack || this.#mayCheckpoint) this.#clock.endOfTurn(this.#maintain);
  };

  readonly #synced = (): void => {
    if (this.#closed) return;
    this.#isHeldBack = this.#mayCheckpoint;
    this.#scheduleEnd();
  };

  /** A checkpoint is due, and would not block behind an fsync that is under way. */
  get #mayCheckpoint(): boolean {
    if (this.#syncs.isBusy || this.#syncs.isCheckpointing) return false;
    if (!this.#disk.maintenanceDue) return false;
    return !this.#pace.mayPutOff(this.#syncs.fsyncMs);
  }

  readonly #maintain = (): void => {
    this.#isHeldBack = false;
    if (this.#closed) return;
    if (this.#mayCheckpoint) {
      this.commitOpen();
      this.#checkpoint();
    } else if (!this.#syncs.isBusy) this.end();
  };

  /** REQUIRES no open transaction. */
  #checkpoint(): void {
    const inBackground = this.#disk.background?.checkpoint;
    if (inBackground?.isPossible === true) {
      inBackground.begin();
      this.#syncs.start();
      return;
    }
    const ended = this.#pace.measure();
    try {
      this.#disk.maintain();
    } catch (error) {
      this.#options.failStop("cannot checkpoint the log", error);
    }
    ended();
    // The checkpoint has synced the log, so this fsync says nothing about the disk's speed.
    this.#syncs.start(false);
  }

  /** The scan of the log at startup relies on this limit to tell a power cut from damage (log-scan.ts). */
  #requirePlaceInLog(): void {
    this.#syncs.endCheckpointNow();
    if (this.#syncs.commitsLeft === 0) this.#syncs.syncNow();
  }

  /** Commits the open transaction. Blocks for an fsync unless `mayCommitAlone` is true. */
  commitOpen(): void {
    if (!this.#open) return;
    this.#requirePlaceInLog();
    const startMs = this.#clock.monotonicMs();
    try {
      this.#disk.commit();
    } catch (error) {
      this.failed(error);
      return;
    }
    const tookMs = this.#clock.monotonicMs() - startMs;
    this.commitMs += tookMs;
    const isSynced = this.#disk.background === undefined;
    if (isSynced && this.#disk.isLazy !== true) this.#options.onSync?.(tookMs);
    this.#hasCommitted(isSynced);
  }

  #hasCommitted(isSynced: boolean): void {
    this.commits++;
    this.#committed = this.#last;
    this.#kept = this.last;
    this.#options.onCommit();
    const records = this.#ids.length;
    const bytes = this.#bytes;
    this.#syncs.add({ sequence: this.#kept, records, bytes, waiters: this.#reset() });
    if (isSynced) this.#syncs.allDurable();
  }

  #reset(): PromiseWithResolvers<void> | null {
    const waiters = this.#waiters;
    this.#open = false;
    this.#ids.length = 0;
    this.#bytes = 0;
    this.#waiters = null;
    this.#hasLeft = false;
    this.#ahead?.resolve();
    this.#ahead = null;
    this.#ended?.resolve();
    this.#ended = null;
    return waiters;
  }
}
