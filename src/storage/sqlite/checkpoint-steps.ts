/**
 * The steps of a checkpoint whose fsyncs do not block (docs/internals/commits.md#checkpoints-have-a-second-connection).
 * Nothing is committed from `begin` to the end of the last step, but a transaction may collect writes.
 *
 * 1. A second connection copies the log into the database, and syncs that.
 * 2. The log's header is erased and synced. The next commit then starts the log again, without an fsync of its own.
 *
 * SQLite starts the log again only for a transaction that began after a complete checkpoint. Under load one is always
 * open, and the log would grow without end. So between the steps the open transaction is rolled back and replayed.
 *
 * Step 2 replaces an fsync that SQLite would make inside that commit. New frames overwrite old ones, and may reach the
 * disk before the new header. Under the old header, recovery would then apply the first few old frames to a database
 * that has the later ones too, and so corrupt it. Under an erased header it applies none.
 *
 * For the same reason, a commit that is appended behind an erased header is lost. So the header is erased in the same
 * turn in which the log is found to be copied, and it is read back after the next commit.
 */
import type { BackgroundCheckpoint } from "../../env/disk.ts";
import type { SyncedFile } from "../../env/files.ts";
import { type Checkpointer, SqliteError } from "../../env/sqlite.ts";
import { syncError } from "./log-file.ts";

const HEADER_BYTES = 32;
/** After so many checkpoints in a row that left the log as long as it was, the next one blocks. */
const CUT_SHORT_MAX = 3;

export type CheckpointThread = Pick<Checkpointer, "run" | "wait">;
export type ErasableLog = Required<Omit<SyncedFile, "close">>;

export interface CheckpointParts {
  /** Null while checkpoints have to block. */
  thread(): CheckpointThread | null;
  /** The log of the current connection, or null if it cannot be erased. */
  log(): ErasableLog | null;
  /**
   * Rolls the open transaction back, if there is one, calls `act`, and replays the transaction. Returns false, doing
   * nothing, if it cannot be replayed. @throws if the replay fails or differs.
   */
  outsideTransaction(act: () => void): boolean;
  /** Checkpoints on the first connection. True if the whole log is then in the database, and that is synced. */
  checkpoint(): boolean;
}

/** One checkpoint. A step that ends late finds that its round is over. */
interface Round {
  readonly thread: CheckpointThread;
  readonly log: ErasableLog;
  stage: "waiting" | "copying" | "erased";
}

export class CheckpointSteps implements BackgroundCheckpoint {
  /** How many checkpoints have run to their end. */
  completed = 0;
  readonly #parts: CheckpointParts;
  #round: Round | null = null;
  /** `erased`: durably so, or no commit is made until it is. `unknown`: it may be, on the disk or in the cache. */
  #header: "intact" | "erased" | "unknown" = "intact";
  #cutShort = 0;
  #failure: { readonly cause: unknown } | null = null;

  constructor(parts: CheckpointParts) {
    this.#parts = parts;
  }

  get isPossible(): boolean {
    if (this.#cutShort >= CUT_SHORT_MAX) return false;
    return this.#parts.thread() !== null && this.#parts.log() !== null;
  }

  get isUnderWay(): boolean {
    return this.#round !== null;
  }

  /**
   * The transaction that begins now may commit with `synchronous=OFF`. The header is read, because a release of free
   * pages or a failed commit may have written a new one.
   */
  maySkipHeaderSync(): boolean {
    return this.#header === "erased" && this.#readsAsErased();
  }

  begin(): void {
    const thread = this.#parts.thread();
    const log = this.#parts.log();
    if (thread === null || log === null) return;
    this.#round = { thread, log, stage: "waiting" };
    if (this.#header === "erased") this.#header = "unknown";
  }

  step(done: (error: unknown) => void): void {
    const round = this.#round as Round;
    const ended = (act: () => void): void => done(errorOf(() => this.#stopOnFailure(act)));
    if (round.stage === "erased") {
      round.log.sync((error) => ended(() => this.#headerSynced(round, error)));
      return;
    }
    round.stage = "copying";
    round.thread.run((error) => ended(() => this.#copied(round, error)));
  }

  #copied(round: Round, error: SqliteError | null): void {
    throwUnlessFull(error);
    if (this.#round !== round) return;
    const isReplayed = this.#parts.outsideTransaction(() => {
      // This reads and writes nothing if the thread has done its work. It is the proof that the header is redundant.
      if (this.#parts.checkpoint()) this.#eraseHeader(round);
    });
    this.#cutShort = isReplayed ? 0 : this.#cutShort + 1;
    if (round.stage !== "erased") this.#round = null;
  }

  #eraseHeader(round: Round): void {
    this.#header = "unknown";
    try {
      round.log.writeStart(new Uint8Array(HEADER_BYTES));
    } catch {
      // A file system that copies on write may be full. The next commit then syncs its header, or reports the fault.
      return;
    }
    this.#header = "erased";
    round.stage = "erased";
  }

  /** The error counts even if the round is over. It may be about a later commit, and no other fsync would report it. */
  #headerSynced(round: Round, error: unknown): void {
    if (error !== null) throw syncError(error);
    if (this.#round !== round) return;
    this.#round = null;
    this.completed++;
  }

  endNow(): void {
    const round = this.#round;
    if (round === null) return;
    this.#stopOnFailure(() => {
      if (round.stage === "erased") {
        const error = errorOf(() => round.log.syncNow());
        this.#headerSynced(round, error);
        return;
      }
      if (round.stage === "copying") throwUnlessFull(round.thread.wait());
      this.#round = null;
      this.#cutShort++;
    });
  }

  /** Call after each commit, before it is reported. @throws SqliteError if no recovery would find the commit. */
  committed(): void {
    if (this.#header === "intact") return;
    if (this.#readsAsErased()) {
      throw new SqliteError("io", "a commit was appended to a log whose header is erased");
    }
    this.#header = "intact";
  }

  /** Call after a checkpoint that blocked. */
  checkpointedInline(): void {
    this.#cutShort = 0;
  }

  /** The connection is abandoned. A step that is still running leads to no write. */
  abandon(): void {
    this.#round = null;
  }

  /** A failed round never ends, so that whatever would write next fails too. A second fsync might succeed. */
  #stopOnFailure(act: () => void): void {
    if (this.#failure !== null) throw this.#failure.cause;
    try {
      act();
    } catch (cause) {
      this.#failure = { cause };
      throw cause;
    }
  }

  /** SQLite's magic number does not begin with a zero. */
  #readsAsErased(): boolean {
    try {
      return this.#parts.log()?.readStart(1)[0] === 0;
    } catch (error) {
      throw syncError(error);
    }
  }
}

/** If the database cannot grow, the log keeps everything. */
function throwUnlessFull(error: SqliteError | null): void {
  if (error !== null && error.kind !== "full") throw error;
}

function errorOf(act: () => void): unknown {
  try {
    act();
    return null;
  } catch (error) {
    return error;
  }
}
