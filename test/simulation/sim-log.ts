/**
 * The fsyncs of a simulated disk's log, with the failures of Linux. A failed write is reported once to each open
 * descriptor. Its pages stay readable, but no later fsync writes them.
 */
import type { SyncedFile } from "../../src/env/files.ts";

/** The time that a process's fsyncs take. */
export interface SyncTime {
  /** Calls `done` when an fsync that begins now has ended. */
  after(done: () => void): void;
  /** An fsync blocks the process. `isBehind`: it first waits for one that is under way in the background. */
  block(isBehind: boolean): void;
}

interface Descriptor {
  owesError: boolean;
}

interface BackgroundFsync {
  readonly descriptor: Descriptor;
  error: Error | null;
}

/** `Image` is a state of the disk. */
export class SimLog<Image> {
  /** The next fsync that has something to write fails. */
  failsNext = false;
  /** An fsync of the running process has failed. */
  hasFailed = false;
  /** The state before each commit that waits for its fsync, oldest first. */
  readonly syncing: Image[] = [];
  /** The state that is really on the disk, while the cache shows commits whose fsync has failed. */
  #beforeHole: Image | null = null;
  readonly #descriptors = new Set<Descriptor>();
  readonly #underWay = new Set<BackgroundFsync>();
  readonly #onSynced: (commits: number) => void;

  constructor(onSynced: (commits: number) => void) {
    this.#onSynced = onSynced;
  }

  get isBusy(): boolean {
    return this.#underWay.size > 0;
  }

  open(time: SyncTime): SyncedFile {
    const descriptor = { owesError: false };
    this.#descriptors.add(descriptor);
    return {
      sync: (done) => {
        const newest = this.syncing.at(-1);
        const fsync: BackgroundFsync = { descriptor, error: null };
        this.#underWay.add(fsync);
        time.after(() => {
          if (!this.#underWay.delete(fsync)) return;
          this.#write(newest === undefined ? 0 : this.syncing.indexOf(newest) + 1);
          done(fsync.error ?? takeError(descriptor));
        });
      },
      syncNow: () => {
        time.block(this.isBusy);
        this.#write(this.syncing.length);
        // The threads have waited for the same pages, and wake up first.
        for (const fsync of this.#underWay) fsync.error ??= takeError(fsync.descriptor);
        const error = takeError(descriptor);
        if (error !== null) throw error;
      },
      close: () => void this.#descriptors.delete(descriptor),
    };
  }

  /** The oldest commits are durable, as far as anyone can tell. */
  synced(commits: number): void {
    if (commits === 0) return;
    this.syncing.splice(0, commits);
    this.#onSynced(commits);
  }

  /** The process ends, and the newest `lost` commits are undone. Returns the state to go back to, if any. */
  crash(lost: number): Image | undefined {
    const [image] = this.syncing.splice(this.syncing.length - lost);
    // A hole that the last start has left is found out now.
    const real = this.#beforeHole;
    this.#beforeHole = this.hasFailed && real === null ? (this.syncing[0] ?? null) : null;
    this.synced(this.syncing.length);
    this.hasFailed = false;
    this.#descriptors.clear();
    this.#underWay.clear();
    return real ?? image;
  }

  /** The log's pages are written again, or it is replaced. */
  rewrite(): void {
    this.#beforeHole = null;
  }

  #write(commits: number): void {
    if (this.failsNext && commits > 0) {
      this.failsNext = false;
      this.hasFailed = true;
      for (const descriptor of this.#descriptors) descriptor.owesError = true;
    }
    if (!this.hasFailed) this.synced(commits);
  }
}

function takeError(descriptor: Descriptor): Error | null {
  if (!descriptor.owesError) return null;
  descriptor.owesError = false;
  return new Error("simulated: EIO");
}
