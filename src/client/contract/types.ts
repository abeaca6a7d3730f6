/** The client's public types. Options have the same names as in the HTTP API. */
import type { KeptNumbers } from "../../core/encoding/json-numbers.ts";
import type { CacheMethods } from "./cache-types.ts";
import type { CallOptions } from "./call-options.ts";
import type { NamespaceKind } from "./errors.ts";
import type { ClientWorld, HttpRequest, HttpResponse } from "./http.ts";
import type { Schema, SchemaOption } from "./schema.ts";
import type { TokenMethods } from "./token-types.ts";
import type { TransactionMethods } from "./transaction-types.ts";
import type { GyreValue, PutValue, Readable } from "./value.ts";
import type { MirrorOptions, OpenMirror, WatchEvent, WatchOptions } from "./watch-types.ts";
import type { ByteStream } from "./wire.ts";
import type { WithOptions } from "./with-options.ts";

export type { CallOptions, GyreValue, NamespaceKind, PutValue };

export interface ClientOptions {
  /**
   * Base URLs, nearest first, as an array or with commas between them as in GYRE_URL. The client fails over to the next
   * one when a server is unreachable, unhealthy (503, or any 5xx of a proxy) or full (507). An idempotent request also
   * fails over when a server uses up its share of the timeout. After a second without a response, a get or a write to
   * an atomic key also goes to the next server.
   */
  readonly endpoints: string | readonly string[];
  /** Default: `default`. */
  readonly namespace?: string;
  /**
   * Says that the default namespace is atomic, so that even the first put or delete is hedged, and fails over after
   * a lost response. Otherwise the client learns that from its first response. A wrong hint repeats no write.
   */
  readonly atomic?: boolean | undefined;
  /**
   * Timeout in ms, retries included. Default: 10 s, 300 s for large puts. That exceeds the server's own 5 s, whose
   * error is more informative.
   */
  readonly timeoutMs?: number;
  /**
   * Attempts after the first, where a retry is safe. Default: 3. A server that was already tried is asked again only
   * after its Retry-After. Failed retries are limited to a tenth of all calls.
   */
  readonly retries?: number;
  /**
   * Workers and browsers report a refused connection like a lost response. With `probe` (the default), a put, a delete
   * or a batch of them then goes to the next server if a probe finds the first unreachable. If that one died just after
   * storing the write, it is stored twice. With `strict`, the call fails with `maybeSent` instead.
   */
  readonly writeFailover?: "probe" | "strict" | undefined;
  /** An access token from `gyre token create`. It is sent with each request and never appears in errors. */
  readonly token?: string | undefined;
  /** Sent with each request. */
  readonly headers?: Readonly<Record<string, string>>;
  /**
   * How numbers in metadata are parsed. With `value` (the default) they are plain numbers, except those that JavaScript
   * would round (ids above 2^53, long decimals, 1e400): these become Number objects that print and store their original
   * digits. `notation`, for programs that copy data, also preserves numbers that JavaScript would reformat, like 1.0.
   */
  readonly numbers?: KeptNumbers;
  /**
   * On Node, Bun and Deno: how many requests the process may have in flight to each endpoint. Further calls wait, and
   * travel as batches where they can. Default: 240, or fewer with over two endpoints. `Infinity` sets no bound.
   */
  readonly connections?: number | undefined;
  /** Pass `coalesce` of `gyre-client/coalesce` to send the gets, puts and deletes of one tick as one batch. */
  readonly coalesce?: Coalescer | false | undefined;
  /**
   * Pass `routing` of `gyre-client/routing` to send each key to a nearby node that owns it. Only nodes with the host
   * and scheme of one of the `endpoints` are used.
   */
  readonly routing?: Routing | false | undefined;
  /** Replaces the runtime's fetch. That of a test store (`gyre/testing`) also gives the client the store's clock. */
  readonly fetch?: ClientWorld["fetch"] | undefined;
  readonly world?: Partial<ClientWorld>;
}

/** Opaque: only `createClient` calls it. */
export type Coalescer = (options: never) => unknown;

