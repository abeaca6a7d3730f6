/**
 * A simulated disk's checkpoints in the background. The real `CheckpointSteps` runs over a worker and a log header that
 * take time, hang and fail. A simulated disk has no pages that a wrong order of steps could mix up, so such an order is
 * reported at once. checkpoints/ shows its consequences on real files.
 */
import type { BackgroundCheckpoint } from "../../src/env/disk.ts";
import type { SyncedFile } from "../../src/env/files.ts";
import { SqliteError } from "../../src/env/sqlite.ts";
import {
  CheckpointSteps,
  type CheckpointThread,
  type ErasableLog,
} from "../../src/storage/sqlite/checkpoint-steps.ts";
import type { SyncTime } from "./sim-log.ts";

/** In the order in which they are passed. The last one lasts until the first commit into the erased log is durable. */
export const CHECKPOINT_STAGES = ["draining", "copying", "erasing", "reusing"] as const;
export type CheckpointStage = (typeof CHECKPOINT_STAGES)[number];

export const CHECKPOINT_FAULTS = [
  "dead worker",
  "failed fsync of database",
  "failed fsync of header",
] as const;
type CheckpointFault = (typeof CHECKPOINT_FAULTS)[number];

export interface CheckpointedDisk {
  /** The database cannot grow. */
  readonly full: boolean;
  readonly isTight: boolean;
  readonly hasOpenTransaction: boolean;
  /** How many commits wait for their fsync. */
  readonly syncing: number;
  /** The commits so far no longer make a checkpoint due. */
  checkpointed(): void;
}

export class SimCheckpoint {
  /** Without a worker, the process checkpoints on its event loop. */
  hasWorker = false;
  /** Strikes when a checkpoint next reaches the step that it concerns. */
  fault: CheckpointFault | null = null;
  /** A step of the running process has failed. */
  hasFailed = false;
  onStage: (stage: CheckpointStage) => void = () => undefined;
  /** Told of what worlds should sometimes reach (coverage.ts). */
  onEvent: (event: string) => void = () => undefined;
  /** Told of an action that could lose acknowledged commits on a real disk. */
  onViolation: (text: string) => void = (text) => {
    throw new Error(text);
  };

  readonly #disk: CheckpointedDisk;
  /** Of the running process. */
  #steps: CheckpointSteps | null = null;
  #stage: CheckpointStage | null = null;
  /** The whole log is in the database, and that is synced. */
  #isCopied = false;
  /** `erasing`: the cache has zeros, and the disk may not. */
  #header: "valid" | "erasing" | "erased" = "valid";
  /** What was decided when the newest transaction began, or was replayed. */
  #transaction = { resetsLog: false, skipsHeaderSync: false };

  constructor(disk: CheckpointedDisk) {
    this.#disk = disk;
  }

  get stage(): CheckpointStage | null {
    return this.#isUnderWay || this.#stage === "reusing" ? this.#stage : null;
  }

