/** The shape of a Workers KV binding, declared here so that users need no package of Cloudflare's. */

/** A type's name, or options with it. `cacheTtl` allows a cached result of that age in seconds, at least 30. */
export type KVReadAs<Type> = Type | { readonly type: Type; readonly cacheTtl?: number };
type AsText = "text" | { readonly type?: "text" | undefined; readonly cacheTtl?: number };

/** Streams are described by shape, because each runtime's types declare a ReadableStream of their own. */
export type KVValue = string | ArrayBuffer | ArrayBufferView | { getReader(): unknown };

export interface KVPutOptions {
  /** Unix seconds, at least 60 s from now. */
  readonly expiration?: number;
  /** Seconds from now, at least 60. Overrides `expiration`. */
  readonly expirationTtl?: number;
  /** Any JSON value, up to 1024 bytes when serialized. */
  readonly metadata?: unknown;
}

export interface KVListOptions {
  /** Keys per page. The default and maximum is 1000. */
  readonly limit?: number;
  readonly prefix?: string | null;
  /** From the previous page. Valid for an hour, with the same prefix. */
  readonly cursor?: string | null;
}

export interface KVListedKey<Metadata = unknown> {
  name: string;
  /** Unix seconds. */
  expiration?: number;
  metadata?: Metadata;
}

export type KVPage<Metadata = unknown> =
  | {
      list_complete: false;
      keys: KVListedKey<Metadata>[];
      cursor: string;
      cacheStatus: string | null;
    }
  | { list_complete: true; keys: KVListedKey<Metadata>[]; cacheStatus: string | null };

export interface KVEntry<Value, Metadata> {
  value: Value | null;
  metadata: Metadata | null;
  cacheStatus: string | null;
}

/** Assignable to `KVNamespace` of @cloudflare/workers-types. A missing key reads as null. */
export interface GyreKVNamespace {
  get(key: string, as?: AsText): Promise<string | null>;
  get<Value = unknown>(key: string, as?: KVReadAs<"json">): Promise<Value | null>;
  get(key: string, as?: KVReadAs<"arrayBuffer">): Promise<ArrayBuffer | null>;
  get<Stream = ReadableStream<Uint8Array>>(
    key: string,
    as?: KVReadAs<"stream">,
  ): Promise<Stream | null>;
  /** 1 to 100 keys, with up to 25 MiB in total. */
  get(keys: readonly string[], as?: AsText): Promise<Map<string, string | null>>;
  get<Value = unknown>(
    keys: readonly string[],
    as?: KVReadAs<"json">,
  ): Promise<Map<string, Value | null>>;

  getWithMetadata<Metadata = unknown>(key: string, as?: AsText): Promise<KVEntry<string, Metadata>>;
  getWithMetadata<Value = unknown, Metadata = unknown>(
    key: string,
    as: KVReadAs<"json">,
  ): Promise<KVEntry<Value, Metadata>>;
  getWithMetadata<Metadata = unknown>(
    key: string,
    as: KVReadAs<"arrayBuffer">,
  ): Promise<KVEntry<ArrayBuffer, Metadata>>;
  getWithMetadata<Metadata = unknown, Stream = ReadableStream<Uint8Array>>(
    key: string,
    as: KVReadAs<"stream">,
  ): Promise<KVEntry<Stream, Metadata>>;
  /** As in a Worker, and despite these types, a missing key maps to null and entries have no `cacheStatus`. */
  getWithMetadata<Metadata = unknown>(
    keys: readonly string[],
    as?: AsText,
  ): Promise<Map<string, KVEntry<string, Metadata>>>;
  getWithMetadata<Value = unknown, Metadata = unknown>(
    keys: readonly string[],
    as?: KVReadAs<"json">,
  ): Promise<Map<string, KVEntry<Value, Metadata>>>;

  /** Replaces the value, the metadata and the expiry. */
  put(key: string, value: KVValue, options?: KVPutOptions): Promise<void>;
  /** Succeeds also if the key is missing. */
  delete(key: string): Promise<void>;
  /** One page of keys, sorted by their UTF-8 bytes. Only the last page may be short. */
  list<Metadata = unknown>(options?: KVListOptions): Promise<KVPage<Metadata>>;
}
