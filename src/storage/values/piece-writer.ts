import { assert } from "../../core/base/assert.ts";
import { hexToBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { LARGE_VALUE_BYTES, PIECE_BYTES } from "../../core/base/limits.ts";
import type { Semaphore } from "../../core/collections/semaphore.ts";
import type { LargeValue } from "../../core/records/version.ts";
import type { ValueFile, ValueFiles } from "../../env/value-files.ts";
import type { NamedWriter, TakenValue } from "../contract/large-values.ts";
import type { RowName } from "../contract/record-store.ts";
import { encodeFileHeader, PIECE_HEAD_BYTES, sealPiece } from "./piece-format.ts";

interface WriterParts {
  readonly files: ValueFiles;
  readonly hasher: Hasher;
  /** Limits how many pieces the whole node hashes and writes at a time. */
  readonly semaphore: Semaphore;
  /** Start order. Earlier values go first: with round-robin, all of them would miss their deadlines under load. */
  readonly rank: number;
  readonly name: string;
  readonly row: RowName;
  /** Releases the hold that the file has from the start. Called once. */
  readonly release: () => void;
  /** Learns of a failed write before the caller does. */
  readonly onFailure: (error: unknown) => void;
}

/** Writes one value, buffering one piece at a time. */
export class PieceWriter implements NamedWriter {
  readonly value: LargeValue;
  readonly #parts: WriterParts;
  readonly #name: Uint8Array;
  readonly #hash: ReturnType<Hasher["hash64InParts"]>;
  /** Allocated on the first write, so that a waiting writer uses no memory. */
  #buffer: Uint8Array | null = null;
  #filled = 0;
  #number = 0;
  #valueBytes = 0;
  #file: ValueFile | null = null;
  /** The write under way, or the last one. */
  #busy: Promise<void> = Promise.resolve();
  #isAbandoned = false;

  constructor(parts: WriterParts) {
    this.value = { name: parts.name, node: null };
    this.#parts = parts;
    this.#name = hexToBytes(parts.name);
    this.#hash = parts.hasher.hash64InParts();
  }

  async write(bytes: Uint8Array): Promise<void> {
    for (let from = 0; from < bytes.length; ) {
      this.#buffer ??= new Uint8Array(PIECE_HEAD_BYTES + PIECE_BYTES);
      const part = bytes.subarray(from, from + PIECE_BYTES - this.#filled);
      this.#buffer.set(part, PIECE_HEAD_BYTES + this.#filled);
      this.#filled += part.length;
      from += part.length;
      if (this.#filled === PIECE_BYTES) await this.#writePiece();
    }
  }

  async end(): Promise<TakenValue> {
    // The last piece is always short, and may be empty.
    await this.#writePiece();
    const file = this.#file;
    assert(file !== null, "a value has a file once a piece was written");
    assert(this.#valueBytes > LARGE_VALUE_BYTES, "a value that fits into its row has no file");
    const { semaphore, rank, release } = this.#parts;
    await this.#alone(() => semaphore.take(() => file.end(), rank));
    this.#buffer = null;
    const valueHash = this.#hash.end();
    return { value: this.value, valueBytes: this.#valueBytes, valueHash, release };
  }

  abandon(): void {
    if (this.#isAbandoned) return;
    this.#isAbandoned = true;
    const remove = async (): Promise<void> => {
      await this.#file?.abandon();
      this.#buffer = null;
      // If the removal failed, the sweeper deletes the unreferenced file later.
      this.#parts.release();
    };
    this.#busy.then(remove, remove);
  }

  async #writePiece(): Promise<void> {
    const { files, hasher, semaphore, rank, name, row } = this.#parts;
    await this.#alone(() =>
      semaphore.take(async () => {
        if (this.#isAbandoned) throw new Error("This value was abandoned while it was written");
        if (this.#file === null) {
          this.#file = await files.create(name);
          await this.#file.append(encodeFileHeader(hasher, name, row));
        }
        const buffer = this.#buffer ?? new Uint8Array(PIECE_HEAD_BYTES);
        this.#hash.add(buffer.subarray(PIECE_HEAD_BYTES, PIECE_HEAD_BYTES + this.#filled));
        const piece = { name: this.#name, number: this.#number, bytes: this.#filled };
        await this.#file.append(sealPiece(hasher, buffer, piece));
        this.#valueBytes += this.#filled;
        this.#number++;
        this.#filled = 0;
      }, rank),
    );
  }

  /** Records the operation, so that `abandon` can wait for it. */
  #alone(act: () => Promise<void>): Promise<void> {
    this.#busy = act();
    this.#busy.catch(this.#parts.onFailure);
    return this.#busy;
  }
}