  get #isUnderWay(): boolean {
    return this.#steps?.isUnderWay === true;
  }

  /** `log` syncs the commits too. */
  open(time: SyncTime, log: SyncedFile): BackgroundCheckpoint {
    const thread = this.#thread(time);
    const erasable = this.#erasable(log);
    const steps = new CheckpointSteps({
      thread: () => (this.hasWorker && !this.#disk.isTight ? thread : null),
      log: () => erasable,
      outsideTransaction: (act) => {
        act();
        if (!this.#disk.hasOpenTransaction) return true;
        this.onEvent("transaction replayed");
        this.began();
        return true;
      },
      checkpoint: () => {
        this.#disk.checkpointed();
        if (this.#isCopied || this.#disk.full) return this.#isCopied;
        time.block(false);
        this.#isCopied = true;
        return true;
      },
    });
    this.#steps = steps;
    return {
      get isPossible() {
        return steps.isPossible;
      },
      get isUnderWay() {
        return steps.isUnderWay;
      },
      begin: () => {
        if (this.#disk.hasOpenTransaction)
          this.onViolation("a checkpoint begins beside a transaction that cannot be replayed");
        steps.begin();
        this.#enter("draining");
      },
      step: (done) => {
        if (this.#disk.syncing > 0) this.onViolation("a step runs while commits are unsynced");
        steps.step(done);
      },
      endNow: () => steps.endNow(),
    };
  }

  /** Reports `action` if a checkpoint is under way. */
  forbid(action: string): void {
    if (this.#isUnderWay) this.onViolation(`${action} while a checkpoint is ${this.#stage}`);
  }

  /** As in SQLite, only a transaction that begins after a complete checkpoint starts the log again. */
  began(): void {
    const skipsHeaderSync = this.#steps?.maySkipHeaderSync() === true;
    this.#transaction = { resetsLog: this.#isCopied, skipsHeaderSync };
  }

  /** @throws SqliteError if the commit was appended behind an erased header. */
  committed(): void {
    const { resetsLog, skipsHeaderSync } = this.#transaction;
    if (resetsLog && skipsHeaderSync && this.#header !== "erased")
      this.onViolation("a commit overwrites old frames while the disk may have their header");
    if (resetsLog) this.#header = "valid";
    this.#isCopied = false;
    this.#steps?.committed();
  }

  commitsSynced(): void {
    if (this.#stage !== "reusing") return;
    this.#stage = null;
    this.onEvent("log reused after a checkpoint");
  }

  checkpointedInline(): void {
    this.#isCopied = true;
    this.#steps?.checkpointedInline();
  }

  /** The next start writes the log again, and commits to it. */
  processEnded(): void {
    this.#steps?.abandon();
    this.#steps = null;
    this.#stage = null;
    this.#isCopied = false;
    this.#header = "valid";
    this.hasFailed = false;
  }

  #thread(time: SyncTime): CheckpointThread {
    let result: SqliteError | null | undefined = null;
    const finish = (): SqliteError | null => {
      if (result === undefined) result = this.#copy();
      return result;
    };
    return {
      run: (done) => {
        const steps = this.#steps;
        result = undefined;
        this.#enter("copying");
        const end = (): void => {
          if (steps === this.#steps) done(finish());
        };
        // The worker syncs the log, and then the database.
        time.after(() => time.after(end));
      },
      wait: () => {
        if (result === undefined) time.block(true);
        return finish();
      },
    };
  }

  #copy(): SqliteError | null {
    if (this.#strikes("dead worker") || this.#strikes("failed fsync of database"))
      return new SqliteError("io", "simulated: the worker has failed");
    if (this.#disk.full) {
      this.onEvent("checkpoint on a full disk");
      return new SqliteError("full", "the simulated disk is full");
    }
    this.#isCopied = true;
    return null;
  }

  #erasable(log: SyncedFile): ErasableLog {
    return {
      readStart: (length) => new Uint8Array(length).fill(this.#header === "valid" ? 1 : 0),
      writeStart: () => {
        if (!this.#isCopied)
          this.onViolation("the log's header is erased before the database is synced");
        this.#header = "erasing";
        this.#enter("erasing");
      },
      sync: (done) => log.sync((error) => done(error ?? this.#headerSynced())),
      syncNow: () => {
        log.syncNow();
        const error = this.#headerSynced();
        if (error !== null) throw error;
      },
    };
  }

  /** Returns the fsync's error, or null. */
  #headerSynced(): Error | null {
    if (this.#header !== "erasing") return null;
    if (this.hasFailed || this.#strikes("failed fsync of header"))
      return new Error("simulated: EIO");
    this.#header = "erased";
    this.#enter("reusing");
    return null;
  }

  #strikes(fault: CheckpointFault): boolean {
    if (this.fault !== fault) return false;
    this.fault = null;
    this.hasFailed = true;
    this.onEvent(`checkpoint: ${fault}`);
    return true;
  }

  #enter(stage: CheckpointStage): void {
    this.#stage = stage;
    this.onStage(stage);
  }
}
