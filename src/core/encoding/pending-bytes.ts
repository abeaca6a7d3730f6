const NONE = new Uint8Array(0);

/** Collects the start of an item that spans chunks. It copies them, because a reader may reuse its buffer. */
export class PendingBytes {
  readonly #bytesMax: number;
  readonly #tooLong: () => Error;
  /** One buffer, because a list of parts would cost a hundred times the size of an item that arrives byte by byte. */
  #buffer = NONE;
  #length = 0;

  /** Both methods throw the result of `tooLong` for an item of more than `bytesMax`. */
  constructor(bytesMax: number, tooLong: () => Error) {
    this.#bytesMax = bytesMax;
    this.#tooLong = tooLong;
  }

  add(part: Uint8Array): void {
    const length = this.#lengthWith(part);
    if (length > this.#buffer.length) {
      const grown = new Uint8Array(Math.min(2 * length, this.#bytesMax));
      grown.set(this.#buffer.subarray(0, this.#length));
      this.#buffer = grown;
    }
    this.#buffer.set(part, this.#length);
    this.#length = length;
  }

  /** Returns the whole item in a buffer of its own, and begins the next one. */
  finish(last: Uint8Array = NONE): Uint8Array {
    const item = new Uint8Array(this.#lengthWith(last));
    if (this.#length > 0) item.set(this.#buffer.subarray(0, this.#length));
    item.set(last, this.#length);
    this.#length = 0;
    return item;
  }

  #lengthWith(part: Uint8Array): number {
    const length = this.#length + part.length;
    if (length > this.#bytesMax) throw this.#tooLong();
    return length;
  }
}
