import { bytesToHex, concatBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import { PIECE_BYTES } from "../../core/base/limits.ts";
import { LARGE_NAME_BYTES, largeValueOf } from "../../core/records/large-value.ts";
import type { CausalRecord, LargeValue } from "../../core/records/version.ts";
import type { Clock } from "../../env/clock.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Logger } from "../../env/logger.ts";
import type { Random } from "../../env/random.ts";
import type { Scheduler } from "../../env/scheduler.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import {
  DamagedValueError,
  type LargeValues,
  type NamedWriter,
  type PiecePriority,
} from "../contract/large-values.ts";
import { fileBytesOf } from "./piece-format.ts";
import { PieceQueue } from "./piece-queue.ts";
import { PieceWriter } from "./piece-writer.ts";
import { readPiece } from "./read-piece.ts";

/** Repair retries a refused value again and again, and the log may be on the same disk. */
const REFUSAL_LOG_PAUSE_MS = 60_000;

/** The large values of one node. References from rows are tracked by the row writers and the sweeper. */
export class StoredValues implements LargeValues {
  readonly #files: ValueFiles;
  readonly #hasher: Hasher;
  readonly #random: Random;
  readonly #logger: Logger;
  readonly #queue: PieceQueue;
  readonly #clock: Clock;
  readonly #progress = { movedMs: 0, allowedUntilMs: new Map<string, number>() };
  #refused = 0;
  #refusalLoggedMs = Number.NEGATIVE_INFINITY;
  /** Hold counts by file name. */
  readonly #held = new Map<string, number>();
  /** Found damaged by this process. */
  readonly #damaged = new Set<string>();
  readonly #onReleased: (name: string, key: Key) => void;
  readonly #onDamaged: (name: string) => void;

  /** `onReleased`: a new file is no longer held, and may be unreferenced. `onDamaged`: its cached rows are invalid. */
  constructor(parts: {
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    readonly valueFiles: ValueFiles;
    readonly hasher: Hasher;
    readonly random: Random;
    readonly logger: Logger;
    readonly onReleased: (name: string, key: Key) => void;
    readonly onDamaged: (name: string) => void;
  }) {
    this.#queue = new PieceQueue(parts.scheduler);
    this.#clock = parts.clock;
    this.#files = parts.valueFiles;
    this.#hasher = parts.hasher;
    this.#random = parts.random;
    this.#logger = parts.logger;
    this.#onReleased = parts.onReleased;
    this.#onDamaged = parts.onDamaged;
  }

  begin(key: Key, priority: PiecePriority = "client"): NamedWriter {
    const name = bytesToHex(this.#random.bytes(LARGE_NAME_BYTES));
    const end = this.hold({ name, node: null });
    let isHeld = true;
    const release = (): void => {
      if (!isHeld) return;
      isHeld = false;
      end();
      this.#onReleased(name, key);
    };
    return new PieceWriter({
      files: this.#files,
      hasher: this.#hasher,
      inTurn: this.#queue.join("write", priority),
      clock: this.#clock,
      progress: this.#progress,
      name,
      row: key,
      release,
      onFailure: (error) => this.#noteFailure(error),
    });
  }

  /** Values that could not be written for lack of space, of inodes or of disk quota. */
  get refused(): number {
    return this.#refused;
  }

  #noteFailure(error: unknown): void {
    if (!(error instanceof DiskFullError)) return;
    error.isCounted = true;
    this.#refused++;
    const nowMs = this.#clock.monotonicMs();
    if (nowMs - this.#refusalLoggedMs < REFUSAL_LOG_PAUSE_MS) return;
    this.#refusalLoggedMs = nowMs;
    this.#logger.error("disk-full", { records: 1, reason: error.message });
  }

  async read(
    { name }: LargeValue,
    at: number,
    length: number,
    priority: PiecePriority = "client",
  ): Promise<Uint8Array> {
    const parts: Uint8Array[] = [];
    for (let number = Math.floor(at / PIECE_BYTES); number * PIECE_BYTES < at + length; number++) {
      const from = number * PIECE_BYTES;
      const piece = await this.#piece(name, number, priority);
      parts.push(piece.subarray(Math.max(0, at - from), at + length - from));
      if (piece.length < PIECE_BYTES) break;
    }
    return parts.length === 1 ? (parts[0] as Uint8Array) : concatBytes(...parts);
  }

  hold({ name }: LargeValue): () => void {
    this.#held.set(name, (this.#held.get(name) ?? 0) + 1);
    let isHeld = true;
    return () => {
      if (!isHeld) return;
      isHeld = false;
      const left = (this.#held.get(name) ?? 1) - 1;
      if (left > 0) this.#held.set(name, left);
      else this.#held.delete(name);
    };
  }

  isHeld(name: string): boolean {
    return this.#held.has(name);
  }

  /** Whether any value is being read or written. */
  get areHeld(): boolean {
    return this.#held.size > 0;
  }

  /** Whether every large value of the record has a local file of the right size. */
  areHere(record: CausalRecord): boolean {
    return record.siblings.every((sibling) => {
      const large = largeValueOf(sibling);
      if (large === null) return true;
      if (large.node !== null || this.#damaged.has(large.name)) return false;
      return this.#files.sizeBytes(large.name) === fileBytesOf(sibling.valueBytes);
    });
  }

  /** Empty past the end. */
  async #piece(name: string, number: number, priority: PiecePriority): Promise<Uint8Array> {
    const inTurn = this.#queue.join("read", priority);
    // Retry once: the error may be in the read rather than on the disk.
    for (let round = 0; round < 2; round++) {
      const piece = await inTurn(() => readPiece(this.#files, this.#hasher, name, number));
      if (typeof piece !== "string") return piece;
      if (piece === "missing") {
        // Usually a peer asking too late for a replaced value. A row that still references it will read as damaged.
        this.#onDamaged(name);
        throw new DamagedValueError(`Cannot read the large value ${name}: its file is missing`);
      }
    }
    return this.#lost(name, `piece ${number} is corrupt`);
  }

  async #lost(name: string, reason: string): Promise<never> {
    if (!this.#damaged.has(name)) {
      this.#damaged.add(name);
      this.#logger.error("value-damaged", { name, reason });
    }
    this.#onDamaged(name);
    // Move the file aside, so that the next start knows about the damage too.
    await this.#files.markDamaged(name);
    throw new DamagedValueError(`Cannot read the large value ${name}: ${reason}`);
  }
}
