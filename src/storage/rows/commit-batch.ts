import { assert } from "../../core/base/assert.ts";
import { BACKLOG_BATCHES, BACKLOG_BATCHES_MAX } from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { type Disk, DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { Logger } from "../../env/logger.ts";
import { CommitSyncs } from "./commit-syncs.ts";

export interface CommitBatchOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failStop: Env["failStop"];
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** The open transaction can no longer be rolled back. It may not be durable yet. */
  readonly onCommit: () => void;
  /** Called after each fsync of the log. */
  readonly onSync?: ((durationMs: number) => void) | undefined;
  /** The open transaction, which wrote the keys `ids`, was rolled back. `hasLeft`: peers may have some of its rows. */
  readonly onRollback: (ids: readonly string[], hasLeft: boolean) => void;
}

const DURABLE = Promise.resolve();
/** Older ranges are forgotten: a request's few seconds cannot span this many rollbacks with commits between them. */
const RANGES_MAX = 1024;
/** A checkpoint blocks the event loop for this many fsyncs: of the log, the database and the log's new header. */
const CHECKPOINT_FSYNCS = 3;
/** The share of the time that those may take. */
const CHECKPOINT_SHARE = 0.05;

/**
 * Group commit. Writes share a transaction, which is committed at the end of the first event-loop turn in which no
 * fsync is under way. Its own fsync then runs in the background.
 *
 * Each write has a sequence, which is *open*, then *committed*, then *durable*. A full disk can roll back only an open
 * one, and a power cut can also undo a committed one. Nothing that depends on a write may leave the node before it is
 * durable, except after `beforeCommit`.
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
  #last: number;
  /** Sequences up to this one are not open. */
  #committed: number;
  /** The highest committed sequence that was not rolled back. */
  #kept: number;
  #checkpointedMs = Number.NEGATIVE_INFINITY;
  /** The error of the last transaction that ran out of space. */
  #full = new DiskFullError("no space");
  #closed = false;

  #open = false;
  #endScheduled = false;
  /** An fsync has ended in this turn. */
  #hasSynced = false;
  readonly #ids: string[] = [];
  #bytes = 0;
  #waiters: PromiseWithResolvers<void> | null = null;
  #ahead: PromiseWithResolvers<void> | null = null;
  #hasLeft = false;

  constructor(options: CommitBatchOptions) {
    this.#disk = options.disk;
    this.#clock = options.clock;
    this.#options = options;
    this.#last = options.disk.lastSequence();
    this.#committed = this.#last;
    this.#kept = this.#last;
    const { clock, failStop } = options;
    const { background } = options.disk;
    const onSync = (durationMs: number): void => {
      this.commitMs += durationMs;
      options.onSync?.(durationMs);
    };
    this.#syncs = new CommitSyncs(
      { background, clock, failStop, onSync, onIdle: this.#synced },
      this.#last,
    );
    // Opening the database may have left pages in the log. Checkpoint them without waiting for a write.
    if (options.disk.maintenanceDue) this.#scheduleEnd();
  }

  /** Opens a transaction unless one is open. */
  begin(): void {
    if (this.#open) return;
    this.#beginTransaction(false);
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
    const batches = this.#syncs.isFull ? BACKLOG_BATCHES_MAX : 1;
    if (!this.#exceeds(this.#ids.length, this.#bytes, batches)) return;
    this.end();
    // A turn with many commits must not let the log grow unchecked.
    this.#maintain();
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

  isOpen(sequence: number): boolean {
    return sequence > this.#committed && !this.isRolledBack(sequence);
  }

  /** Resolves at the end of the turn, so that messages travel during the fsync, or when the transaction ends early. */
  beforeCommit(): Promise<void> {
    this.#ahead ??= Promise.withResolvers<void>();
    this.#scheduleEnd();
    return this.#ahead.promise;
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
   * Runs `act` in its own fully synced transaction, so that a full disk fails it independently of the open batch. If
   * the disk is full, `act` is retried once in the space reserved for deletes. Blocks for the fsync.
   */
  commitAlone(act: () => void): void {
    this.#commitOpen();
    const full = this.#tryAlone(act);
    if (full !== null) {
      if (this.#disk.makeSpace === undefined) throw full;
      this.#disk.makeSpace();
      const stillFull = this.#tryAlone(act);
      if (stillFull !== null) throw stillFull;
    }
    if (this.#disk.maintenanceDue) this.#scheduleEnd();
  }

  #tryAlone(act: () => void): DiskFullError | null {
    this.#beginTransaction(true);
    try {
      act();
      this.#disk.commit();
    } catch (error) {
      return this.failed(error);
    }
    this.#hasCommitted(true);
    return null;
  }

  /**
   * Like commitAlone, for a write of the key `id` that records a delete. Returns the sequence that `act` gets. @throws
   * DiskFullError also if the open transaction fails, because this write may depend on it.
   */
  writeAlone(id: string, act: (sequence: number) => void): number {
    const { rollbacks } = this;
    this.#commitOpen();
    if (this.rollbacks !== rollbacks) throw this.#full;
    let sequence = 0;
    this.commitAlone(() => {
      sequence = this.nextSequence(id);
      act(sequence);
    });
    return sequence;
  }

  /** One step of disk maintenance. See Disk.tidy. */
  tidy(pages: number): boolean {
    this.end();
    if (this.#closed || this.#disk.tidy === undefined) return false;
    const isMore = this.#disk.tidy(pages);
    if (this.#disk.maintenanceDue) this.#scheduleEnd();
    return isMore;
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

  /** Commits the open transaction without waiting for the end of the turn. It is not durable when this returns. */
  end(): void {
    this.#commitOpen();
    this.#syncs.start();
  }

  /** Commits the open transaction, and makes everything durable. No writes may follow. */
  close(): void {
    this.#commitOpen();
    this.#syncs.syncNow();
    this.#closed = true;
  }

  #beginTransaction(full: boolean): void {
    assert(!this.#closed, "a closed store takes no writes");
    const { background } = this.#disk;
    try {
      if (full || background === undefined) this.#disk.begin(full);
      else background.begin();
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
    this.end();
    // Checkpoint in a later turn, so that the responses that waited for the disk leave first.
    const mayMaintain = this.#hasSynced || !this.#syncs.isBusy;
    this.#hasSynced = false;
    if (mayMaintain && this.#disk.maintenanceDue) this.#clock.endOfTurn(this.#maintain);
  };

  readonly #synced = (): void => {
    this.#hasSynced = true;
    if (!this.#closed) this.#scheduleEnd();
  };

  readonly #maintain = (): void => {
    if (this.#closed || !this.#disk.maintenanceDue) return;
    const restMs = (CHECKPOINT_FSYNCS * this.#syncs.fsyncMs) / CHECKPOINT_SHARE;
    const isEarly = this.#clock.monotonicMs() < this.#checkpointedMs + restMs;
    if (isEarly && this.#disk.mayDeferMaintenance === true) return;
    this.end();
    try {
      this.#disk.maintain();
    } catch (error) {
      this.#options.failStop("cannot checkpoint the log", error);
    }
    this.#checkpointedMs = this.#clock.monotonicMs();
  };

  #commitOpen(): void {
    if (!this.#open) return;
    // The scan of the log at startup relies on this limit to tell a power cut from damage (log-scan.ts).
    if (this.#syncs.isFull) this.#syncs.syncNow();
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
    return waiters;
  }
}

/** A range of sequences that were assigned and then rolled back. */
interface Range {
  readonly first: number;
  last: number;
}

/** Remembers the sequences that must never be reported as durable, even though later ones are. */
class RolledBack {
  readonly #ranges: Range[] = [];

  /** The highest sequence that was ever rolled back, or 0. */
  get newest(): number {
    return this.#ranges.at(-1)?.last ?? 0;
  }

  /** REQUIRES: `first` is above all earlier ranges. Adjacent ranges merge, so a lasting full disk costs one entry. */
  add(first: number, last: number): void {
    const newest = this.#ranges.at(-1);
    if (newest !== undefined && newest.last + 1 === first) newest.last = last;
    else this.#ranges.push({ first, last });
    if (this.#ranges.length > RANGES_MAX) this.#ranges.shift();
  }

  has(sequence: number): boolean {
    for (let i = this.#ranges.length - 1; i >= 0; i--) {
      const range = this.#ranges[i] as Range;
      if (sequence > range.last) return false;
      if (sequence >= range.first) return true;
    }
    return false;
  }
}
