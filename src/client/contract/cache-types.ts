/** The public types of `getOrSet`. */
import type { CallOptions } from "./call-options.ts";
import type { Schema } from "./schema.ts";

export interface GetOrSetOptions extends CallOptions {
  /** How long a loaded value is kept, in seconds; 0 for ever. */
  readonly ttl: number;
  /** For each request, in ms. After it the call goes on without the store. Default: 2 s. It does not limit `load`. */
  readonly timeoutMs?: number | undefined;
}

export interface CacheMethods {
  /**
   * The key's JSON value. If it has none, calls `load`, and stores the result unless the key was written or deleted
   * meanwhile. Concurrent callers share one load, and each gets its own copy. Undefined is returned but not stored.
   * If the store is full or unreachable, the call still returns what `load` does.
   */
  getOrSet<T>(
    key: string,
    load: () => T | PromiseLike<T>,
    options: GetOrSetOptions & { readonly schema?: undefined },
  ): Promise<T>;
  /** Returns the schema's output. A cached value that fails it counts as missing, and a loaded one is an error. */
  getOrSet<Input, Output>(
    key: string,
    load: () => NoInfer<Input> | PromiseLike<NoInfer<Input>>,
    options: GetOrSetOptions & { readonly schema: Schema<Input, Output> },
  ): Promise<Output>;
  /** The same for a load that may find nothing. */
  getOrSet<Input, Output>(
    key: string,
    load: () => NoInfer<Input> | undefined | PromiseLike<NoInfer<Input> | undefined>,
    options: GetOrSetOptions & { readonly schema: Schema<Input, Output> },
  ): Promise<Output | undefined>;
}