/** Opaque: only `createClient` calls it. */
export type Routing = (options: never) => unknown;

export interface GyreClient extends CacheMethods, TokenMethods, TransactionMethods {
  /** The namespace of calls that name none. */
  readonly namespace: string;
  /** What `with` has put before every key. Otherwise empty. */
  readonly prefix: string;
  /** The timeout of calls that name none, in ms. */
  readonly timeoutMs: number;
  /** Needs the right `admin`. A taken name rejects with `namespace_exists`, or as in `ensureNamespace`. */
  createNamespace(name: string, options?: NamespaceOptions): Promise<Namespace>;
  /**
   * Creates the namespace if it is missing, which needs the right `admin`. An existing one is never changed, and any
   * token for it will do. It must have the kind and every given setting, except the limits `valueBytesMax`, `bytesMax`
   * and `requestsPerSecondPerNode`. Otherwise the call rejects with the code `kind_fixed`, `partition_key_fixed`,
   * `policy_fixed` or `settings_differ`.
   */
  ensureNamespace(name: string, options?: NamespaceOptions): Promise<Namespace>;
  /** Changes the given settings, and keeps the others. Needs the right `admin`. It never creates a namespace. */
  updateNamespace(name: string, changes: NamespaceChanges): Promise<Namespace>;
  /** A conditional get: `unchanged`, without the value, if the key still has this ETag. */
  get(key: string, options: ConditionalReadOptions): Promise<GetResult | Unchanged>;
  /** Like all methods, rejects with GyreError or GyreConnectionError, and with TypeError for a wrong argument. */
  get(key: string, options?: ReadOptions): Promise<GetResult>;
  /** The value as text, or undefined if missing. Of several siblings returns the newest, unless `resolve` is given. */
  getText(key: string, options?: ReadOptions): Promise<string | undefined>;
  /** Like getText, parsed as JSON, or else a SyntaxError. Only a `schema` checks T, and its output is returned. */
  getJson<T = unknown>(
    key: string,
    options?: ReadOptions & SchemaOption<unknown, T>,
  ): Promise<T | undefined>;
  /**
   * What `get` returns for each key, in order. Takes any number of keys, also repeated ones, and reads them in batches.
   * It is not a snapshot, and rejects if any key fails. `timeoutMs` applies to each request.
   */
  getMany<const Keys extends readonly string[]>(
    keys: Keys,
    options?: ReadOptions,
  ): Promise<GetResults<Keys>>;
  /** Like getText, but the value is a stream. The timeout ends when the stream begins; `signal` applies to its end. */
  getStream(key: string, options?: ReadOptions): Promise<GyreStream | undefined>;
  /** A Blob, a ReadableStream or an async iterable is streamed. If the stream fails, nothing is stored. */
  put(key: string, value: PutValue | Blob | ByteStream, options?: PutOptions): Promise<WriteResult>;
  /**
   * Stores the value as JSON. The content type defaults to application/json. A part that JSON would lose, such as a
   * promise, a Map or NaN, is a TypeError. A `schema` checks the value, which is stored as it is given.
   */
  putJson<T = unknown>(
    key: string,
    value: NoInfer<T>,
    options?: PutOptions & SchemaOption<T, unknown>,
  ): Promise<WriteResult>;
  delete(key: string, options?: WriteOptions): Promise<WriteResult>;
  /**
   * Adds a whole number (default: 1) to an atomic key or a counter. A missing key counts as 0. On an atomic key the add
   * is retried and takes effect once. With your own `idempotencyKey`, that holds beyond a minute only with `issuedMs`.
   * On a counter it is never repeated, so after an error it may or may not count.
   */
  add(key: string, by?: number, options?: AddOptions): Promise<AddResult>;
  /** Gives an atomic key a new expiry, and with it a new revision and ETag. Undefined if the key is missing. */
  touch(key: string, options: TouchOptions): Promise<TouchResult | undefined>;
  /** A touch and then a get, normally in one request. Undefined if the key is missing. */
  getAndTouch(key: string, options: TouchOptions): Promise<TouchedValue | undefined>;
  /** Gets and deletes an atomic key in one step, so only one caller gets the value. Undefined if the key is missing. */
  take(key: string, options?: WriteOptions): Promise<TakenValue | undefined>;
  /** Each key with its value, which needs the right `read` too. It is not a snapshot. */
  list(options: ListValuesOptions): AsyncGenerator<ListedValue, void, void>;
  /** All keys in the range, or the first `maxKeys`, fetched page by page. `timeoutMs` applies to each page. */
  list(options?: ListOptions): AsyncGenerator<ListedKey, void, void>;
  listPage(
    options: Omit<ListValuesOptions & ListPageOptions, "maxKeys">,
  ): Promise<ListPage<ListedValue>>;
  listPage(options?: ListPageOptions): Promise<ListPage>;
  /** How many keys `list` would yield. It reads every page, and is not a snapshot. */
  count(options?: CountOptions): Promise<number>;
  /**
   * Deletes the keys that it lists, page by page, and returns how many. It is not atomic: a key that is written
   * meanwhile may stay or go. Rejects with the error of the first key that it cannot delete; call it again to go on.
   */
  deleteAll(options: DeleteAllOptions): Promise<number>;
  /**
   * Yields the latest state of each key that changes, until `break` or `signal` ends it. Reconnects and fails over by
   * itself. Throws if it cannot start, or if a node refuses it for good (400, 401, 403, 404).
   */
  watch(options?: WatchOptions): AsyncGenerator<WatchEvent, void, void>;
  /**
   * A live local copy of the keys with a prefix, or of 1 to 10 keys as in `watch`. Resolves once it is complete. Close
   * it when done.
   */
  mirror(prefixOrKeys: string | readonly string[], options?: MirrorOptions): Promise<OpenMirror>;
  /** Up to 1000 operations, each with its own result. In a plain namespace their keys must differ. */
  batch(
    operations: readonly BatchOperation[],
    options?: BatchOptions,
  ): Promise<readonly BatchResult[]>;
  /**
   * Read-modify-write: passes all live values to `change` and stores its result in their place, which resolves
   * siblings. Return null to delete the key, or undefined to leave it unchanged. In a plain namespace a concurrent
   * write is kept as a sibling. On an atomic key no update is lost: `change` is called again until its write wins.
   * The newest value's expiry, metadata and content type are kept unless the options give others, or the namespace has
   * a default TTL, which renews the expiry.
   */
  update(
    key: string,
    change: (values: readonly GyreValue[]) => Changed<PutValue>,
    options?: UpdateOptions,
  ): Promise<UpdateResult<PutValue> | undefined>;
  /**
   * A `schema` checks the old and the new value, but `change` gets the old one as it is stored: the schema's output may
   * lack fields, or be transformed.
   */
  updateJson<T>(
    key: string,
    change: NoInfer<(value: T | undefined) => Changed<T>>,
    options: UpdateOptions & { readonly schema: Schema<T, unknown> },
  ): Promise<UpdateResult<T> | undefined>;
  /** Like update, for JSON. The write replaces all siblings. */
  updateJson<T = unknown>(
    key: string,
    change: (value: T | undefined) => Changed<T>,
    options?: UpdateOptions & SchemaOption<T>,
  ): Promise<UpdateResult<T> | undefined>;
  /** Sends a raw request, for routes that have no method here. */
  send(request: HttpRequest): Promise<HttpResponse>;
  /**
   * A client with read-your-writes and monotonic reads, on any server and at any consistency level. Its requests run
   * one at a time, and each timeout starts when its request does. Pass a token to resume a session.
   */
  session(token?: string): GyreSession;
  /**
   * A client that reaches only the keys with a prefix, and takes and shows them without it. It refuses `send` and
   * administration. It shares this client's connections, token and session, so make one for each request if you like.
   */
  with(options: WithOptions): GyreClient;
}

