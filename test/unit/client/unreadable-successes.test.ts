/** A write that was stored is never reported as one that was not, nor sent again, if its response is damaged. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { type GyreClient, GyreConnectionError, GyreError } from "../../../src/client/client.ts";
import { tryLock } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { broken, refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
let runs = 0;
beforeAll(async () => {
  cluster = await ClientCluster.start();
  const settings = { kind: "atomic", transactions: true } as const;
  await cluster.run(() => cluster.client().createNamespace("app", settings));
  await cluster.nodes.pass(3_000);
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const connect = (options = {}): WatchedClient =>
  cluster.client(0, { namespace: "app", ...options });

type Damage = (response: Response) => Promise<Response>;

/** Half of a number would still be one. Without Gyre-Size, as from a node of 0.8.0. */
const cut: Damage = async (response) => {
  const text = await response.text();
  const rest = new Response(text.startsWith("{") ? text.slice(0, text.length / 2) : "", response);
  rest.headers.delete("gyre-size");
  return rest;
};
const replaced: Damage = async ({ status }) =>
  new Response("<p>Done</p>", {
    status: status === 204 ? 200 : status,
    headers: { "content-type": "text/html" },
  });

/** Damages each successful response to a write. The result returns how many there were. */
function damageWrites(client: WatchedClient, damage: Damage): () => number {
  let count = 0;
  client.intercept = async ({ method, headers }, deliver) => {
    const response = await deliver();
    const isWrite = method === "PUT" || headers.has("gyre-write-id");
    if (!(isWrite && response.ok)) return response;
    count++;
    return await damage(response);
  };
  return () => count;
}

function isUnknown(error: unknown): boolean {
  if (error instanceof GyreConnectionError) return error.maybeSent;
  return error instanceof GyreError && error.indeterminate;
}

type Write = (client: GyreClient, key: string) => Promise<unknown>;

const WITH_BODY: Record<string, Write> = {
  batch: (client, key) => client.batch([{ op: "add", key, by: 1 }]),
  commit: (client, key) => client.transaction().add(key, 1).commit(),
  transact: (client, key) => client.transact([key], (_, transaction) => transaction.add(key, 1)),
  add: (client, key) => client.add(key),
  getAndTouch: (client, key) => client.getAndTouch(key, { ttl: 60 }),
  createNamespace: (client, key) => client.createNamespace(key),
  ensureNamespace: (client, key) => client.ensureNamespace(key),
  updateNamespace: (client) => client.updateNamespace("default", { auditWrites: false }),
  "a local limiter": (client, key) =>
    createRateLimiter(client, {
      algorithm: "local",
      prefix: "limit:",
      limit: 5,
      namespace: "counters",
    }).limit(key),
  "a sliding limiter": (client, key) => {
    const nowMs = () => cluster.nodes.clock.wallMs();
    const options = {
      algorithm: "sliding",
      prefix: "limit:",
      limit: 5,
      windowSeconds: 60,
      nowMs,
    } as const;
    return createRateLimiter(client, options).limit(`${key}-log`);
  },
  "setMany of Keyv": (client, key) =>
    createKeyvStore({ client }).setMany([1, 2].map((n) => ({ key: key + n, value: "v" }))),
  "increment of a rate limit store": (client, key) => {
    const store = createRateLimitStore({ client, prefix: `${key}:` });
    store.init({ windowMs: 60_000 });
    return store.increment(key);
  },
};

/** The body of their response is empty, or the value itself. */
const WITHOUT_BODY: Record<string, Write> = {
  take: (client, key) => client.take(key),
  touch: (client, key) => client.touch(key, { ttl: 60 }),
  "delete of Better Auth": (client, key) =>
    createSecondaryStorage({ client, prefix: "" }).delete(key),
};

