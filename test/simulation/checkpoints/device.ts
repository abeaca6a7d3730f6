/**
 * The disk under a database and its log, and the threads that wait for it. Nothing is really synced: this follows which
 * fsyncs SQLite and the store would make, and so knows what a power cut could leave after each write.
 */
import { CachedFile } from "./cached-file.ts";

export const LOG_HEADER_BYTES = 32;

/** `database` is an fsync that the worker makes. The worker dies before or after it has written the pages. */
export type DeviceFault = "log" | "database" | "idle worker" | "busy worker";

export class Device {
  readonly database: CachedFile;
  readonly log: CachedFile;
  /** Strikes once, at the next opportunity. */
  fault: DeviceFault | null = null;
  /** The database cannot grow. */
  isFull = false;
  /** The process was told of a fault. */
  hasFailed = false;
  /** Fsyncs that the event loop has waited for. */
  blockingFsyncs = 0;
  /** `copied`: the worker has finished, and the event loop has not heard of it yet. */
  worker: "idle" | "copying" | "copied" = "idle";
  /** Called after each write, before its fsync. */
  onWrite: (what: string) => void = () => undefined;
  /** What other threads do next, oldest first. */
  #pending: (() => void)[] = [];

  constructor(databasePath: string) {
    this.database = new CachedFile(databasePath);
    this.log = new CachedFile(`${databasePath}-wal`);
  }

  get isHeaderErased(): boolean {
    return this.log.cached[0] === 0;
  }

  /** Whether this fault is due. It then is no longer. */
  strikes(fault: DeviceFault): boolean {
    if (this.fault !== fault) return false;
    this.fault = null;
    return true;
  }

  later(act: () => void): void {
    this.#pending.push(act);
  }

  /** Lets another thread take one step. */
  proceed(): void {
    this.#pending.shift()?.();
  }

  /** The page cache outlives the process, and its threads do not. */
  processEnded(): void {
    this.#pending = [];
    this.worker = "idle";
    this.hasFailed = false;
  }

  /** Ends an fsync of the log, and returns its error or null. */
  syncLog(covered = this.log.unsynced): Error | null {
    if (!this.strikes("log")) {
      this.log.synced(covered);
      return null;
    }
    this.log.dropped(covered);
    this.hasFailed = true;
    return new Error("simulated: EIO");
  }

  /** @throws Error if the fsync fails. */
  syncLogNow(): void {
    this.blockingFsyncs++;
    const error = this.syncLog();
    if (error !== null) throw error;
  }
}
