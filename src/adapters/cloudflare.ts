/** The entry point of gyre/cloudflare: a Workers KV binding for any runtime, on top of the client. */

import type { GyreError } from "../client/contract/errors.ts";
import { worldOf } from "../client/coordination/algorithm.ts";
import { wallMsOf } from "../client/transport/system-world.ts";
import {
  ENTRY_POINT,
  parseKey,
  parsePut,
  parseValue,
  type Refusal,
} from "./cloudflare/arguments.ts";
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
  const connection = connect(options, ENTRY_POINT);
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
      await call("PUT", () =>
        client.put(parseKey(key), parseValue(value), {
          namespace,
          ...parsePut(given, wallMsOf(worldOf(client))),
        }),
      );
    },
    async delete(key) {
      await call("DELETE", () => client.delete(parseKey(key), { namespace }));
    },
    list: (given) => call("GET", () => readPage(connection, given)),
  } as GyreKVNamespace;
}

/** Words a refusal as a binding does. */
async function call<T>(method: string, act: () => Promise<T>): Promise<T> {
  try {
    return await act();
  } catch (cause) {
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
