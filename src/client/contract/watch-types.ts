/** The public types of `watch` and `mirror`. */

import type { Disposes } from "./disposal.ts";
import type { GyreConnectionError, GyreError } from "./errors.ts";
import type { SchemaOption } from "./schema.ts";
import type { GyreValue } from "./value.ts";

interface StreamOptions {
  readonly namespace?: string | undefined;
  /**
   * Seconds between `sync` events, 1 to 30. Default: 5. After three silent beats the client tries the next server. It
   * waits at least 15 s while it catches up, and longer while all servers fail.
   */
  readonly beat?: number | undefined;
  /**
   * Attempts after the first, until the first `sync`; each endpoint gets at least one. Default: the client's. After
   * that `sync` the client never gives up.
   */
  readonly retries?: number | undefined;
  /** Called before each reconnect that a failure caused. For logs and metrics. */
  readonly onRetry?: ((error: GyreError | GyreConnectionError) => void) | undefined;
  /** Ends the loop of a watch without an error, and closes a mirror. */
  readonly signal?: AbortSignal | undefined;
}

export interface WatchOptions extends StreamOptions {
  /** Default: the whole namespace. */
  readonly prefix?: string | undefined;
  /** One key. Use instead of `prefix`. */
  readonly key?: string | undefined;
  /**
   * 1 to 10 keys. Use instead of `prefix`. Each holds a connection, of which a Worker has six, and so has a browser
   * over HTTP/1.1.
   */
  readonly keys?: readonly string[] | undefined;
  /** Begins with `reset` and the state of every key, unless `lastEventId` can be resumed. */
  readonly state?: boolean | undefined;
  /** Lets that state omit deleted and expired keys, which is faster. */
  readonly omitDeleted?: boolean | undefined;
  /** Includes values of up to 256 KiB. */
  readonly values?: boolean | undefined;
  /** False: no `delete` when a key expires. */
  readonly expiries?: boolean | undefined;
  /** The `id` of the last `sync` that an earlier watch of the same keys has handled. */
  readonly lastEventId?: string | undefined;
}

export type WatchEvent = WatchPut | WatchDelete | WatchSync | WatchReset;

/** The latest state of a key. It may be a repeat: compare `etag`. */
export interface WatchPut {
  readonly type: "put";
  readonly key: string;
  readonly etag: string;
  /** Size of the value in bytes. */
  readonly size: number;
  readonly contentType: string;
  readonly siblings: number;
  /** Unix seconds. */
  readonly expiration?: number;
  readonly metadata?: unknown;
  /** Only for an atomic key. */
  readonly revision?: number;
  /** Only with `values`, and up to 256 KiB. */
  readonly value?: GyreValue;
}

export interface WatchDelete {
  readonly type: "delete";
  readonly key: string;
  readonly expired?: boolean;
  /** Only for an atomic key. */
  readonly revision?: number;
}

/** Every write that a majority of its replicas had acknowledged before this time has been reported. */
export interface WatchSync {
  readonly type: "sync";
  /** Pass it as `lastEventId` to resume from here, at any node. */
  readonly id: string;
  /** The time, by this machine's `Date.now()`. */
  readonly timeMs: number;
  /** The same time, by `performance.now()`. */
  readonly monotonicMs: number;
}

/** Changes may have been missed. With `state`, drop at the next `sync` each key that no event has named since. */
export interface WatchReset {
  readonly type: "reset";
}

export interface MirrorOptions extends StreamOptions {
  /**
   * Reads throw GyreMirrorError while `ageMs` is above this. Default: no bound. It must exceed a beat and a second, and
   * lowers the default `beat` to a fifth of itself.
   */
  readonly maxStaleMs?: number | undefined;
  /** The mirror fails if its keys, values and metadata outgrow this. Default: 64 MiB. */
  readonly maxBytes?: number | undefined;
}

/**
 * A local copy of the keys with a prefix, or of named keys. Reads take whole keys, prefix included. They throw
 * GyreMirrorError rather than give a wrong result.
 */
export interface GyreMirror {
  /** Undefined if the key is missing or has expired. `bytes` is a copy; `metadata` and `json()` are frozen. */
  get(key: string): GyreValue | undefined;
  getText(key: string): string | undefined;
  /**
   * Parsed once and deeply frozen, because all callers share it. With a `schema`, which must be synchronous, each call
   * parses and validates its own copy. @throws SyntaxError if the value is not JSON.
   */
  getJson<T = unknown>(key: string, options?: SchemaOption<unknown, T>): Readonly<T> | undefined;
  /** The live keys, in no particular order. */
  keys(): string[];
  /** The mirror has every write that a majority of its replicas had acknowledged this long ago. */
  readonly ageMs: number;
  /** Calls `listener` after a key was put, deleted or found expired. The result removes the listener. */
  onChange(listener: (key: string) => void): () => void;
  /** Resolves once the mirror has every write acknowledged before this call. It reconnects to learn that at once. */
  synced(options?: { readonly signal?: AbortSignal | undefined }): Promise<void>;
  /** Resolves after `close`. Rejects if the mirror ends for good, as when its token is revoked. */
  readonly closed: Promise<void>;
  /** Ends the connection. Reads throw from now on. */
  close(): void;
}

/** What `client.mirror` returns: `await using` closes it. */
export type OpenMirror = GyreMirror & Disposes;
