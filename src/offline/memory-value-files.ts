/** The large values of a node without a data directory. */
import { assert } from "../core/base/assert.ts";
import type { ValueFile, ValueFiles } from "../env/value-files.ts";

export class MemoryValueFiles implements ValueFiles {
  readonly #files = new Map<string, Uint8Array>();

  async create(name: string): Promise<ValueFile> {
    assert(!this.#files.has(name), "the name of a value file is never reused");
    let buffer = new Uint8Array(0);
    let length = 0;
    this.#files.set(name, buffer);
    const publish = (bytes: Uint8Array): void => {
      // Like an open file that was removed, it takes further bytes and stays gone.
      if (this.#files.has(name)) this.#files.set(name, bytes);
    };
    return {
      append: async (bytes) => {
        // The buffer doubles, so that an upload in many chunks takes linear time.
        if (length + bytes.length > buffer.length) {
          const larger = new Uint8Array(Math.max(2 * buffer.length, length + bytes.length));
          larger.set(buffer);
          buffer = larger;
        }
        buffer.set(bytes, length);
        length += bytes.length;
        publish(buffer.subarray(0, length));
      },
      end: async () => publish(buffer.slice(0, length)),
      abandon: () => this.remove(name),
    };
  }

  async read(name: string, at: number, length: number): Promise<Uint8Array | undefined> {
    return this.#files.get(name)?.slice(at, at + length);
  }

  sizeBytes(name: string): number | undefined {
    return this.#files.get(name)?.length;
  }

  async remove(name: string): Promise<void> {
    this.#files.delete(name);
  }

  markDamaged(name: string): Promise<void> {
    return this.remove(name);
  }

  async *names(): AsyncIterable<string> {
    yield* [...this.#files.keys()];
  }
}
