import { closeSync, openSync } from "node:fs";
import { resolve } from "node:path";
import {
  type Checkpointer,
  IN_MEMORY,
  type SqliteDatabase,
  type SqliteDriver,
  SqliteError,
  type SqliteStatement,
  type SqlRow,
  type SqlValue,
} from "../../src/env/sqlite.ts";
import { beginBlockingCall, endBlockingCall } from "../system/blocking-calls.ts";
import { hasSpaceBeside, lacksInodesFor } from "../system/free-space.ts";
import type { ThreadLibrary } from "./checkpoint-protocol.ts";
import { CheckpointThread, obstructed } from "./checkpoint-thread.ts";
import { closeUnwritten, type FileId, fileIdOf, isLogEmpty } from "./close-unwritten.ts";
import type { LibraryDatabase, LibraryStatement } from "./library.ts";
import { findSharingObstacle, type OpenUri, sharedUri } from "./shared-file.ts";
import { toSqliteError } from "./sqlite-errors.ts";

export interface DriverOptions {
  /**
   * The process is Gyre's own, and may have checkpoint threads. They need an exit that knows of them, and
   * better-sqlite3 in a mode that would change the meaning of an application's file names.
   */
  readonly ownsProcess?: boolean;
}

/** What a checkpoint thread needs of a library. */
interface Sharing {
  readonly openUri: OpenUri;
  readonly library: ThreadLibrary;
}

/** Keeps open databases reachable: the libraries close a garbage-collected one, which would release its file lock. */
const openConnections = new Set<SqliteConnection>();
/** Abandoned connections that could not be closed without a checkpoint. */
const stuckConnections = new Set<SqliteDatabase>();

/**
 * Opens a database at once, and so throws the library's own error if that does not work. `sharing` is absent in a
 * process that is not Gyre's own.
 */
export function createDriver(
  library: string,
  open: (path: string, readOnly: boolean) => LibraryDatabase,
  sharing?: Sharing,
): SqliteDriver {
  const probe = open(IN_MEMORY, false);
  const { version } = probe.prepare("SELECT sqlite_version() AS version").get() as SqlRow;
  probe.close();
  const obstacle = sharing && findSharingObstacle(sharing.openUri);
  const threads = obstacle ?? sharing ?? "it is embedded in another program";
  return {
    name: `${library}, SQLite ${version}`,
    open: (path, { readOnly, withCheckpointer = false } = { readOnly: false }) => {
      for (const stuck of stuckConnections) stuck.abandon();
      const canWrite = !readOnly && path !== IN_MEMORY;
      if (canWrite) makeOwnersFile(path);
      const asked = canWrite && withCheckpointer ? threads : undefined;
      return new SqliteConnection(path, canWrite, () => open(path, readOnly), asked);
    },
  };
}

/** What a connection shares with its statements. */
interface Shared {
  readonly tidyRow: LibraryDatabase["tidyRow"] | null;
  isAbandoned: boolean;
  translate(error: unknown): SqliteError;
}

class SqliteConnection implements SqliteDatabase {
  readonly checkpointer: Checkpointer | undefined;
  readonly #thread: CheckpointThread | undefined;
  readonly #path: string;
  readonly #database: LibraryDatabase;
  /** Undefined if the connection cannot write to a file. */
  readonly #file: FileId | undefined;
  readonly #shared: Shared;

