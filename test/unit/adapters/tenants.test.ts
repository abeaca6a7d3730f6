/** Adapters on a client from `with`. */
import { afterAll, beforeEach, expect, test } from "bun:test";
import { createTestStore } from "../../../runtimes/testing.ts";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import type { GyreClient } from "../../../src/client/client.ts";

const store = await createTestStore({ namespaces: { atomic: { kind: "atomic" } } });
afterAll(store.close);
beforeEach(store.reset);

const root = store.client({ namespace: "atomic" });
/** Longer than the digest that ends a hashed name. */
const PREFIX = `t:${"1".repeat(100)}:`;
const own = root.with({ prefix: PREFIX });
const other = root.with({ prefix: "t:10:" });
/** The second fits into a key only without the client's prefix. */
const KEYS = ["a", "k".repeat(450), "k".repeat(600)];

interface Texts {
  get(key: string): Promise<unknown>;
  set(key: string, value: string): Promise<unknown>;
}

const ADAPTERS: Readonly<Record<string, (client: GyreClient) => Texts>> = {
  keyv: (client) => createKeyvStore({ client }),
  "better-auth": (client) => createSecondaryStorage({ client }),
};

test.each(Object.entries(ADAPTERS))(
  "%s keeps keys and values of any size apart",
  async (_, make) => {
    for (const key of KEYS) {
      for (const value of ["small", "large".repeat(20_000)]) {
        await make(own).set(key, value);
        expect((await make(own).get(key)) === value).toBe(true);
        expect((await make(other).get(key)) ?? null).toBeNull();
      }
    }
    expect(await root.count({ prefix: PREFIX })).toBe(await root.count());
  },
);

test("unstorage probes, lists and clears only its tenant's keys", async () => {
  const [mine, theirs] = [createDriver({ client: own }), createDriver({ client: other })];
  await theirs.setItem("b", "other");
  for (const key of KEYS) await mine.setItem(key, "own");
  for (const key of KEYS) expect(await mine.getItem(key)).toBe("own");
  expect([await mine.hasItem("a"), await mine.hasItem("b")]).toEqual([true, false]);
  expect((await mine.getKeys("")).sort()).toEqual(KEYS);
  await mine.clear("");
  expect([await own.count(), await theirs.getKeys("")]).toEqual([0, ["b"]]);
});

test("a KV namespace has only its tenant's keys", async () => {
  const [mine, theirs] = [createKVNamespace({ client: own }), createKVNamespace({ client: other })];
  await Promise.all([mine.put("a", "own"), theirs.put("b", "other")]);
  expect([await mine.get("a"), await mine.get("b")]).toEqual(["own", null]);
  expect((await mine.list()).keys).toEqual([{ name: "a" }]);
});

test("each tenant may have a rate-limit store with the default prefix", async () => {
  for (const client of [own, other]) {
    const hits = createRateLimitStore({ client });
    hits.init({ windowMs: 60_000 });
    expect((await hits.increment("ada")).totalHits).toBe(1);
  }
});

test("the client's prefix counts towards the limit of an adapter's", () => {
  const prefix = `${"p".repeat(200)}:`;
  expect(() => createKeyvStore({ client: own, prefix })).toThrow("with that of the client");
});
