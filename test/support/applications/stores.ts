/** The ways in which an application sets, gets and deletes a key without conditions. */
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createKeyv5Store, createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import {
  type BatchOperation,
  type BatchResult,
  type GyreClient,
  GyreError,
} from "../../../src/client/client.ts";

/** Its methods reject with the client's errors. */
export interface Store {
  readonly name: string;
  /** What precedes a key in the client's namespace. */
  readonly prefix: string;
  /** The stored value may wrap the text, but must contain it. */
  set(key: string, text: string): Promise<unknown>;
  get(key: string): Promise<string | null | undefined>;
  delete(key: string): Promise<unknown>;
}

/** Sends the operation in a batch, beside a get of another key. Rejects as the single call would. */
export async function inBatch(client: GyreClient, operation: BatchOperation): Promise<void> {
  const results = await client.batch([{ op: "get", key: "unwritten" }, operation]);
  const result = results[1] as BatchResult;
  // Reading a result without a value throws its error.
  if (result.error !== undefined) result.text();
}

/** All of these use the same keys. REQUIRES: a key ends with "/key", and no other key begins like it. */
export function clientStores(client: GyreClient): Store[] {
  const single: Store = {
    name: "client",
    prefix: "",
    set: (key, text) => client.put(key, text),
    get: (key) => client.getText(key),
    delete: (key) => client.delete(key),
  };
  return [
    single,
    {
      ...single,
      name: "batch",
      set: (key, text) => inBatch(client, { op: "put", key, text }),
      delete: (key) => inBatch(client, { op: "delete", key }),
    },
    {
      ...single,
      name: "deleteAll",
      delete: (key) => client.deleteAll({ prefix: key.slice(0, -"key".length) }),
    },
  ];
}

/** Workers KV has errors of its own, whose cause is the server's. */
function throwCause(error: Error): never {
  throw error.cause instanceof GyreError ? error.cause : error;
}

/** The adapters for plain namespaces, called as their host libraries call them. */
export function adapterStores(client: GyreClient): Store[] {
  const keyv = createKeyvStore({ client });
  const keyv5 = createKeyv5Store({ client, prefix: "keyv5:" });
  const driver = createDriver({ client });
  const kv = createKVNamespace({ client });
  return [
    {
      name: "keyv",
      prefix: "keyv::",
      set: (key, text) => keyv.set(key, text),
      get: (key) => keyv.get(key),
      delete: (key) => keyv.delete(key),
    },
    {
      name: "keyv 5",
      prefix: "keyv5::",
      set: (key, text) => keyv5.set(key, text),
      get: (key) => keyv5.get(key),
      delete: (key) => keyv5.deleteMany([key]),
    },
    {
      name: "unstorage",
      prefix: "unstorage:",
      set: (key, text) => driver.setItem(key, text),
      get: (key) => driver.getItem(key),
      delete: (key) => driver.removeItem(key),
    },
    {
      name: "Workers KV",
      prefix: "",
      set: (key, text) => kv.put(key, text).catch(throwCause),
      get: (key) => kv.get(key).catch(throwCause),
      delete: (key) => kv.delete(key).catch(throwCause),
    },
  ];
}
