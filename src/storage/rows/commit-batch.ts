import { assert } from "../../core/base/assert.ts";
import type { Clock } from "../../env/clock.ts";
import { type Disk, DiskFullError } from "../../env/disk.ts";
import type { Env } from "../../env/env.ts";
import type { Logger } from "../../env/logger.ts";

export interface CommitBatchOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly failStop: Env["failStop"];
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** The open transaction is durable now. */
  readonly onCommit: () => void;
  /** The open transaction, which wrote the keys `ids`, was rolled back. `hasLeft`: peers may have some of its rows. */
  readonly onRollback: (ids: readonly string[], hasLeft: boolean) => void;
}

const DURABLE = Promise.resolve();
/** Older ranges are forgotten: a request's few seconds cannot span this many rollbacks with commits between them. */
const RANGES_MAX = 1024;

/**
 * Group commit. All writes of one event-loop turn share a transaction, which is committed synchronously at the end of
 * the turn. Until then nothing that depends on it may leave the node, except after `beforeCommit`.
 *
 * Each write has a sequence. A sequence that is neither durable nor rolled back belongs to the open transaction.
 */
export class CommitBatch {
  commits = 0;
  rollbacks = 0;
  commitMs = 0;

  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #options: CommitBatchOptions;
  readonly #rolledBack = new RolledBack();
  #last: number;
  #durable: number;
  /** The highest durable sequence that was not rolled back. */
  #kept: number;
  /** The error of the last transaction that ran out of space. */
  #full = new DiskFullError("no space");
  #closed = false;

  #open = false;
  #endScheduled = false;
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
    this.#durable = this.#last;
    this.#kept = this.#last;
    // Opening the database may have left pages in the log. Checkpoint them without waiting for a write.
    if (options.disk.maintenanceDue) this.#scheduleEnd();
  }

  /** Opens a transaction unless one is open. It is committed when the event-loop turn ends. */
  begin(): void {
    if (this.#open) return;
    this.#beginTransaction(false);
    this.#scheduleEnd();
  }

  /** Assigns the next sequence to a write of the key `id`. REQUIRES begin. */
  nextSequence(id: string): number {
    this.#ids.push(id);
    return ++this.#last;
  }

  /** Counts a write. Commits early if the transaction has grown so large that its commit would take too long. */
  wrote(bytes: number): void {
    this.#bytes += bytes;
    const { maxRecords, maxBytes } = this.#options;
    if (this.#ids.length < maxRecords && this.#bytes < maxBytes) return;
    this.#commit();
    // A turn with many commits must not let the log grow unchecked.
    if (this.#disk.maintenanceDue) this.#maintain();
  }

  /** The highest sequence that was not rolled back. Waiting for a rolled-back one would fail until the next write. */
  get last(): number {
    return this.#rolledBack.newest === this.#last ? this.#kept : this.#last;
  }

  isDurable(sequence: number): boolean {
    return sequence <= this.#durable && !(this.rollbacks > 0 && this.#rolledBack.has(sequence));
  }

  /** All waiters for the open transaction share one promise, which is allocated on demand. */
  whenDurable(sequence: number): Promise<void> {
    if (this.rollbacks > 0 && this.#rolledBack.has(sequence)) {
      return Promise.reject(this.#full);
    }
    if (sequence <= this.#durable) return DURABLE;
    assert(this.#open, "a sequence neither durable nor rolled back belongs to the open batch");
    if (this.#waiters === null) {
      this.#waiters = Promise.withResolvers<void>();
      // Each waiter handles the rejection. If none is left, it must not end the process as unhandled.
      this.#waiters.promise.catch(() => undefined);
    }
    return this.#waiters.promise;
  }

  isOpen(sequence: number): boolean {
    return sequence > this.#durable && !(this.rollbacks > 0 && this.#rolledBack.has(sequence));
  }

  /** Resolves just before the commit, so that messages travel during the fsync, or when the transaction ends early. */
  beforeCommit(): Promise<void> {
    this.#ahead ??= Promise.withResolvers<void>();
    return this.#ahead.promise;
  }

  /** See RecordStore.whenAllDurable. */
  whenAllDurable(sequences: readonly number[]): Promise<void> {
    let newest = 0;
    for (const sequence of sequences) {
      if (this.rollbacks > 0 && this.#rolledBack.has(sequence)) return this.whenDurable(sequence);
      newest = Math.max(newest, sequence);
    }
    // None was rolled back, so if any is still in the open transaction, the newest is.
    return this.whenDurable(newest);
  }

  /**
   * Runs `act` in its own fully synced transaction, so that a full disk fails it independently of the open batch. If
   * the disk is full, `act` is retried once in the space reserved for deletes.
   */
  commitAlone(act: () => void): void {
    if (this.#open) this.#commit();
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
    this.#committed();
    return null;
  }

  /**
   * Like commitAlone, for a write of the key `id` that records a delete. Returns the sequence that `act` gets. @throws
   * DiskFullError also if the open transaction fails, because this write may depend on it.
   */
  writeAlone(id: string, act: (sequence: number) => void): number {
    const { rollbacks } = this;
    this.end();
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
    const first = Math.max(this.#durable, this.#rolledBack.newest) + 1;
    if (first <= this.#last) this.#rolledBack.add(first, this.#last);
    logger.error("disk-full", { records: this.#ids.length, reason: error.message });
    onRollback(this.#ids, this.#hasLeft);
    this.#reset()?.reject(error);
    if (this.#disk.maintenanceDue) this.#scheduleEnd();
    return error;
  }

  /** Commits the open transaction without waiting for the end of the event-loop turn. */
  end(): void {
    if (this.#open) this.#commit();
  }

  /** Commits the open transaction. No writes may follow. */
  close(): void {
    this.end();
    this.#closed = true;
  }

  #beginTransaction(full: boolean): void {
    assert(!this.#closed, "a closed store takes no writes");
    try {
      this.#disk.begin(full);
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
    if (this.#open && this.#ahead !== null && !this.#hasLeft) {
      // Peer requests leave in promise jobs, which run before the next turn.
      this.#hasLeft = true;
      this.#ahead.resolve();
      this.#ahead = null;
      this.#clock.endOfTurn(this.#end);
      return;
    }
    this.#endScheduled = false;
    if (this.#open) this.#commit();
    // Checkpoint in a later turn, so that the responses that waited for the commit leave first.
    if (!this.#closed && this.#disk.maintenanceDue) this.#clock.endOfTurn(this.#maintain);
  };

  readonly #maintain = (): void => {
    if (this.#closed) return;
    this.end();
    if (!this.#disk.maintenanceDue) return;
    try {
      this.#disk.maintain();
    } catch (error) {
      this.#options.failStop("cannot checkpoint the log", error);
    }
  };

  #commit(): void {
    const startMs = this.#clock.monotonicMs();
    try {
      this.#disk.commit();
    } catch (error) {
      this.failed(error);
      return;
    }
    this.commitMs += this.#clock.monotonicMs() - startMs;
    this.#committed();
  }

  #committed(): void {
    this.commits++;
    this.#durable = this.#last;
    this.#kept = this.last;
    this.#options.onCommit();
    this.#reset()?.resolve();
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
