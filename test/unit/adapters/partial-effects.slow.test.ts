/** A call of several requests that fails after one of them has taken effect must not claim that nothing happened. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import { ClientCluster, type WatchedClient } from "../../support/client-cluster.ts";
import { refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";
import { sessionsOf } from "./hosts.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const contended = refusal(503, "quorum_not_reached", { contended: true });
const UNKNOWN = { contended: true, indeterminate: true };
const CLEAR = { contended: true, indeterminate: false };
const LARGE = "x".repeat(70_000);
const keysOf = (length: number): string[] => Array.from({ length }, (_, i) => `k${i}`);

/** From now on, the requests whose method and target match are refused, except for the first `spared`. */
function refuse(client: WatchedClient, pattern: RegExp, spared = 0): void {
  let seen = 0;
  client.intercept = ({ method, target }, deliver) =>
    pattern.test(`${method} ${target}`) && seen++ >= spared ? contended() : deliver();
}

function storeOf(client: WatchedClient, prefix: string, windowMs: number) {
  const store = createRateLimitStore({ client, prefix });
  store.init({ windowMs });
  return store;
}

claim("a hit that is counted, but whose counter gets no expiry", async () => {
  const client = cluster.client();
  await client.add("one:1000ms:k", 1);
  refuse(client, /touch/);
  expect(await reasonOf(storeOf(client, "one:", 1_000).increment("k"))).toMatchObject(UNKNOWN);
});

claim("setMany, deleteMany and clear that fail after their first batch", async () => {
  const client = cluster.client(0, { namespace: "default" });
  const store = createKeyvStore({ client });
  const entries = keysOf(260).map((key) => ({ key, value: "v" }));
  const driver = createDriver({ client, prefix: "keyv:" });
  const calls: [() => Promise<unknown>, number][] = [
    [() => store.setMany(entries), 0],
    // It reads the keys first.
    [() => store.deleteMany(keysOf(260)), 2],
    [() => driver.clear(), 0],
  ];
  for (const [call, reads] of calls) {
    await createKeyvStore({ client: cluster.client(), namespace: "default" }).setMany(entries);
    refuse(client, /batch/, reads);
    expect(await reasonOf(call())).toMatchObject(CLEAR);
    refuse(client, /batch/, reads + 1);
    expect(await reasonOf(call())).toMatchObject(UNKNOWN);
  }
});

claim("a batch with a clear refusal before an unknown outcome", async () => {
  const client = cluster.client(0, { namespace: "default" });
  const results = [CLEAR, UNKNOWN].map((error) => ({ status: 503, error }));
  client.intercept = () => Promise.resolve(Response.json({ results }));
  const items = keysOf(2).map((key) => ({ key, value: "v" }));
  expect(await reasonOf(createDriver({ client }).setItems(items))).toMatchObject(UNKNOWN);
});

claim("a large value counts as written only with its manifest", async () => {
  const client = cluster.client();
  const store = createKeyvStore({ client });
  const entries = keysOf(2).map((key) => ({ key, value: LARGE }));
  refuse(client, /PUT/);
  expect(await reasonOf(store.setMany(entries))).toMatchObject(CLEAR);
  refuse(client, /PUT/, 1);
  expect(await reasonOf(store.setMany(entries))).toMatchObject(UNKNOWN);
});

claim("a large value that is taken, but whose chunks cannot be read", async () => {
  const client = cluster.client();
  const storage = createSecondaryStorage({ client });
  await storage.set("once", LARGE);
  refuse(client, /batch/);
  expect(await reasonOf(storage.getAndDelete("once"))).toMatchObject(UNKNOWN);
});

claim("a large session that is touched without its chunks", async () => {
  const client = cluster.client();
  const sessions = sessionsOf({ client });
  const session = { cookie: {}, text: LARGE };
  await sessions.set("large", session);
  // The first batch reads the chunks.
  refuse(client, /batch/, 1);
  const lasting = { cookie: { expires: new Date(Date.now() + 1e12) } };
  expect(await reasonOf(sessions.touch("large", lasting))).toMatchObject(UNKNOWN);
});

claim("a first save or a logout that fails after its write", async () => {
  const client = cluster.client();
  const sessions = sessionsOf({ client });
  const session = { cookie: {}, req: { res: { headersSent: true } } };
  refuse(client, /GET \/v1\/kv/, 1);
  expect(await reasonOf(sessions.set("first", session))).toMatchObject(UNKNOWN);
  refuse(client, /PUT/);
  expect(await reasonOf(sessions.destroy("unsaved"))).toMatchObject(CLEAR);
  refuse(client, /^(POST|DELETE)/, 1);
  expect(await reasonOf(sessions.destroy("unsaved"))).toMatchObject(UNKNOWN);
});

claim("the error of a KV binding keeps an unknown outcome", async () => {
  const client = cluster.client(0, { retries: 0 });
  client.intercept = refusal(503, "quorum_not_reached", { indeterminate: true });
  const error = await reasonOf(createKVNamespace({ client }).put("k", "v"));
  expect(error).toMatchObject({ indeterminate: true });
});
