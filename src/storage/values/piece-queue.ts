import { UPLOAD_BYTES, UPLOADS_BYTES_MAX } from "../../core/base/limits.ts";
import { LAST_RANK, Semaphore } from "../../core/collections/semaphore.ts";
import type { Scheduler } from "../../env/scheduler.ts";
import { isBackground, type PiecePriority } from "../contract/large-values.ts";

/** Writes at once, and reads at once: one piece is hashed while the other is at the disk. */
const PIECES_AT_ONCE = 2;
/** The thread time of a piece, which is spread over too many callbacks to be measured. */
const PIECE_MS = 1.5;
/** A replica overtakes only this many uploads or reads of clients, so that none starves. */
const REPLICA_HEAD_START = UPLOADS_BYTES_MAX / UPLOAD_BYTES;

/** Runs the work on one piece when its turn has come. */
export type InTurn = <T>(act: () => Promise<T>) => Promise<T>;

/** Orders all pieces of a node. Reads have permits of their own, so that they never wait for an fsync. */
export class PieceQueue {
  readonly #permits = { read: new Semaphore(PIECES_AT_ONCE), write: new Semaphore(PIECES_AT_ONCE) };
  readonly #joined = { read: 0, write: 0 };
  readonly #scheduler: Scheduler;

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** A writer joins once, so earlier values go first: with round-robin, all would be late under load. */
  join(kind: "read" | "write", priority: PiecePriority): InTurn {
    const permits = this.#permits[kind];
    if (isBackground(priority)) {
      return async (act) => {
        await this.#scheduler.run(
          priority,
          () => this.#scheduler.charge(priority, PIECE_MS),
          "piece",
        );
        return await permits.take(act, LAST_RANK);
      };
    }
    const rank = this.#joined[kind]++ - (priority === "replica" ? REPLICA_HEAD_START : 0);
    return (act) => permits.take(act, rank);
  }
}
