/**
 * Storage interface for large values. A value is streamed into its own file, and then a small row that references the
 * file is written. A crash in between leaves an unreferenced file, which the sweeper removes.
 */
import type { Hash64 } from "../../core/base/hasher.ts";
import type { Key } from "../../core/base/key.ts";
import type { LargeValue } from "../../core/records/version.ts";

/** Who waits for a piece, most urgent first: a put for its `replica`, a `client` (the default), or background work. */
export type PiecePriority = "replica" | "client" | BackgroundPriority;
type BackgroundPriority = "transfer-values" | "scrub" | "value-files";

export function isBackground(priority: PiecePriority): priority is BackgroundPriority {
  return priority !== "replica" && priority !== "client";
}

export interface LargeValues {
  /** Starts a value for a record of this key. */
  begin(key: Key, priority?: PiecePriority): NamedWriter;
  /**
   * Reads up to `length` bytes from offset `at`. The caller owns the result and may free it. REQUIRES: the value is
   * local, and is either held or belongs to a row that was read in this event-loop turn. @throws DamagedValueError if
   * the bytes are missing or corrupt. The row that references them then reads as `unknown`.
   */
  read(
    value: LargeValue,
    at: number,
    length: number,
    priority?: PiecePriority,
  ): Promise<Uint8Array>;
  /** Keeps the value's file, even if no row references it, until the returned function is called. Holds can overlap. */
  hold(value: LargeValue): () => void;
}

export interface ValueWriter {
  /** Takes any length. Resolves when ready for more; `bytes` may then be reused. @throws DiskFullError */
  write(bytes: Uint8Array): Promise<void>;
  /** Resolves once the value is durable and held. @throws DiskFullError */
  end(): Promise<TakenValue>;
  /** Call instead of `end`, or after any error. Never throws. */
  abandon(): void;
  /** How long the pending `write` or `end` has seen no progress, of its own or of the queue ahead of it. Else 0. */
  stalledMs(): number;
}

export interface NamedWriter extends ValueWriter {
  /** Each full piece can be read once its `write` has resolved. */
  readonly value: LargeValue;
}

export interface TakenValue {
  readonly value: LargeValue;
  readonly valueBytes: number;
  readonly valueHash: Hash64;
  /** Call once a row references the value, or once it is clear that none will. */
  readonly release: () => void;
}

/** The bytes of a large value are missing or corrupt. Another node may have them. */
export class DamagedValueError extends Error {
  override readonly name = "DamagedValueError";
}