export interface GyreSession extends GyreClient {
  /** Pass this to `session()` to resume the session elsewhere. Null before the first response. */
  readonly token: string | null;
  with(options: WithOptions): GyreSession;
}

export type ConsistencyName = "one" | "local-quorum" | "quorum" | "each-quorum" | "all";
export type ConflictName = "majority" | "latest" | "siblings";

/** A replication factor, or one for each region. */
export type Placement =
  { readonly n: number } | { readonly regions: Readonly<Record<string, number>> };

/** A key's partition key is its beginning, up to and including the `depth`-th delimiter. */
export interface PartitionKeyRule {
  /** One ASCII punctuation mark. */
  readonly delimiter: string;
  /** 1 to 7. */
  readonly depth: number;
}

export interface NamespaceOptions extends Omit<CallOptions, "namespace"> {
  /** Default: `plain`. It cannot change later. */
  readonly kind?: NamespaceKind | undefined;
  /** The length of a window. Creating a namespace of counters needs it, and it cannot change later. */
  readonly windowSeconds?: number | undefined;
  /** Keeps keys with the same partition key on the same replicas. It cannot change later. */
  readonly partitionKey?: PartitionKeyRule | undefined;
  /** Not needed: every atomic namespace has transactions. */
  readonly transactions?: boolean | undefined;
  /** A placement policy, by name or spelled out. */
  readonly policy?: string | Placement | undefined;
  readonly conflict?: ConflictName | undefined;
  readonly consistency?: ConsistencyName | undefined;
  /** For puts without an expiry; 0 for never. */
  readonly defaultTtlSeconds?: number | undefined;
  readonly valueBytesMax?: number | undefined;
  /** Lets HTTP caches keep values for this long. */
  readonly maxAgeSeconds?: number | null | undefined;
  /** Forbids sloppy quorums. */
  readonly strict?: boolean | undefined;
  /** The quota for all keys and values together, or null for none. */
  readonly bytesMax?: number | null | undefined;
  /** The rate limit, or null for none. */
  readonly requestsPerSecondPerNode?: number | null | undefined;
  /** Forbids deleting the namespace. */
  readonly protected?: boolean | undefined;
  /** Logs the key and the token's id of each write. */
  readonly auditWrites?: boolean | undefined;
}

