/** The public types of transactions over several keys. */

import type { CallOptions } from "./call-options.ts";
import type { PreconditionReason } from "./error-facts.ts";
import type { SchemaOption } from "./schema.ts";
import type { GyreValue, PutValue } from "./value.ts";

/** These need an atomic namespace, and otherwise reject with `transactions_disabled`. */
export interface TransactionMethods {
  /** Begins a transaction on up to 32 keys. Nothing is sent or locked before its `commit`. */
  transaction(): Transaction;
  /** Reads 1 to 32 different keys as they were at one instant. The entries are in the order of the keys. */
  getTogether<const Keys extends readonly string[]>(
    keys: Keys,
    options?: CallOptions,
  ): Promise<Entries<Keys>>;
  /**
   * Read-modify-write for several keys: reads them together, and commits the operations that `change` adds, provided
   * that none of these keys has had another write than a touch. Otherwise it calls `change` again, until the timeout.
   * A put of one of them keeps its expiry, as in `update`. Resolves with undefined
   * if `change` adds nothing, and with a refusal only for a check or a bound that `change` itself has added.
   * Adding an operation after `change` has finished throws TypeError. At the timeout, the error has `contended`.
   */
  transact<const Keys extends readonly string[]>(
    keys: Keys,
    change: (entries: Entries<Keys>, transaction: TransactionOperations) => unknown,
    options?: CallOptions,
  ): Promise<TransactionResult | undefined>;
}

/** The state of one key. Pass `etag` to a transaction's `check`, also if it is null. */
export type Entry = { readonly key: string } & (
  | { readonly value: GyreValue; readonly etag: string; readonly revision: number }
  | { readonly value: undefined; readonly etag: null; readonly revision: null }
);

/** One entry for each key. */
export type Entries<Keys extends readonly string[]> = { readonly [Index in keyof Keys]: Entry };

/** A key may have one check and one write, in either order. A second one, like a wrong argument, throws TypeError. */
export interface TransactionOperations {
  /** Commits only if the key has this ETag. Null means that it must be missing, and "*" that it must exist. */
  check(key: string, etag: string | null): this;
  put(key: string, value: PutValue, options?: TransactionPutOptions): this;
  /** Stores the value as JSON. The content type defaults to application/json. A `schema` must be synchronous. */
  putJson<T = unknown>(
    key: string,
    value: NoInfer<T>,
    options?: TransactionPutOptions & SchemaOption<T>,
  ): this;
  delete(key: string): this;
  /** Adds a whole number (default: 1). A missing key counts as 0. The sum is not returned. */
  add(key: string, by?: number, options?: TransactionAddOptions): this;
}

export interface Transaction extends TransactionOperations {
  /**
   * Applies all writes or none, and needs at least one. The client's own retries take effect once, but a second call
   * is a second transaction, unless it has the same `idempotencyKey`. If `isOutcomeUnknown` holds for its error, the
   * transaction may have been committed, or still may be. Adding an operation after this call throws TypeError.
   */
  commit(options?: CommitOptions): Promise<TransactionResult>;
}

interface Expiry {
  /** Seconds from now, fractions allowed; 0 for never. */
  readonly ttl?: number | undefined;
  /** Unix seconds; null for never. Use instead of `ttl`. */
  readonly expires?: number | null | undefined;
}

export interface TransactionPutOptions extends Expiry {
  /** Default: application/octet-stream. */
  readonly contentType?: string | undefined;
  /** Any JSON value, up to 1024 bytes when serialized. */
  readonly metadata?: unknown;
}

/** The expiry applies only if the add creates the key. */
export interface TransactionAddOptions extends Expiry {
  /** If the sum would be lower, the transaction is refused with the reason `out_of_range`. */
  readonly min?: number | undefined;
  /** Like `min`. */
  readonly max?: number | undefined;
}

/** Only a program that repeats a commit itself needs the retry options. They are those of a write to an atomic key. */
export interface CommitOptions extends CallOptions {
  readonly idempotencyKey?: string | undefined;
  readonly sequence?: number | undefined;
  readonly issuedMs?: number | undefined;
}

export type TransactionResult =
  /** Every written key has this revision and ETag. */
  | { readonly ok: true; readonly revision: number; readonly etag: string }
  /** The check or bound of `key` has failed, and perhaps others too. Nothing was written. */
  | {
      readonly ok: false;
      readonly key: string;
      readonly reason: PreconditionReason;
      /** With the reason `out_of_range`: the number that the key holds. */
      readonly value?: number;
    };
