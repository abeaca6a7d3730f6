/** What one entry costs beside its text, in characters. */
const ENTRY_SIZE = 200;

/** A map that forgets its oldest entries beyond a total size. It always keeps the newest. */
export class Recent<Value> {
  readonly #entries = new Map<string, { readonly value: Value; readonly size: number }>();
  readonly #sizeMax: number;
  #size = 0;

  /** Sizes are in characters. */
  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
  }

  get(key: string): Value | undefined {
    return this.#entries.get(key)?.value;
  }

  set(key: string, value: Value, valueSize = 0): void {
    const size = ENTRY_SIZE + key.length + valueSize;
    this.delete(key);
    for (const oldest of this.#entries.keys()) {
      if (this.#size + size <= this.#sizeMax) break;
      this.delete(oldest);
    }
    this.#entries.set(key, { value, size });
    this.#size += size;
  }

  delete(key: string): void {
    this.#size -= this.#entries.get(key)?.size ?? 0;
    this.#entries.delete(key);
  }
}