/** The settings that can change after a namespace was created. */
export type NamespaceChanges = Omit<
  NamespaceOptions,
  "kind" | "windowSeconds" | "partitionKey" | "transactions" | "policy"
>;

/** A namespace with the settings that are in effect. */
export interface Namespace {
  readonly name: string;
  readonly kind: NamespaceKind;
  /** Only for counters. */
  readonly windowSeconds?: number;
  /** Only if it was created with one. */
  readonly partitionKey?: PartitionKeyRule;
  /** Present from the first transaction on. */
  readonly transactions?: true;
  /** Only while a restore keeps it closed. Calls for its keys then reject with `namespace_restoring`. */
  readonly restoring?: true;
  /** The name of its placement policy. */
  readonly policy: string;
  /** Where that policy puts the copies now. */
  readonly placement?: Placement | null;
  readonly conflict: ConflictName;
  readonly consistency: ConsistencyName;
  readonly defaultTtlSeconds: number;
  readonly valueBytesMax: number;
  readonly maxAgeSeconds: number | null;
  readonly strict: boolean;
  /** Its rate limit, or null for none. */
  readonly requestsPerSecondPerNode?: number | null;
  /** Its quota, or null for none. */
  readonly bytesMax?: number | null;
  readonly protected?: boolean;
  readonly auditWrites?: boolean;
}

export interface ReadOptions extends CallOptions {
  readonly consistency?: ConsistencyName | undefined;
  /** Number of replicas that must respond. Use instead of `consistency`. */
  readonly r?: number | undefined;
  readonly sloppy?: boolean | undefined;
  readonly conflict?: ConflictName | undefined;
  /** Merges siblings. With it, a get fetches all live values and calls this if there are two or more. */
  readonly resolve?: Resolver | undefined;
  /** Bypasses HTTP caches. Set it if you will write what you read, in a namespace with `maxAgeSeconds`. */
  readonly fresh?: boolean | undefined;
  /** Allows a result from the node's cache that is under this many seconds old. `fresh` and sessions override it. */
  readonly stale?: number | undefined;
}

