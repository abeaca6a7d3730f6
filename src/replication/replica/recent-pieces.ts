import { PIECES_REMEMBERED_MAX } from "../../core/base/limits.ts";
import type { LargeValue } from "../../core/records/version.ts";
import { freeBytes } from "../../env/free-bytes.ts";
import type { PiecePriority } from "../../storage/contract/large-values.ts";
import type { RecordStore } from "../../storage/contract/record-store.ts";

/** Call `release` once, when the bytes are no longer used. */
interface TakenPiece {
  readonly bytes: Promise<Uint8Array>;
  readonly release: () => void;
}

/** A small cache: the other owners fetch the same pieces of a new value at nearly the same time. */
export class RecentPieces {
  readonly #store: Pick<RecordStore, "values">;
  /** Oldest first. */
  readonly #pieces = new Map<string, SharedPiece>();

  constructor(store: Pick<RecordStore, "values">) {
    this.#store = store;
  }

  /** As LargeValues.read, but the bytes are shared: they must not be changed. */
  take(
    value: LargeValue,
    at: number,
    length: number,
    priority: PiecePriority = "replica",
  ): TakenPiece {
    const name = `${value.name} ${at} ${length}`;
    const known = this.#pieces.get(name);
    if (known !== undefined) {
      this.#pieces.delete(name);
      // The cache's reference passes to the caller.
      return known;
    }
    const piece = new SharedPiece(this.#store.values.read(value, at, length, priority));
    this.#pieces.set(name, piece);
    piece.bytes.catch(() => this.#pieces.delete(name));
    if (this.#pieces.size > PIECES_REMEMBERED_MAX) this.#forgetOldest();
    return piece;
  }

  #forgetOldest(): void {
    for (const [name, oldest] of this.#pieces) {
      this.#pieces.delete(name);
      oldest.release();
      break;
    }
  }
}

/** Starts with two references: the first caller's and the cache's. */
class SharedPiece implements TakenPiece {
  readonly bytes: Promise<Uint8Array>;
  #holders = 2;

  constructor(bytes: Promise<Uint8Array>) {
    this.bytes = bytes;
  }

  readonly release = (): void => {
    this.#holders--;
    if (this.#holders === 0) this.bytes.then(freeBytes, () => undefined);
  };
}