describe.each([
  ["cut", cut, WITH_BODY],
  ["replaced by a page", replaced, { ...WITH_BODY, ...WITHOUT_BODY }],
] as const)("a success that is %s", (_how, damage, writes) => {
  for (const [name, write] of Object.entries(writes)) {
    claim(`leaves the outcome of ${name} unknown, and is not repeated`, async () => {
      const client = connect();
      const key = `k${runs++}`;
      await client.put(key, "1");
      const damaged = damageWrites(client, damage);
      const error = await reasonOf(write(client, key));
      expect(isUnknown(error), String(error)).toBe(true);
      expect(damaged()).toBe(1);
    });
  }

  claim("leaves the outcome of deleteAll unknown", async () => {
    const client = connect();
    await client.put("all:1", "v");
    damageWrites(client, damage);
    expect(isUnknown(await reasonOf(client.deleteAll({ prefix: "all:" })))).toBe(true);
  });

  claim("does not leave a lock held by nobody", async () => {
    const client = connect();
    client.onNextWrite((deliver) => deliver().then(damage));
    const key = `k${runs++}`;
    const error = await reasonOf(tryLock(client, key, { clock: cluster.lockClock }));
    expect(isUnknown(error)).toBe(true);
    expect(await client.getText(key)).toBeUndefined();
  });
});

claim("a batch with too few results has an unknown outcome, unless it only reads", async () => {
  const client = connect();
  client.intercept = async () => Response.json({ results: [] });
  expect(isUnknown(await reasonOf(client.batch([{ op: "delete", key: "k" }])))).toBe(true);
  expect(isUnknown(await reasonOf(client.batch([{ op: "get", key: "k" }])))).toBe(false);
});

claim("a write's item with 500 is indeterminate, and a get's is not", async () => {
  const client = connect();
  const item = { status: 500, error: { code: "internal", detail: "A bug" } };
  client.intercept = async () => Response.json({ results: [item, item] });
  const [put, get] = await client.batch([
    { op: "put", key: "a", value: "v" },
    { op: "get", key: "b" },
  ]);
  expect(put?.error).toEqual({ ...item.error, indeterminate: true });
  expect(get?.error).toEqual(item.error);
  const entries = ["a", "b"].map((key) => ({ key, value: "v" }));
  expect(isUnknown(await reasonOf(createKeyvStore({ client }).setMany(entries)))).toBe(true);
});

claim("a refusal of deleteAll does not hide an earlier batch whose response was cut", async () => {
  const client = connect();
  await client.put("some:1", "v");
  client.onNextWrite(async (deliver) => {
    client.intercept = refusal(403, "forbidden");
    return await cut(await deliver());
  });
  const error = await reasonOf(client.deleteAll({ prefix: "some:" }));
  expect(error).toMatchObject({ code: "forbidden", indeterminate: true });
  const again = await reasonOf(client.deleteAll({ prefix: "some:" }));
  expect(again).toMatchObject({ code: "forbidden", indeterminate: false });
});

claim("a failed lookup does not hide a creation whose response was lost", async () => {
  const client = connect();
  client.onNextWrite(async (deliver) => {
    client.intercept = ({ method }, next) =>
      method === "GET" ? refusal(403, "forbidden")() : next();
    return await deliver().then(broken);
  });
  const error = await reasonOf(client.createNamespace("lost"));
  expect(error).toMatchObject({ code: "forbidden", indeterminate: true });
});

claim(
  "an adapter does not repeat an item that an earlier copy of its batch has stored",
  async () => {
    const client = connect({ atomic: true });
    const results = [{ status: 204 }, { status: 503, error: { code: "overloaded" } }];
    client.onNextWrite(async (deliver) => {
      client.onNextWrite(async () => Response.json({ results }));
      return await deliver().then(broken);
    });
    const entries = ["a", "b"].map((key) => ({ key, value: "v" }));
    expect(isUnknown(await reasonOf(createKeyvStore({ client }).setMany(entries)))).toBe(true);
    expect(client.sent.filter(({ method }) => method === "POST")).toHaveLength(2);
  },
);
