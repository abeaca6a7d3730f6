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

async function shareCounts(options: Options): Promise<void> {
  const stores = [
    load("rate-limit-store").createRateLimitStore(options),
    createRateLimitStore(options),
  ];
  for (const [index, store] of stores.entries()) {
    store.init({ windowMs: 600_000 });
    expect((await store.increment("k")).totalHits).toBe(index + 1);
  }
}

test.skipIf(released === null)(
  "old and new adapters share sessions, values and counts",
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
      for (const share of [shareSessions, shareValues, shareCounts])
        await share({ endpoints: url, namespace: "web" });
    } finally {
      await cluster.close();
      released?.remove();
    }
  },
);