export interface ConditionalReadOptions extends ReadOptions {
  /** The `etag` of an earlier get with the same options. Undefined or null gets the value in any case. */
  readonly ifNoneMatch: string | null | undefined;
}

export interface Unchanged {
  readonly status: "unchanged";
  readonly etag: string;
  readonly context: string | null;
}

export interface GyreStream extends Pick<GyreValue, "contentType" | "metadata" | "expires"> {
  /** Read it to its end or cancel it. It fails with GyreConnectionError if the connection breaks. */
  readonly body: ReadableStream<Uint8Array>;
  readonly etag: string;
  readonly context: string | null;
}

/** Gets the siblings, newest first. Returns one of them, or merged content, which keeps the newest's other fields. */
export type Resolver = (values: readonly GyreValue[]) => GyreValue | PutValue;

export interface WriteOptions extends CallOptions {
  readonly consistency?: ConsistencyName | undefined;
  /** Number of replicas that must acknowledge. Use instead of `consistency`. */
  readonly w?: number | undefined;
  readonly sloppy?: boolean | undefined;
  /** The conflict policy for evaluating `ifMatch`. Use that of the get that returned the ETag. */
  readonly conflict?: ConflictName | undefined;
  /** The causal context from an earlier response. If absent or null, the write is blind. Undefined is a TypeError. */
  readonly context?: string | null;
  /** An ETag, or "*" for any value. Undefined and null are a TypeError, as they would make the write unconditional. */
  readonly ifMatch?: string | null;
  /** Usually "*": the key must be missing. Undefined and null are a TypeError. */
  readonly ifNoneMatch?: string | null;
  /** Up to 64 bytes. Lets the client retry the write after a lost response, until another write has replaced it. */
  readonly idempotencyKey?: string | undefined;
  /** For atomic keys: numbers the writes that share an `idempotencyKey`, which must be sent one after another. */
  readonly sequence?: number | undefined;
  /**
   * For atomic keys: when the write was first sent, in ms since 1970. Store it with your `idempotencyKey`, and pass the
   * same time in every repeat. A repeat that comes too late is then refused with `receipt_dropped`, and not applied
   * again.
   */
  readonly issuedMs?: number | undefined;
}

/** Counters take no conditions, bounds, expiry or idempotency key. */
export interface AddOptions extends WriteOptions {
  /** If the sum would be lower, nothing is added: `precondition_failed` with the reason `out_of_range`. */
  readonly min?: number | undefined;
  /** Like `min`. */
  readonly max?: number | undefined;
  /**
   * The amount counts for this long, so the sum is that of a sliding window, and the result's `expires` is when it next
   * falls. Not with `min` or an expiry, or in a batch.
   */
  readonly windowMs?: number | undefined;
  /** With `windowMs`: the time of the add, in ms since 1970. Default: the cluster's. */
  readonly atMs?: number | undefined;
  /** Seconds from now. Applies only if the add creates the key. */
  readonly ttl?: number | undefined;
  /** Unix seconds; null for never. Use instead of `ttl`. */
  readonly expires?: number | null | undefined;
}

export interface AddResult {
  /** The number after the add. For a counter, the sum that the responding node knows. */
  readonly value: number;
  /** Null for a counter. */
  readonly revision: number | null;
  /** Null for a counter. */
  readonly etag: string | null;
  /** Unix seconds; null for never. For a counter, the end of the window. */
  readonly expires: number | null;
}

/** `ttl` is in seconds from now, and 0 means never. `expires` is in Unix seconds. */
export type TouchOptions = WriteOptions & {
  /** Nothing changes unless the value has fewer seconds left. The result then shows the key as it is. */
  readonly ifTtlBelow?: number | undefined;
} & ({ readonly ttl: number } | { readonly expires: number | null });

