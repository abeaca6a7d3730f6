/** The entry point of gyre-client/cloudflare: a Workers KV binding for any runtime, on top of the client. */

import type { GyreError } from "../client/contract/errors.ts";
import type { ByteStream, Bytes } from "../client/contract/wire.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { wallMsOf } from "../client/transport/system-world.ts";
import { isStream } from "../client/transport/upload.ts";
import { parseKey, parsePut, parseValue, type Refusal } from "./cloudflare/arguments.ts";
import { readMany, readOne, readPage } from "./cloudflare/reads.ts";
import type { GyreKVNamespace } from "./cloudflare/types.ts";
import { type ConnectionOptions, connect } from "./keyspace/connection.ts";

export type * from "./cloudflare/types.ts";

export type KVNamespaceOptions = ConnectionOptions;

/** A binding never fails with these. Like the server's own binding protocol, the adapter reports 400 instead. */
const NATIVE_STATUSES: ReadonlySet<unknown> = new Set([404, 409, 422]);

/**
 * An object that can replace `env.KV`, with the limits of Workers KV. A refused call rejects with an Error such as
 * "KV PUT failed: 413 ...", whose `cause` is the GyreError if the server refused. Connection errors pass unchanged.
 * @throws TypeError for wrong options.
 */
export function createKVNamespace(options: KVNamespaceOptions): GyreKVNamespace {
  const connection = connect(options, "gyre-client/cloudflare");
  const { client, namespace } = connection;
  return {
    async get(key: unknown, as?: unknown) {
      if (!Array.isArray(key)) return (await call("GET", () => readOne(connection, key, as))).value;
      const entries = await call("GET_BULK", () => readMany(connection, key, as));
      return new Map([...entries].map(([name, entry]) => [name, entry?.value ?? null]));
    },
    async getWithMetadata(key: unknown, as?: unknown) {
      if (Array.isArray(key)) return await call("GET_BULK", () => readMany(connection, key, as));
      return { ...(await call("GET", () => readOne(connection, key, as))), cacheStatus: null };
    },
    async put(key, value, given) {
      const foreign = new Set<unknown>();
      const put = () =>
        client.put(parseKey(key), noteFailures(parseValue(value), foreign), {
          namespace,
          ...parsePut(given, wallMsOf(worldOf(client))),
        });
      await call("PUT", put, foreign);
    },
    async delete(key) {
      await call("DELETE", () => client.delete(parseKey(key), { namespace }));
    },
    list: (given) => call("GET", () => readPage(connection, given)),
  } as GyreKVNamespace;
}

/** Adds what a stream throws to `failures`. Like the client, it locks the stream only once it is put. */
function noteFailures(value: Bytes | ByteStream, failures: Set<unknown>): Bytes | ByteStream {
  if (!isStream(value)) return value;
  const noting = async <T>(read: () => Promise<T>): Promise<T> => {
    try {
      return await read();
    } catch (error) {
      failures.add(error);
      throw error;
    }
  };
  const iterate = (): AsyncIterator<unknown> => {
    const { next, cancel } = sourceOf(value);
    return { next: () => noting(next), return: cancel } as AsyncIterator<unknown>;
  };
  return { [Symbol.asyncIterator]: iterate } as ByteStream;
}

function sourceOf(stream: ByteStream): { next(): Promise<unknown>; cancel(): unknown } {
  if ("getReader" in stream) {
    const reader = stream.getReader();
    return { next: () => reader.read(), cancel: () => reader.cancel() };
  }
  const iterator = stream[Symbol.asyncIterator]();
  return { next: () => iterator.next(), cancel: () => iterator.return?.() };
}

/** Words a refusal as a binding does. `foreign` has the application's own errors, which may look like one. */
async function call<T>(
  method: string,
  act: () => Promise<T>,
  foreign?: ReadonlySet<unknown>,
): Promise<T> {
  try {
    return await act();
  } catch (cause) {
    if (foreign?.has(cause)) throw cause;
    // By name, because a shared client may come from the package's other build, with its own GyreError.
    const { name, status, message, indeterminate } = Object(cause) as Partial<
      Refusal | GyreError
    > & { readonly indeterminate?: boolean };
    if (name !== "Refusal" && name !== "GyreError") throw cause;
    const shown = NATIVE_STATUSES.has(status) ? 400 : status;
    const error = new Error(`KV ${method} failed: ${shown} ${message}`, { cause });
    throw indeterminate ? Object.assign(error, { indeterminate }) : error;
  }
}
