/** LargeValues in memory, for tests above storage. */
import type { Hasher } from "../../src/core/base/hasher.ts";
import type { LargeValue } from "../../src/core/records/version.ts";
import {
  DamagedValueError,
  type LargeValues,
  type NamedWriter,
  type TakenValue,
} from "../../src/storage/contract/large-values.ts";

export class MemoryValues implements LargeValues {
  readonly #hasher: Hasher;
  /** By name; a test may change or remove one. */
  readonly files = new Map<string, Uint8Array>();
  /** How often each is held now. */
  readonly held = new Map<string, number>();
  #made = 0;

  constructor(hasher: Hasher) {
    this.#hasher = hasher;
  }

  begin(): NamedWriter {
    const value = this.#name();
    const release = this.hold(value);
    const written = (): Uint8Array => this.files.get(value.name) ?? new Uint8Array(0);
    let buffer = new Uint8Array(0);
    let length = 0;
    return {
      value,
      write: async (bytes) => {
        // The buffer doubles, so that an upload in many chunks takes linear time.
        if (length + bytes.length > buffer.length) {
          const larger = new Uint8Array(Math.max(2 * buffer.length, length + bytes.length));
          larger.set(buffer);
          buffer = larger;
        }
        buffer.set(bytes, length);
        length += bytes.length;
        this.files.set(value.name, buffer.subarray(0, length));
      },
      end: async () => this.#taken(value, written(), release),
      stalledMs: () => 0,
      abandon: () => {
        this.files.delete(value.name);
        release();
      },
    };
  }

  put(bytes: Uint8Array): TakenValue {
    const value = this.#name();
    this.files.set(value.name, bytes);
    return this.#taken(value, bytes, this.hold(value));
  }

  #name(): LargeValue {
    return { name: (++this.#made).toString(16).padStart(24, "0"), node: null };
  }

  #taken(value: LargeValue, bytes: Uint8Array, release: () => void): TakenValue {
    return { value, valueBytes: bytes.length, valueHash: this.#hasher.hash64(bytes), release };
  }

  async read({ name }: LargeValue, at: number, length: number): Promise<Uint8Array> {
    const file = this.files.get(name);
    if (file === undefined) throw new DamagedValueError(`There is no value ${name}`);
    return file.slice(at, at + length);
  }

  hold({ name }: LargeValue): () => void {
    this.held.set(name, (this.held.get(name) ?? 0) + 1);
    return () => void this.held.set(name, (this.held.get(name) ?? 0) - 1);
  }
}