export interface TouchResult {
  readonly revision: number;
  readonly etag: string;
  /** Unix seconds; null for never. */
  readonly expires: number | null;
}

export type TouchedValue = GyreValue & TouchResult;

export interface TakenValue extends GyreValue {
  readonly revision: number;
}

export interface PutOptions extends WriteOptions {
  /** Seconds from now, fractions allowed; 0 for never. */
  readonly ttl?: number | undefined;
  /** Unix seconds; null for never. Use instead of `ttl`. */
  readonly expires?: number | null | undefined;
  /** Default: application/octet-stream. */
  readonly contentType?: string | null | undefined;
  /** Any JSON value, up to 1024 bytes when serialized. */
  readonly metadata?: unknown;
}

/** The new value of a key. Null deletes the key; undefined leaves it unchanged. */
export type Changed<T> = T | null | undefined | Promise<T | null | undefined>;

export interface UpdateOptions extends Omit<PutOptions, "context"> {
  /** Merges siblings first, so that `change` gets at most one value. */
  readonly resolve?: Resolver | undefined;
  /**
   * Writes only if the key has not changed since it was read, and otherwise calls `change` again, until the timeout.
   * Default: true, unless there is a `resolve`, or the consistency is `one`, `local-quorum` or `w: 1`. Without it,
   * concurrent updates become siblings.
   */
  readonly ifUnchanged?: boolean | undefined;
}

export type GetResult =
  | {
      readonly status: "found";
      readonly value: GyreValue;
      readonly etag: string;
      readonly context: string | null;
      /** Number of live siblings. The conflict policy chose `value` among them. */
      readonly siblings: number;
      /** As in WriteResult. */
      readonly revision?: number;
    }
  /** `context` is set if the key was deleted or has expired. A put with that context replaces the tombstone. */
  | { readonly status: "missing"; readonly context: string | null }
  /** Two or more live values, newest first. Occurs only with the conflict policy `siblings`. */
  | {
      readonly status: "siblings";
      readonly values: readonly GyreValue[];
      readonly etag: string;
      readonly context: string | null;
    };

/** One result for each key. */
export type GetResults<Keys extends readonly string[]> = {
  readonly [Index in keyof Keys]: GetResult;
};

export interface WriteResult {
  /** Null if the key has other siblings after the write. Get the key before the next put. */
  readonly context: string | null;
  readonly etag: string | null;
  readonly siblings: number;
  /** Only for an atomic key. It rises with every change, also across deletes, so it serves as a fencing token. */
  readonly revision?: number;
}

export interface UpdateResult<T> extends WriteResult {
  /** What the update function returned and was written. Null if the key was deleted. */
  readonly value: T | null;
}

export interface ListPageOptions extends CallOptions {
  readonly prefix?: string | undefined;
  /** Inclusive. */
  readonly start?: string | undefined;
  /** Exclusive. */
  readonly end?: string | undefined;
  readonly reverse?: boolean | undefined;
  /** The most keys that one request fetches. The default and maximum is 1000. */
  readonly pageSize?: number | undefined;
  /** `pageSize` as the HTTP API names it, 1 to 1000. Only `listPage` takes it. */
  readonly limit?: number | undefined;
  readonly cursor?: string | undefined;
  /** Defaults to "quorum", whatever the namespace's level is. */
  readonly consistency?: ConsistencyName | undefined;
  readonly conflict?: ConflictName | undefined;
  /** Returns each key's value too. Pages then end early at 4 MiB, or at the namespace's rate limit. */
  readonly values?: boolean | undefined;
}

export interface ListOptions extends Omit<ListPageOptions, "limit"> {
  /** Ends the list after this many keys. Default: no bound. */
  readonly maxKeys?: number | undefined;
}

export interface ListValuesOptions extends ListOptions {
  readonly values: true;
}

export interface ListedKey {
  readonly name: string;
  /** Unix seconds. */
  readonly expiration?: number;
  readonly metadata?: unknown;
  /** Size of the value in bytes. */
  readonly size: number;
}

