import { PIECE_BYTES } from "../../core/base/limits.ts";
import type { PieceLease } from "../replica/piece-window.ts";

interface Ahead {
  readonly at: number;
  readonly length: number;
  /** Null if the read has failed. */
  readonly bytes: Promise<Uint8Array | null>;
}

/** The pieces that were requested ahead of a sequential reader. They count against the node's budget until taken. */
export class PiecePrefetch {
  readonly #lease: PieceLease;
  /** In ascending order. */
  #pieces: Ahead[] = [];

  constructor(lease: PieceLease) {
    this.#lease = lease;
  }

  get size(): number {
    return this.#pieces.length;
  }

  /** Null if these bytes were not requested. */
  take(at: number, length: number): Promise<Uint8Array | null> | null {
    const first = this.#pieces.shift();
    if (first?.at !== at || first.length !== length) {
      this.clear();
      return null;
    }
    this.#lease.hold(this.#pieces.length);
    return first.bytes;
  }

  /** Requests up to `count` pieces between the offsets `from` and `end`. */
  fill(
    from: number,
    end: number,
    count: number,
    read: (at: number, length: number) => Promise<Uint8Array>,
  ): void {
    const last = this.#pieces.at(-1);
    let at = last === undefined ? from : last.at + last.length;
    while (at < end && this.#pieces.length < count && this.#lease.hold(this.#pieces.length + 1)) {
      const length = Math.min(end - at, PIECE_BYTES - (at % PIECE_BYTES));
      this.#pieces.push({ at, length, bytes: read(at, length).catch(() => null) });
      at += length;
    }
  }

  clear(): void {
    this.#pieces = [];
    this.#lease.hold(0);
  }
}
