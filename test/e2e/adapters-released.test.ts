/** Today's adapters beside those of the previous release, on a node of that release. */
import { expect, test } from "bun:test";
import { createRequire } from "node:module";
import { createSecondaryStorage } from "../../src/adapters/better-auth.ts";
import { createKeyvStore } from "../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../src/adapters/unstorage.ts";
import { reasonOf } from "../support/client-world.ts";
import { takeReleased } from "../support/harness/released-program.ts";
import { ServeCluster } from "../support/harness/serve-cluster.ts";
import { sessionsOf } from "../unit/adapters/hosts.ts";

const released = takeReleased();
const LARGE = "x".repeat(2 ** 20);
type Options = { readonly endpoints: string; readonly namespace: string };

/** Not import(), which the test runner would transform. */
const load = (name: string) =>
  createRequire(import.meta.url)(`${released?.root}src/adapters/${name}.ts`);

async function shareSessions(options: Options): Promise<void> {
  const [now, old] = [
    sessionsOf(options),
    sessionsOf(options, load("express-session").createSessionStore),
  ];
  const [small, large] = [{ cookie: {} }, { cookie: {}, LARGE }];
  await old.set("old", small);
  await now.set("new", small);
  await now.destroy("unsaved");
  for (const { all } of [now, old]) expect(await all()).toEqual({ old: small, new: small });
  await now.set("new", large);
  await now.touch("new", large);
  expect(await now.get("new")).toEqual(large);
  expect(await old.get("new")).toEqual(large);
  expect([await old.length(), await now.length()]).toEqual([2, 2]);
  await old.set("new", small);
  expect(await now.get("new")).toEqual(small);
  await now.set("new", large);
  await old.destroy("new");
  expect(await now.get("new")).toBeNull();
}

async function shareValues(options: Options): Promise<void> {
  const auth = createSecondaryStorage(options);
  await auth.set("k", LARGE, 600);
  expect(await load("better-auth").createSecondaryStorage(options).get("k")).toBe(LARGE);
  expect(await auth.getAndDelete("k")).toBe(LARGE);
  const [keyv, oldKeyv] = [createKeyvStore(options), load("keyv").createKeyvStore(options)];
  await keyv.set("k", LARGE);
  expect([await keyv.has("k"), await keyv.get("k")]).toEqual([true, LARGE]);
  expect(await Array.fromAsync(oldKeyv.iterator())).toEqual([["k", LARGE]]);
  await oldKeyv.clear();
  expect([await keyv.has("k"), await keyv.get("k")]).toEqual([false, undefined]);
  const driver = createDriver(options);
  await driver.setItem("k", "small");
  expect(await reasonOf(driver.setItem("k", LARGE.slice(0, 70_000)))).toMatchObject({
    status: 413,
  });
  expect(await driver.getMeta("k")).toEqual({ size: 5 });
}

async function countApart(options: Options): Promise<void> {
  const stores = [
    load("rate-limit-store").createRateLimitStore(options),
    createRateLimitStore(options),
  ];
  for (const store of stores) {
    store.init({ windowMs: 600_000 });
    expect((await store.increment("k")).totalHits).toBe(1);
  }
}

async function mergeSessions(options: Options): Promise<void> {
  const now = sessionsOf(options);
  const old = sessionsOf(options, load("express-session").createSessionStore);
  const change = async ({ get, set }: typeof now, changes: object) => {
    const session = Object.assign((await get("both")) ?? { cookie: {} }, changes);
    return () => set("both", session);
  };
  await (await change(old, { user: "ann" }))();
  const slow = await change(now, { page: 1 });
  await (await change(old, { user: undefined, cart: ["tea"] }))();
  await slow();
  expect<unknown>(await old.get("both")).toEqual({ cookie: {}, cart: ["tea"], page: 1 });
}

async function shareSignIns(options: Options): Promise<void> {
  const now = createSecondaryStorage(options);
  const old: typeof now = load("better-auth").createSecondaryStorage(options);
  const expiresAt = Date.now() + 600_000;
  const listOf = (tokens: string) =>
    JSON.stringify([...tokens].map((token) => ({ token, expiresAt })));
  const sessionOf = (token: string) =>
    JSON.stringify({ session: { token, userId: "7" }, user: { id: "7" } });
  for (const [token, storage] of [
    ["a", old],
    ["b", now],
  ] as const) {
    await storage.set("active-sessions-7", listOf(token), 600);
    await storage.set(token, sessionOf(token), 600);
  }
  expect(await old.get("active-sessions-7")).toBe(listOf("ab"));
  expect([await now.get("a"), await old.get("b")]).toEqual([sessionOf("a"), sessionOf("b")]);
  await now.delete("a");
  // better-auth takes an empty text for a missing session.
  expect([await old.get("a"), await old.get("active-sessions-7")]).toEqual(["", listOf("b")]);
}

test.skipIf(released === null)(
  "old and new adapters share sessions and values, and count apart",
  async () => {
    const cluster = new ServeCluster({
      nodes: 1,
      regions: ["eu"],
      program: () => released?.command("node") ?? [],
      flags: ["--durability", "process"],
    });
    try {
      await cluster.start();
      const { url } = cluster.node(0);
      await fetch(`${url}/v1/namespaces/web`, { method: "PUT", body: '{"kind":"atomic"}' });
      for (const share of [shareSessions, mergeSessions, shareSignIns, shareValues, countApart])
        await share({ endpoints: url, namespace: "web" });
    } finally {
      await cluster.close();
      released?.remove();
    }
  },
);
