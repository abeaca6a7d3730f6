import type { SyncedFile } from "../../env/files.ts";
import type { RenewableDatabase } from "../space/renewable-database.ts";
import type { ErasableLog } from "./checkpoint-steps.ts";
import { syncError } from "./log-file.ts";
import type { SqliteDiskOptions } from "./sqlite-disk-options.ts";

/**
 * Decides who fsyncs the write-ahead log after a commit: SQLite, or the node through a descriptor of its own. SQLite
 * always syncs its checkpoints, and each reset of the log whose header was not erased (checkpoint-steps.ts). So the
 * database stays consistent either way.
 */
export class LogSync {
  readonly #database: RenewableDatabase;
  readonly #options: SqliteDiskOptions;
  readonly #isPower: boolean;
  readonly canSyncInBackground: boolean;
  /** Why this rules out checkpoints in the background, or null. */
  readonly obstacle: string | null;
  /** While this is null, SQLite syncs all commits that need it. */
  #file: SyncedFile | null;
  /** The connection whose log `#file` is. Each one creates its own. */
  #connection: number;
  #isClosed = false;
  /** The connection has `synchronous=FULL`. */
  #isSyncing: boolean;
  /** The connection has `synchronous=OFF`. */
  #isUnsynced = false;
  /** The open transaction is synced although commits normally are not. */
  #isExceptional = false;
  /** The numbers of the newest commit, and of the newest one that `onCommit` was told. */
  #newest = 0;
  #reported = 0;

  constructor(database: RenewableDatabase, options: SqliteDiskOptions) {
    this.#database = database;
    this.#options = options;
    this.#isPower = options.durability === "power";
    this.#isSyncing = this.#isPower;
    this.#connection = database.number;
    this.#file = this.#isPower ? (options.openLog?.() ?? null) : null;
    this.canSyncInBackground = this.#file !== null;
    if (!this.#isPower) this.obstacle = "durability is set to process";
    else if (this.erasableLog === null)
      this.obstacle = "only SQLite can sync the log on this runtime";
    else this.obstacle = null;
  }

  /** The log of the current connection, if it is open and can be written to. */
  get erasableLog(): ErasableLog | null {
    const file = this.#connection === this.#database.number ? this.#file : null;
    return file !== null && isErasable(file) ? file : null;
  }

  /** Sets how the following commits are synced. REQUIRES no open transaction. */
  use(mode: "usual" | "full" | "background"): void {
    this.#followConnection();
    if (mode === "background" && this.#file === null) this.#reopen();
    const isSyncing = mode === "usual" ? this.#isPower : mode === "full" || this.#file === null;
    this.#isExceptional = isSyncing && !this.#isPower;
    if (isSyncing === this.#isSyncing) return;
    this.#database.exec(`PRAGMA synchronous=${isSyncing ? "FULL" : "NORMAL"}`);
    this.#isSyncing = isSyncing;
  }

  /** The next commit makes no fsync, even if it resets the log. REQUIRES `use("background")`, and `erasableLog`. */
  beginUnsynced(): void {
    this.#database.exec("PRAGMA synchronous=OFF");
    this.#isUnsynced = true;
  }

  /** REQUIRES no open transaction. */
  endUnsynced(): void {
    if (this.#isUnsynced) this.#database.exec("PRAGMA synchronous=NORMAL");
    this.#isUnsynced = false;
  }

  committed(commit: number): void {
    this.#newest = commit;
    if (this.#isSyncing || !this.#isPower) this.#report(commit, this.#isExceptional);
  }

  sync(done: (error: unknown) => void): void {
    const commit = this.#newest;
    const synced = (error: unknown): void => {
      if (error === null && !this.#isClosed && commit > this.#reported) this.#report(commit);
      done(error === null ? null : syncError(error));
    };
    if (this.#file === null) void Promise.resolve(null).then(synced);
    else this.#file.sync(synced);
  }

  syncNow(): void {
    try {
      this.#file?.syncNow();
    } catch (error) {
      throw syncError(error);
    }
    this.#report(this.#newest);
  }

  close(): void {
    this.#isClosed = true;
    this.#closeFile();
  }

  /** A connection that was replaced has checkpointed its commits and deleted its log, so syncing that does nothing. */
  #followConnection(): void {
    if (this.#connection === this.#database.number) return;
    this.#connection = this.#database.number;
    this.#isSyncing = this.#isPower;
    this.#closeFile();
  }

  #reopen(): void {
    // SQLite creates the log when a connection first reads.
    this.#database.prepare("PRAGMA user_version").get();
    try {
      this.#file = this.#options.openLog?.() ?? null;
    } catch {
      // For example too many open files. SQLite syncs this commit, and the next one tries again.
    }
  }

  #closeFile(): void {
    this.#file?.close();
    this.#file = null;
  }

  #report(commit: number, isFull = false): void {
    this.#reported = commit;
    this.#options.onCommit?.(commit, isFull);
  }
}

function isErasable(file: SyncedFile): file is SyncedFile & ErasableLog {
  return file.readStart !== undefined && file.writeStart !== undefined;
}
