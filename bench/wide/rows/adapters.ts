/** The adapters, inside the libraries that they are made for. */
import { strict as assert } from "node:assert";
import { createRequire } from "node:module";
import { promisify } from "node:util";
import { ensureConformance } from "../../../scripts/packages/ensure.mjs";
import type { BaseStore } from "../../../src/adapters/express-session.ts";
import type { GyreClient } from "../../../src/client/client.ts";
import {
  expectLength,
  KEYS,
  keyOf,
  namesOf,
  once,
  repeat,
  SMALL,
  short,
  textOf,
  VALUE,
} from "../calls.ts";
import { filled, namespaceOf, write } from "../data.ts";
import type { Gyre } from "../gyre.ts";
import type { Row } from "../row.ts";

interface Keyv {
  get(key: string): Promise<unknown>;
  set(key: string, value: string, ttlMs: number): Promise<boolean>;
  clear(): Promise<void>;
}

interface Storage {
  getItem(key: string): Promise<unknown>;
  setItem(key: string, value: string): Promise<void>;
  getKeys(): Promise<string[]>;
}

/** The parts that are used here. The packages' own types are absent until a run has installed them. */
interface Libraries {
  keyv: { Keyv: new (options: { store: unknown; namespace: string }) => Keyv };
  unstorage: { createStorage(options: { driver: unknown }): Storage };
  "express-session": { Store: abstract new () => BaseStore };
}

const HOUR_MS = 3_600_000;
const MANIFEST = new URL("../../../test/campaigns/conformance/package.json", import.meta.url);

let installed: Promise<unknown> | undefined;

async function library<Name extends keyof Libraries>(name: Name): Promise<Libraries[Name]> {
  installed ??= ensureConformance();
  await installed;
  return createRequire(MANIFEST)(name);
}

const plainOf = (gyre: Gyre): Promise<GyreClient> => namespaceOf(gyre, "adapters", "plain");

async function keyvOf(gyre: Gyre, namespace: string): Promise<Keyv> {
  const store = gyre.module("adapters/keyv.ts").createKeyvStore({ client: await plainOf(gyre) });
  return new (await library("keyv")).Keyv({ store, namespace });
}

async function storageOf(gyre: Gyre, client: GyreClient, prefix: string): Promise<Storage> {
  const driver = gyre.module("adapters/unstorage.ts").createDriver({ client, prefix });
  return (await library("unstorage")).createStorage({ driver });
}

type Calls<Name extends string> = Record<
  Name | "set" | "get",
  (serial: number) => Promise<unknown>
>;

/** A row for each of these calls, after `set` has stored the usual keys. */
function callRows<Name extends string>(
  adapter: string,
  names: readonly Name[],
  open: (gyre: Gyre) => Promise<Calls<Name>>,
): Row[] {
  const opened = once(async (gyre: Gyre) => {
    const calls = await open(gyre);
    await repeat(KEYS, SMALL.callers, calls.set);
    return calls;
  });
  return names.map((name) => ({
    name: `${adapter}-${name}`,
    ...SMALL,
    gyre: async (gyre) => ({ call: (await opened(gyre))[name] }),
  }));
}

function clearRow(count: number): Row {
  return {
    name: `keyv-clear-${short(count)}/key`,
    keys: count,
    isMeasuredOnce: count > 100,
    async gyre(gyre) {
      const client = await plainOf(gyre);
      await library("keyv");
      return {
        prepare: (serial) => write(client, namesOf(`keyv:c${serial}:`, count)),
        call: async (serial) => (await keyvOf(gyre, `c${serial}`)).clear(),
        close: () => expectLength(client.list({ prefix: "keyv:c", end: "keyv:c:" }), 0),
      };
    },
  };
}

function getKeysRow(count: number): Row {
  return {
    name: `unstorage-getKeys-${short(count)}/key`,
    keys: count,
    async gyre(gyre) {
      const storage = await storageOf(gyre, await filled(gyre, count), "k:");
      return { call: () => expectLength(storage.getKeys(), count) };
    },
  };
}

export const ADAPTER_ROWS: readonly Row[] = [
  ...callRows("keyv", ["get", "set"], async (gyre) => {
    const keyv = await keyvOf(gyre, "values");
    return {
      get: async (serial) => assert(await keyv.get(keyOf(serial))),
      set: async (serial) => assert(await keyv.set(keyOf(serial), textOf(serial), HOUR_MS)),
    };
  }),
  ...[100, 10_000].map(clearRow),
  ...callRows("unstorage", ["get", "set"], async (gyre) => {
    const storage = await storageOf(gyre, await plainOf(gyre), "items:");
    return {
      get: async (serial) => assert(await storage.getItem(keyOf(serial))),
      set: (serial) => storage.setItem(keyOf(serial), VALUE + serial),
    };
  }),
  ...[1_000, 100_000].map(getKeysRow),
  ...callRows("express-session", ["get", "set", "touch"], async (gyre) => {
    const client = await namespaceOf(gyre, "atomic", "atomic");
    const { createSessionStore } = gyre.module("adapters/express-session.ts");
    const store = createSessionStore(await library("express-session"), { client });
    const session = () => ({
      cookie: { originalMaxAge: HOUR_MS, expires: new Date(Date.now() + HOUR_MS) },
      user: VALUE,
    });
    const [get, set, touch] = [promisify(store.get), promisify(store.set), promisify(store.touch)];
    return {
      get: async (serial) => assert(await get(keyOf(serial))),
      set: (serial) => set(keyOf(serial), session()),
      touch: (serial) => touch(keyOf(serial), session()),
    };
  }),
  ...callRows("KVNamespace", ["get", "set"], async (gyre) => {
    const { createKVNamespace } = gyre.module("adapters/cloudflare.ts");
    const kv = createKVNamespace({ client: gyre.client, namespace: "default" });
    return {
      get: async (serial) => assert(await kv.get(keyOf(serial))),
      set: (serial) => kv.put(keyOf(serial), textOf(serial)),
    };
  }),
];
