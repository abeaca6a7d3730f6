/** The adapters in a namespace with a quota or a rate limit. */
import { expect } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import type { WatchedClient } from "../../support/client-cluster.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";
import { sessionsOf } from "./hosts.ts";

const claim = withCluster();
const ABOVE_QUOTA = { code: "quota_exceeded" };

/** As a node does above the quota. */
function refusePuts(client: WatchedClient): void {
  client.intercept = ({ method }, deliver) =>
    method === "PUT" ? Promise.resolve(Response.json(ABOVE_QUOTA, { status: 409 })) : deliver();
}

claim("express-session ends a session that the quota keeps from being saved", async (cluster) => {
  const client = cluster.client();
  const { get, set } = sessionsOf({ client });
  await set("id", Object.assign({ cookie: {} }, { user: "ann" }));
  refusePuts(client);
  expect(await reasonOf(set("id", { cookie: {} }))).toMatchObject(ABOVE_QUOTA);
  expect(await get("id")).toBeNull();
});

claim("better-auth can sign out and revoke above the quota, but not sign in", async (cluster) => {
  const client = cluster.client();
  const storage = createSecondaryStorage({ client });
  const soonMs = Date.now() + 600_000;
  const setList = (tokens: string, expiresAt = soonMs) =>
    storage.set(
      "active-sessions-7",
      JSON.stringify([...tokens].map((token) => ({ token, expiresAt }))),
      60,
    );
  for (const token of "abcd") await storage.set(token, '{"session":{},"user":{}}', 60);
  await setList("ab");
  refusePuts(client);
  await setList("b");
  expect(await reasonOf(setList("c"))).toMatchObject(ABOVE_QUOTA);
  expect(await reasonOf(setList("b", soonMs + 1))).toMatchObject(ABOVE_QUOTA);
  expect(await reasonOf(storage.set("other", "[]", 60))).toMatchObject(ABOVE_QUOTA);
  await storage.delete("d");
  expect(await storage.get("d")).toBeNull();
  expect(await storage.get("a")).not.toBeNull();
  const revocation = storage.set("revoked-sessions-before-7", "1", 60);
  expect(await reasonOf(revocation)).toMatchObject(ABOVE_QUOTA);
  const left = await Promise.all([..."abc"].map((token) => storage.get(token)));
  expect(left.map(Boolean)).toEqual([false, false, true]);
});

claim("calls on many keys keep to a rate limit, and a clear leaves half of it", async (cluster) => {
  const options = { endpoints: "http://node:1", namespace: "limited", retries: 0 };
  const [client, other] = [cluster.client(0, options), cluster.client(0, options)];
  await client.createNamespace("limited", { requestsPerSecondPerNode: 20 } as object);
  const driver = createDriver({ client });
  const items = Array.from({ length: 50 }, (_, i) => ({ key: `k${i}`, value: "v" }));
  /** Without retries, this fails if the batch before it has left a debt. */
  const getInTurn = async (): Promise<void> => {
    await cluster.sleep(100);
    await other.get("k");
  };
  await driver.setItems(items);
  await getInTurn();
  await cluster.sleep(1_000);
  const names = items.map(({ key }) => `unstorage:${key}`);
  const found = await createKVNamespace({ client }).get(names);
  expect([...found.values()]).toEqual(items.map(() => "v"));
  await getInTurn();
  await cluster.sleep(1_000);
  const cleared = driver.clear();
  for (let i = 0; i < 45; i++) await getInTurn();
  await cleared;
  expect(await driver.getKeys()).toEqual([]);
});
