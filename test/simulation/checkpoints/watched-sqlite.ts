/**
 * Real SQLite over a `Device`. The worker is a second connection on this thread, and runs when the device proceeds.
 *
 * SQLite's own fsyncs follow from `PRAGMA synchronous` (https://www.sqlite.org/wal.html). Unless that is OFF, it syncs a
 * new header of the log before it writes frames, and a checkpoint syncs the log first and the database last. With FULL
 * it also syncs each commit.
 */
import {
  type Checkpointer,
  type SqliteDatabase,
  type SqliteDriver,
  SqliteError,
  type SqlRow,
} from "../../../src/env/sqlite.ts";
import { BLOCK_BYTES } from "./cached-file.ts";
import { type Device, LOG_HEADER_BYTES } from "./device.ts";

const CHECKPOINT = "PRAGMA wal_checkpoint(PASSIVE)";
const FRAME_BYTES = 24 + BLOCK_BYTES;
/** So few that a transaction of some large rows spills into the log before its commit. */
const CACHE_PAGES = 20;

/** Only the connection that asks for a checkpointer is watched. */
export function watchedDriver(driver: SqliteDriver, device: Device): SqliteDriver {
  return {
    name: driver.name,
    open: (path, options) =>
      options?.withCheckpointer === true
        ? new WatchedConnection(() => driver.open(path), device)
        : driver.open(path, options),
  };
}

/** The same statements without real fsyncs. */
export function withoutFsyncs(sql: string): string {
  return sql.replace(/synchronous=\w+/, "synchronous=OFF");
}

class WatchedConnection implements SqliteDatabase {
  readonly checkpointer: Checkpointer;
  readonly #device: Device;
  readonly #first: SqliteDatabase;
  #second: SqliteDatabase | null = null;
  #synchronous = "FULL";
  /** The log's header and length at the last checkpoint. Another one has nothing to do while they stay. */
  #copiedLog = "";
  /** Runs the worker's latest checkpoint unless it has run, and returns its result. */
  #finishRun: () => SqliteError | null = () => null;

  constructor(open: () => SqliteDatabase, device: Device) {
    this.#device = device;
    this.#first = open();
    this.checkpointer = {
      obstacle: null,
      isReady: true,
      start: () => undefined,
      run: (done) => {
        this.#second ??= open();
        this.#run(this.#second, done);
      },
      wait: () => {
        if (device.worker === "copying") device.blockingFsyncs++;
        return this.#reported(this.#finishRun());
      },
    };
  }

  exec(sql: string): void {
    const changed = withoutFsyncs(sql).replace(/cache_size=-?\d+/, `cache_size=${CACHE_PAGES}`);
    // Whatever the mode, it first copies as PASSIVE does.
    if (sql.includes("wal_checkpoint")) this.prepare(CHECKPOINT).all();
    this.#first.exec(changed);
    this.#synchronous = /synchronous=(\w+)/.exec(sql)?.[1] ?? this.#synchronous;
    this.#observeLog(sql);
  }

  prepare(sql: string): ReturnType<SqliteDatabase["prepare"]> {
    const statement = this.#first.prepare(sql);
    if (/^\s*SELECT/.test(sql)) return statement;
    const observed = <Result>(result: Result): Result => {
      this.#observeLog(sql);
      return result;
    };
    return {
      run: (...values) => observed(statement.run(...values)),
      get: (...values) => observed(statement.get(...values)),
      all: (...values) =>
        sql.includes("wal_checkpoint")
          ? this.#checkpointInline(() => statement.all())
          : observed(statement.all(...values)),
    };
  }

  backupTo(path: string): Promise<void> {
    return this.#first.backupTo(path);
  }

  /** The last connection checkpoints, and removes the log. Nothing syncs that removal. */
  close(): void {
    const { database, log } = this.#device;
    const isSynced = this.#synchronous !== "OFF";
    this.#second?.close();
    this.#first.close();
    if (isSynced) log.synced();
    if (database.observe()) this.#device.onWrite("the closing checkpoint");
    if (isSynced) database.synced();
    log.observe();
  }

  abandon(): boolean {
    this.#second?.close();
    return this.#first.abandon();
  }

  #observeLog(sql: string): void {
    const device = this.#device;
    const { log } = device;
    const content = log.read();
    const header = content.subarray(0, LOG_HEADER_BYTES);
    const isNew = header.length > 0 && !header.equals(log.cached.subarray(0, LOG_HEADER_BYTES));
    if (isNew && this.#synchronous !== "OFF") {
      log.observe(Buffer.concat([header, log.cached.subarray(LOG_HEADER_BYTES)]));
      device.onWrite("a new header");
      device.syncLogNow();
    }
    if (!log.observe(content)) return;
    const isCommit = /\bCOMMIT\b/.test(sql);
    device.onWrite(isCommit ? "a commit" : "a spill");
    if (isCommit && this.#synchronous === "FULL") device.syncLogNow();
  }

  #checkpointInline(checkpoint: () => SqlRow[]): SqlRow[] {
    const device = this.#device;
    if (device.isFull) throw new SqliteError("full", "simulated: database or disk is full");
    const isSynced = this.#synchronous !== "OFF";
    const rows = checkpoint();
    if (this.#observeCopy(rows, isSynced) && isSynced) {
      device.blockingFsyncs += 2;
      device.database.synced();
    }
    return rows;
  }

  /** Follows a checkpoint up to the database's fsync. False if it had nothing to copy. */
  #observeCopy([result]: readonly SqlRow[], isSynced: boolean): boolean {
    const { database, log } = this.#device;
    const frames = Number(result?.["checkpointed"]);
    // An erased header does not make the frames new.
    const salts = log.cached.toString("hex", LOG_HEADER_BYTES + 8, LOG_HEADER_BYTES + 16);
    const copiedLog = `${salts} ${frames}`;
    if (frames <= 0 || copiedLog === this.#copiedLog) return false;
    this.#copiedLog = copiedLog;
    if (isSynced) log.synced();
    const pages = Array.from({ length: frames }, (_, frame) =>
      log.cached.readUInt32BE(LOG_HEADER_BYTES + frame * FRAME_BYTES),
    );
    database.observe(database.read(), (block) => pages.includes(block + 1));
    this.#device.onWrite("the copy into the database");
    return true;
  }

  #run(second: SqliteDatabase, done: (error: SqliteError | null) => void): void {
    const device = this.#device;
    let result: SqliteError | null | undefined;
    const finish = (): SqliteError | null => {
      if (result !== undefined) return result;
      result = this.#checkpointInWorker(second);
      device.worker = "copied";
      return result;
    };
    this.#finishRun = finish;
    device.worker = "copying";
    device.later(finish);
    device.later(() => {
      device.worker = "idle";
      done(this.#reported(finish()));
    });
  }

  #checkpointInWorker(second: SqliteDatabase): SqliteError | null {
    const device = this.#device;
    const died = new SqliteError("io", "simulated: the worker has died");
    if (device.strikes("idle worker")) return died;
    if (device.isFull) return new SqliteError("full", "simulated: database or disk is full");
    second.exec("PRAGMA synchronous=OFF");
    const rows = second.prepare(CHECKPOINT).all();
    if (!this.#observeCopy(rows, true)) return null;
    if (device.strikes("busy worker")) return died;
    if (device.strikes("database")) {
      device.database.dropped();
      return new SqliteError("io", "simulated: EIO");
    }
    device.database.synced();
    return null;
  }

  #reported(error: SqliteError | null): SqliteError | null {
    if (error?.kind === "io") this.#device.hasFailed = true;
    return error;
  }
}
