/**
 * What an interface passes to the service. An absent or null field means the default.
 *
 * An input may be a plain object, or parse its fields lazily in getters. The service reads each field when its check is
 * due, so syntax errors and broken rules share one order of precedence, and a value is received only after everything
 * else has passed. Getters throw a Refusal; other errors pass through the service unchanged.
 */
import type { ConsistencyLevel } from "../core/layout/consistency.ts";
import type { ConflictPolicy } from "../core/records/conflict.ts";
import type { EntityTags } from "../replication/replica/requests.ts";
import type { Client } from "./admission/tenant.ts";
import type { AuditedClient, RelayedClient, Sender } from "./operation.ts";
import type { WriteId } from "./resent-adds.ts";
import type { ReceivedValue, ValueIntake } from "./value-intake.ts";

export interface Options {
  /** A level, or the number of replicas to wait for. */
  readonly consistency?: ConsistencyLevel | number | null;
  readonly sloppy?: boolean | null;
  readonly conflict?: ConflictPolicy | null;
  /** For a single get: it may be served from a read that began less than this long ago. */
  readonly staleSeconds?: number | null;
}

export interface NamespaceInput extends AuditedClient {
  readonly namespace: string;
  /** A sealed session, or "new" to begin one. */
  readonly session?: string | null;
}

export interface Arrival {
  /** Whether the request may have waited through a long pause of this node. Absent if it cannot have. */
  mayPredatePause?(): boolean;
}

export interface KeyInput extends NamespaceInput, Arrival, RelayedClient {
  readonly key: string;
  readonly options?: Options | null;
}

export interface WriteFields {
  /** A sealed causal context. Without one the write is blind. */
  readonly context?: string | null;
  /** Only for a delete in a batch: the sealed context that a list has given for this purpose. */
  readonly listed?: string | null;
  readonly ifMatch?: EntityTags | null;
  readonly ifNoneMatch?: EntityTags | null;
  readonly idempotencyKey?: string | null;
  /** Atomic keys only: rises with each write under one idempotency key. */
  readonly sequence?: number | null;
  /** Atomic keys only: when the first attempt was sent, in ms since 1970. */
  readonly issuedMs?: number | null;
  /** Allowed in every kind of namespace. On an atomic key it replaces the three fields above. */
  readonly writeId?: WriteId | null;
}

/** A TTL of 0 means never. */
export type Expiry = { readonly ttlSeconds: number } | { readonly unixSeconds: number };

/** For a put or delete of an atomic key, and the operations of a transaction. See TouchTerms. */
export interface TouchFields {
  readonly ignoreTouches?: boolean | null;
  readonly keepTtl?: boolean | null;
}

export interface ValueFields extends WriteFields, TouchFields {
  readonly contentType?: string | null;
  /** JSON text. */
  readonly metadata?: string | null;
  readonly expiry?: Expiry | null;
}

export interface DeleteInput extends KeyInput, WriteFields, TouchFields {}

export interface PutInput extends KeyInput, ValueFields, Sender {
  /**
   * For a request whose fields may follow its value: receives all of it, before any field of the write is read,
   * `announcedBytes` included. `bytesMax` is the namespace's limit for a value.
   */
  buffer?(bytesMax: number): Promise<void>;
  /** The length of what `buffer` reads, if it is known in advance. */
  readonly bufferBytes?: number | undefined;
  /** Feeds the value into the intake. */
  receive(intake: ValueIntake): ReceivedValue | Promise<ReceivedValue>;
}

export interface ChangeFields extends WriteFields {
  readonly kind: "add" | "touch" | "take";
  /** The amount of an add, and the inclusive bounds of its sum. */
  readonly by?: number | null;
  readonly min?: number | null;
  readonly max?: number | null;
  /** Makes an add count in a sliding window of this length, which ends at `atMs` or else now. */
  readonly windowMs?: number | null;
  readonly atMs?: number | null;
  /** For a touch, and for an add that creates its key. */
  readonly expiry?: Expiry | null;
  /** A touch changes nothing unless the value has fewer seconds left. */
  readonly ifTtlBelow?: number | null;
}

export interface ChangeInput extends KeyInput, ChangeFields {
  /** Like `kind`, but null instead of a Refusal. */
  readonly named?: ChangeFields["kind"] | null;
  /** Receives the rest of the request. Called after all checks, before anything is done. */
  finish?(): void | Promise<void>;
}

export interface ListInput extends NamespaceInput {
  /** Keys come with a context for their delete, where that spares it a read. */
  readonly isForDelete?: boolean;
  /** `start` is inclusive and `end` exclusive, in either direction. A prefix narrows them further. */
  readonly prefix?: string | null;
  readonly start?: string | null;
  readonly end?: string | null;
  readonly reverse?: boolean | null;
  readonly limit?: number | null;
  /** Defaults to `quorum`, whatever the namespace's level is. */
  readonly consistency?: ConsistencyLevel | null;
  readonly conflict?: ConflictPolicy | null;
  readonly cursor?: string | null;
  /**
   * A page is short where many keys were deleted. This says whether to keep filling one that has `keys` keys so far,
   * and would continue at `cursor`.
   */
  wantsMore?(keys: number, cursor: string): boolean;
}

export interface WatchInput extends Client {
  readonly namespace: string;
  /** At most one of these two. With neither, the whole namespace is watched. */
  readonly prefix?: string | null;
  readonly key?: string | null;
  /** Begin with a reset and every key. */
  readonly state?: boolean | null;
  readonly omitDeleted?: boolean;
  readonly values?: boolean | null;
  /** False if the reader judges expiry itself. */
  readonly expiries?: boolean | null;
  readonly beatSeconds?: number | null;
  /** The id of the last mark that the reader has seen. */
  readonly lastEventId?: string | null;
  /** When the request arrived, by the monotonic clock. */
  readonly startedMs: number;
}

/** What identifies an atomic write across its retries. */
export type RetryFields = Pick<WriteFields, "idempotencyKey" | "sequence" | "issuedMs" | "writeId">;

/** It has no retry fields: those of the transaction cover it. */
export interface TransactionItemInput extends Omit<BatchItemInput, "kind"> {
  readonly kind: "get" | "put" | "delete" | "add" | "check";
}

export interface BatchItemInput extends ValueFields, Omit<ChangeFields, "kind"> {
  readonly kind: "get" | "put" | "delete" | ChangeFields["kind"];
  /** Null if the client gave none. Must not throw. */
  readonly key: string | null;
  /** A long value comes in pieces, so that other requests can run between them. */
  readonly value?: Uint8Array | Iterable<Uint8Array>;
  /** About the size of the value; 0 for none. Must not throw. */
  readonly valueBytes?: number;
}