  /** `threads` is given if a checkpointer was asked for: what that needs, or why there can be none. */
  constructor(
    path: string,
    canWrite: boolean,
    open: () => LibraryDatabase,
    threads?: Sharing | string,
  ) {
    const translate = (error: unknown): SqliteError =>
      toSqliteError(
        error,
        () => hasSpaceBeside(path),
        () => lacksInodesFor(path),
      );
    this.#path = path;
    try {
      this.#file = canWrite ? fileIdOf(path) : undefined;
      SqliteConnection.#refuseIfShared(path);
      if (typeof threads === "object" && this.#file !== undefined) {
        const parts = { ...threads, path: resolve(path), file: this.#file, translate };
        this.#database = threads.openUri(sharedUri(parts.path));
        this.#thread = new CheckpointThread(parts);
      } else this.#database = open();
    } catch (error) {
      throw translate(error);
    }
    this.#shared = { tidyRow: this.#database.tidyRow ?? null, isAbandoned: false, translate };
    this.checkpointer = typeof threads === "string" ? obstructed(threads) : this.#thread;
    openConnections.add(this);
  }

  /** A shared file admits any connection of this process, where an exclusive lock would refuse it. */
  static #refuseIfShared(path: string): void {
    const shared = [...openConnections].filter((each) => each.#thread !== undefined);
    const found = shared.length === 0 || path === IN_MEMORY ? undefined : fileIdOf(path);
    if (found === undefined) return;
    if (shared.some((each) => each.#file?.ino === found.ino && each.#file.dev === found.dev))
      throw new SqliteError("busy", "database is locked");
  }

  #translated<Result>(act: () => Result): Result {
    beginBlockingCall();
    try {
      return act();
    } catch (error) {
      throw this.#shared.translate(error);
    } finally {
      endBlockingCall();
    }
  }

  exec(sql: string): void {
    if (this.#shared.isAbandoned) throw abandonedError();
    this.#translated(() => this.#database.exec(sql));
  }

  prepare(sql: string): SqliteStatement {
    if (this.#shared.isAbandoned) throw abandonedError();
    const statement = this.#translated(() => this.#database.prepare(sql));
    return new Statement(statement, this.#shared);
  }

  async backupTo(path: string, beforeSlice?: () => void): Promise<void> {
    if (this.#shared.isAbandoned) throw abandonedError();
    makeOwnersFile(path);
    const { backup } = this.#database;
    if (backup === undefined) return this.prepare("VACUUM INTO ?").run(path);
    try {
      await backup(path, beforeSlice);
    } catch (error) {
      throw this.#shared.translate(error);
    }
  }

  close(): void {
    if (this.#shared.isAbandoned) return;
    if (this.#thread?.end() === false)
      throw new SqliteError("io", "the checkpoint thread has not closed its connection");
    this.#close();
  }

  abandon(): boolean {
    if (!openConnections.has(this)) return true;
    this.#shared.isAbandoned = true;
    stuckConnections.delete(this);
    if (this.#thread?.end() === false) stuckConnections.add(this);
    else if (this.#file === undefined || this.#detach()) this.#close();
    else if (!closeUnwritten(this.#path, this.#file, () => this.#close()))
      stuckConnections.add(this);
    return !openConnections.has(this);
  }

  #detach(): boolean {
    const { detach } = this.#database;
    return detach !== undefined && !isLogEmpty(this.#path) && detach();
  }

  #close(): void {
    if (!openConnections.has(this)) return;
    this.#translated(() => this.#database.close());
    openConnections.delete(this);
  }
}

function abandonedError(): SqliteError {
  return new SqliteError("other", "the connection was abandoned");
}

/** Repeats try/catch to avoid allocating a closure per call: a put runs three statements. */
class Statement implements SqliteStatement {
  readonly #statement: LibraryStatement;
  readonly #shared: Shared;

  constructor(statement: LibraryStatement, shared: Shared) {
    this.#statement = statement;
    this.#shared = shared;
  }

  run(...values: SqlValue[]): void {
    if (this.#shared.isAbandoned) throw abandonedError();
    beginBlockingCall();
    try {
      this.#statement.run(...values);
    } catch (error) {
      throw this.#shared.translate(error);
    } finally {
      endBlockingCall();
    }
  }

  get(...values: SqlValue[]): SqlRow | undefined {
    if (this.#shared.isAbandoned) throw abandonedError();
    beginBlockingCall();
    try {
      const row = this.#statement.get(...values) as Record<string, SqlValue> | null | undefined;
      if (row === null || row === undefined) return undefined;
      this.#shared.tidyRow?.(row);
      return row;
    } catch (error) {
      throw this.#shared.translate(error);
    } finally {
      endBlockingCall();
    }
  }

  all(...values: SqlValue[]): SqlRow[] {
    if (this.#shared.isAbandoned) throw abandonedError();
    beginBlockingCall();
    try {
      const rows = this.#statement.all(...values) as Record<string, SqlValue>[];
      if (this.#shared.tidyRow !== null) for (const row of rows) this.#shared.tidyRow?.(row);
      return rows;
    } catch (error) {
      throw this.#shared.translate(error);
    } finally {
      endBlockingCall();
    }
  }
}

/**
 * Creates an empty owner-only file unless it exists. SQLite, which would create it world-readable, treats it as a new
 * database and gives the log the same mode. An existing file is never opened, because closing it would drop this
 * process's locks on it (https://www.sqlite.org/howtocorrupt.html section 2.2).
 */
function makeOwnersFile(path: string): void {
  try {
    closeSync(openSync(path, "wx", 0o600));
  } catch {
    // The file exists, or cannot be created; SQLite then reports why.
  }
}
