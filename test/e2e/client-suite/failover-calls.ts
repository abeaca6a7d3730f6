/** The calls of the failover suite. Each begins with the request that it is named for, and checks its own result. */
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createSessionStore } from "../../../src/adapters/express-session.ts";
import type { ConnectionOptions } from "../../../src/adapters/keyspace/connection.ts";
import { createKeyv5Store } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import type { ClientOptions, GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { withLock } from "../../../src/client/coordination/lock.ts";
import { same } from "./context.ts";

export const OLD = "old";
const NEW = "new";

/** Each function returns the shared client, or makes a new one. */
export interface Clients {
  gyre(): GyreClient;
  /** The options of an adapter. */
  connection(): ConnectionOptions;
}

export interface Call {
  /** `plain` is a put or delete that may only be repeated if its node is unreachable. */
  readonly kind: "repeatable" | "plain" | "counter";
  readonly options?: Partial<ClientOptions>;
  /** The key holds OLD beforehand. */
  readonly needsValue?: true;
  /** What the key holds once the call has taken effect; "" if it is deleted. */
  readonly result?: string;
  run(clients: Clients, key: string): Promise<unknown>;
}

const ATOMIC = { namespace: "atomic" };
const TRANSACTIONS = { namespace: "transactions" };

/** Stands in for the class of express-session, which needs Node. */
class Store {
  createSession(_request: object, data: object): object {
    return data;
  }

  emit(): boolean {
    return false;
  }
}

export const CALLS: Readonly<Record<string, Call>> = {
  get: {
    kind: "repeatable",
    needsValue: true,
    run: async ({ gyre }, key) => same(await gyre().getText(key), OLD),
  },
  put: { kind: "plain", result: NEW, run: ({ gyre }, key) => gyre().put(key, NEW) },
  delete: {
    kind: "plain",
    needsValue: true,
    result: "",
    run: ({ gyre }, key) => gyre().delete(key),
  },
  "conditional put": {
    kind: "plain",
    result: NEW,
    run: ({ gyre }, key) => gyre().put(key, NEW, { ifNoneMatch: "*" }),
  },
  batch: {
    kind: "plain",
    result: NEW,
    run: async ({ gyre }, key) => {
      const results = await gyre().batch([
        { op: "put", key, text: NEW },
        { op: "delete", key: `${key}other` },
      ]);
      same(
        results.map(({ status }) => status),
        [204, 204],
      );
    },
  },
  "coalesced puts": {
    kind: "plain",
    options: { coalesce },
    result: NEW,
    run: ({ gyre }, key) => {
      const client = gyre();
      return Promise.all([client.put(key, NEW), client.put(`${key}other`, NEW)]);
    },
  },
  "atomic add": {
    kind: "repeatable",
    options: ATOMIC,
    result: "1",
    run: async ({ gyre }, key) => same((await gyre().add(key)).value, 1),
  },
  transaction: {
    kind: "repeatable",
    options: TRANSACTIONS,
    result: "1",
    run: async ({ gyre }, key) => {
      const other = `${key}other`;
      same((await gyre().transaction().add(key).check(other, null).add(other).commit()).ok, true);
    },
  },
  "getTogether, in transact": {
    kind: "repeatable",
    options: TRANSACTIONS,
    result: "1",
    run: async ({ gyre }, key) => {
      const result = await gyre().transact([key, `${key}other`], (_, open) => open.add(key));
      same(result?.ok, true);
    },
  },
  "counter add": {
    kind: "counter",
    options: { namespace: "counters" },
    result: "1",
    run: ({ gyre }, key) => gyre().add(key),
  },
  list: {
    kind: "repeatable",
    needsValue: true,
    run: async ({ gyre }, key) => {
      const names: string[] = [];
      for await (const { name } of gyre().list({ prefix: key })) names.push(name);
      same(names, [key]);
    },
  },
  watch: {
    kind: "repeatable",
    needsValue: true,
    run: async ({ gyre }, key) => {
      for await (const event of gyre().watch({ key, state: true, values: true }))
        if (event.type === "put") return same(event.value?.text(), OLD);
      throw new Error("The watch has ended");
    },
  },
  lock: {
    kind: "repeatable",
    options: ATOMIC,
    result: "",
    run: async ({ gyre }, key) => same(await withLock(gyre(), key, async () => NEW), NEW),
  },
  "gyre/cloudflare": {
    kind: "plain",
    run: async ({ connection }, key) => {
      await createKVNamespace(connection()).put(key, NEW);
      same(await createKVNamespace(connection()).get(key), NEW);
    },
  },
  "gyre/unstorage": {
    kind: "plain",
    run: async ({ connection }, key) => {
      await createDriver(connection()).setItem(key, NEW);
      same(await createDriver(connection()).getItem(key), NEW);
    },
  },
  "gyre/keyv": {
    kind: "plain",
    run: async ({ connection }, key) => {
      await createKeyv5Store(connection()).set(key, NEW);
      same(await createKeyv5Store(connection()).get(key), NEW);
    },
  },
  "gyre/express-session": {
    kind: "repeatable",
    options: ATOMIC,
    run: async ({ connection }, key) => {
      const store = () => createSessionStore({ Store }, connection());
      const session = { cookie: {} };
      await called((done) => store().set(key, session, done));
      same(await called((done) => store().get(key, done)), session);
    },
  },
  "gyre/better-auth": {
    kind: "repeatable",
    options: ATOMIC,
    run: async ({ connection }, key) => {
      await createSecondaryStorage(connection()).set(key, NEW);
      same(await createSecondaryStorage(connection()).get(key), NEW);
    },
  },
  "gyre/rate-limit-store": {
    kind: "repeatable",
    options: ATOMIC,
    run: async ({ connection }, key) => {
      const store = createRateLimitStore({ ...connection(), prefix: "hits:" });
      store.init({ windowMs: 600_000 });
      same((await store.increment(key)).totalHits, 1);
    },
  },
};

function called(act: (done: (error: unknown, result?: unknown) => void) => void): Promise<unknown> {
  return new Promise((resolve, reject) => {
    act((error, result) => (error ? reject(error) : resolve(result)));
  });
}
