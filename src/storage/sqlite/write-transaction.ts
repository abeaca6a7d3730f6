import type { RenewableDatabase } from "../space/renewable-database.ts";
import type { LogPages } from "../tables/log-pages.ts";
import { hasWalResetDefect } from "../tables/schema.ts";
import { rollBack, type Statements } from "../tables/statements.ts";
import { CheckpointSteps, type CheckpointThread } from "./checkpoint-steps.ts";
import type { LogSync } from "./log-sync.ts";

export interface WriteTransactionParts {
  readonly database: RenewableDatabase;
  readonly statements: Pick<Statements, "begin" | "commit" | "rollback">;
  readonly sync: LogSync;
  readonly log: LogPages;
  readonly sqliteVersion: string;
  /** Whether the state of the database allows a checkpoint in the background now. */
  readonly mayUseThread: () => boolean;
}

/** Begins and ends the connection's transaction, with the settings that a checkpoint in the background needs. */
export class WriteTransaction {
  readonly checkpoint: CheckpointSteps;
  isOpen = false;
  readonly #parts: WriteTransactionParts;
  readonly #hasResetDefect: boolean;
  /** SQLite may write pages to the log before the commit, if the transaction changes many. */
  #isSpillOn = true;

  constructor(parts: WriteTransactionParts) {
    this.#parts = parts;
    this.#hasResetDefect = hasWalResetDefect(parts.sqliteVersion);
    this.checkpoint = new CheckpointSteps({
      thread: () => this.#thread(),
      log: () => parts.sync.erasableLog,
      outsideTransaction: (act) => this.#outside(act),
      checkpoint: () => parts.log.checkpoint(),
    });
  }

  /** As Disk.checkpointObstacle. */
  get checkpointObstacle(): string | null {
    const { database, sync, sqliteVersion } = this.#parts;
    if (sync.obstacle !== null) return sync.obstacle;
    if (database.checkpointer === undefined) return "this SQLite driver has no thread for them";
    if (database.checkpointer.obstacle !== null) return database.checkpointer.obstacle;
    return this.#hasResetDefect ? `SQLite ${sqliteVersion} has the WAL-reset defect` : null;
  }

  #thread(): CheckpointThread | null {
    const { checkpointer } = this.#parts.database;
    if (checkpointer?.isReady !== true || this.checkpointObstacle !== null) return null;
    return this.#parts.mayUseThread() ? checkpointer : null;
  }

  /** `mayBeHuge`: it may rebuild an index, which fits in no cache and takes too long to be replayed. */
  begin(mode: "usual" | "full" | "background", mayBeHuge: boolean): void {
    const { database, statements, sync } = this.#parts;
    this.#throwIfThreadDied();
    if (mode === "background") this.#startThread();
    else this.checkpoint.endNow();
    sync.use(mode);
    const isReplayable = this.checkpoint.isUnderWay && !mayBeHuge;
    // A spill could overwrite old frames before the erased header is on the disk.
    if (isReplayable) this.#setSpill(false);
    if (mode === "background" && !mayBeHuge) this.#skipHeaderSyncIfSafe();
    statements.begin.run();
    this.isOpen = true;
    if (isReplayable) database.beginStatementLog();
  }

  /** Its connection may still be open, in a state that nobody knows. */
  #throwIfThreadDied(): void {
    const death = this.#parts.database.checkpointer?.death;
    if (death) throw death;
  }

  #startThread(): void {
    const { checkpointer } = this.#parts.database;
    if (checkpointer?.isReady === false && this.checkpointObstacle === null) checkpointer.start();
  }

  /** REQUIRES: `checkpoint.endNow` was called. If this throws, the caller rolls back or stops. */
  commit(): void {
    this.#throwIfThreadDied();
    this.#parts.database.endStatementLog();
    this.#parts.statements.commit.run();
    this.#ended();
    this.checkpoint.committed();
  }

  rollback(): void {
    this.#parts.database.endStatementLog();
    rollBack(this.#parts.statements.rollback);
    this.#ended();
  }

  /** `synchronous=OFF` must not outlast its transaction: a checkpoint would then make no fsyncs. */
  #ended(): void {
    this.isOpen = false;
    this.#parts.sync.endUnsynced();
    this.#setSpill(true);
  }

  #outside(act: () => void): boolean {
    if (!this.isOpen) {
      act();
      return true;
    }
    return this.#parts.database.replay(() => {
      act();
      this.#skipHeaderSyncIfSafe();
    });
  }

  #skipHeaderSyncIfSafe(): void {
    if (this.checkpoint.maySkipHeaderSync()) this.#parts.sync.beginUnsynced();
  }

  /** The pragma has no effect inside a transaction. */
  #setSpill(isOn: boolean): void {
    if (isOn === this.#isSpillOn) return;
    this.#parts.database.exec(`PRAGMA cache_spill=${isOn ? "ON" : "OFF"}`);
    this.#isSpillOn = isOn;
  }
}