/** A key with its value. With `conflict: "siblings"`, that is the newest of `values`. */
export interface ListedValue extends Omit<ListedKey, "metadata">, GyreValue {
  /** Null if `values` has more than one. */
  readonly etag: string | null;
  /** For the next write of the key. Null for a counter. */
  readonly context: string | null;
  /** Number of live siblings. */
  readonly siblings: number;
  /** Only for an atomic key. */
  readonly revision?: number;
  /** The values that the conflict policy chose, newest first. */
  readonly values: readonly GyreValue[];
}

export interface ListPage<Key = ListedKey> {
  readonly keys: readonly Key[];
  readonly complete: boolean;
  readonly cursor?: string;
}

/** `start` and `end` must begin with `prefix`. `timeoutMs` applies to each request, and `signal` to the whole call. */
export interface CountOptions
  extends CallOptions,
    Pick<ListOptions, "prefix" | "start" | "end" | "consistency" | "conflict"> {
  /** Gets the number of keys so far. If it returns a promise, the call waits for that. If it throws, the call ends. */
  readonly onProgress?: ((keys: number) => unknown) | undefined;
}

/** `consistency` applies to the lists and to the deletes. A bound that is present but undefined is a TypeError. */
export interface DeleteAllOptions extends CountOptions {
  /** Allows an empty or missing `prefix`. It does not widen one that is given. */
  readonly all?: boolean | undefined;
  /** Allows a `prefix` that ends in a letter or digit, although `user:4` also selects `user:42:cart`. */
  readonly allowPartialPrefix?: boolean | undefined;
  readonly sloppy?: boolean | undefined;
}

/** As in WriteOptions. */
interface BatchConditions {
  readonly context?: string | null;
  readonly ifMatch?: string | null;
  readonly ifNoneMatch?: string | null;
  readonly idempotencyKey?: string;
  readonly sequence?: number;
  readonly issuedMs?: number;
}

export type BatchOperation =
  | { readonly op: "get"; readonly key: string }
  | ({
      readonly op: "put";
      readonly key: string;
      readonly ttl?: number;
      readonly expires?: number | null | undefined;
      readonly metadata?: unknown;
      readonly contentType?: string;
    } & BatchContent &
      BatchConditions)
  | ({ readonly op: "delete" | "take"; readonly key: string } & BatchConditions)
  | ({
      readonly op: "add";
      readonly key: string;
      readonly by: number;
      readonly min?: number;
      readonly max?: number;
      readonly ttl?: number;
      readonly expires?: number | null | undefined;
    } & BatchConditions)
  | ({
      readonly op: "touch";
      readonly key: string;
      readonly ifTtlBelow?: number;
      readonly ttl?: number;
      readonly expires?: number | null | undefined;
    } & BatchConditions);

type BatchContent =
  | {
      /** Bytes, or a base64 string. */
      readonly value: string | Uint8Array;
      readonly text?: undefined;
    }
  | { readonly text: string; readonly value?: undefined }
  /** Stored as by `putJson`. */
  | { readonly json: unknown; readonly text?: undefined; readonly value?: undefined };

/**
 * The result of one operation, with the status of the equivalent single request. Results come in the order of the
 * operations. Reading a result that has no value throws its error.
 */
export interface BatchResult extends Readable {
  readonly status: number;
  /** Base64. */
  readonly value?: string;
  readonly context?: string;
  readonly etag?: string;
  readonly metadata?: unknown;
  readonly contentType?: string;
  /** Unix seconds. */
  readonly expires?: number;
  /** Only for an atomic key. */
  readonly revision?: number;
  /** The result of an add. */
  readonly number?: number;
  /** The problem document, if the operation failed. */
  readonly error?: Readonly<Record<string, unknown>>;
}

export interface BatchOptions extends CallOptions {
  readonly consistency?: ConsistencyName | undefined;
  readonly conflict?: ConflictName | undefined;
  readonly sloppy?: boolean | undefined;
}
