import type { Clock, Timer } from "../../env/clock.ts";
import { type Disk, DiskFullError } from "../../env/disk.ts";
import type { DurabilityBarrier, MetaStore, MetaValues } from "../../env/meta-store.ts";
import type { BrokenPages } from "../repair/broken-pages.ts";
import type { CommitBatch } from "./commit-batch.ts";

/** New values by name. Null deletes. */
export type MetaChanges = ReadonlyMap<string, Uint8Array | null>;

/** How often changes that a full disk has rolled back are written again, if no other write does it first. */
const RETRY_MS = 1_000;

/**
 * The disk's meta rows as a MetaStore. A change gets a commit of its own if the log has a place for one. Otherwise it
 * joins the open transaction, and is written again after a rollback, because its caller has already acted on it.
 */
export class MetaRows implements MetaStore {
  readonly #disk: Disk;
  readonly #clock: Clock;
  readonly #batch: CommitBatch;
  readonly #pages: BrokenPages;
  /** Changes that callers have seen succeed, and that are not committed yet. */
  readonly #pending = new Map<string, Uint8Array | null>();
  #retry: Timer | null = null;

  constructor(disk: Disk, clock: Clock, batch: CommitBatch, pages: BrokenPages) {
    this.#disk = disk;
    this.#clock = clock;
    this.#batch = batch;
    this.#pages = pages;
  }

  get(name: string): Uint8Array | undefined {
    if (this.#pending.has(name)) return this.#pending.get(name) ?? undefined;
    return this.#pages.guard(() => this.#disk.getMeta(name));
  }

  names(prefix: string): string[] {
    const stored = this.#pages.guard(() => this.#disk.metaNames(prefix));
    const added = [...this.#pending.keys()].filter((name) => name.startsWith(prefix));
    return [...new Set([...stored, ...added])]
      .filter((name) => this.#pending.get(name) !== null)
      .sort();
  }

  set(name: string, value: Uint8Array): void {
    this.change(new Map([[name, value]]));
  }

  setAll(values: MetaValues): void {
    if (values.size > 0) this.change(values);
  }

  delete(...names: string[]): void {
    this.change(new Map(names.map((name) => [name, null])));
  }

  /** Makes all changes in one commit. @throws DiskFullError */
  change(changes: MetaChanges): void {
    const batch = this.#batch;
    if (batch.mayCommitAlone) {
      batch.commitAlone(() => this.#write(changes));
      return;
    }
    this.writeInBatch(changes);
    for (const [name, value] of changes) this.#pending.set(name, value);
    batch.includeNextCommit();
  }

  /** Adds the changes to the open transaction. A rollback undoes them. @throws DiskFullError */
  writeInBatch(changes: MetaChanges): void {
    this.#batch.begin();
    try {
      this.#write(changes);
    } catch (error) {
      throw this.#batch.failed(error);
    }
  }

  readonly whenDurable: DurabilityBarrier = (timeoutMs) => {
    const durable = this.#batch.whenAloneDurable();
    if (durable === null) return null;
    return new Promise((resolve) => {
      const timer = this.#clock.after(timeoutMs, () => resolve(false));
      void durable.then(() => {
        timer.cancel();
        resolve(true);
      });
    });
  };

  syncNow(): void {
    this.#batch.syncNow();
    if (this.#pending.size === 0) return;
    this.#batch.commitAlone(() => undefined);
    this.#batch.syncNow();
  }

  /** Call first in each transaction, so that no later write is committed without the pending changes. */
  begun(): void {
    if (this.#pending.size > 0) this.#write(this.#pending);
  }

  committed(): void {
    if (this.#pending.size === 0) return;
    this.#pending.clear();
    this.close();
  }

  rolledBack(): void {
    if (this.#pending.size > 0) this.#retry ??= this.#clock.after(0, this.#writeAgain);
  }

  close(): void {
    this.#retry?.cancel();
    this.#retry = null;
  }

  readonly #writeAgain = (): void => {
    if (this.#pending.size === 0) return;
    this.#retry = this.#clock.after(RETRY_MS, this.#writeAgain);
    try {
      if (this.#batch.mayCommitAlone) this.#batch.commitAlone(() => undefined);
    } catch (error) {
      if (!(error instanceof DiskFullError)) throw error;
    }
  };

  #write(changes: MetaChanges): void {
    for (const [name, value] of changes) {
      if (value === null) this.#disk.deleteMeta(name);
      else this.#disk.setMeta(name, value);
    }
  }
}
