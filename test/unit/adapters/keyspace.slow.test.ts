import { describe, expect, test } from "bun:test";
import { Keyspace, type KeyspaceOptions } from "../../../src/adapters/keyspace/keyspace.ts";
import { nameOf } from "../../../src/adapters/keyspace/names.ts";
import { createKeyv5Store, createKeyvStore } from "../../../src/adapters/keyv.ts";
import { createClient } from "../../../src/client/client.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();
const entry = (key: string, value = "v", ttlMs?: number) => ({ key, value, ttlMs });
const keysOf = async (keys: Keyspace, start?: string) =>
  (await Array.fromAsync(keys.keys(start))).flat().sort();
const adapter = (defaultPrefix: string) => ({ entryPoint: "test", defaultPrefix });
const LONG = "😀".repeat(200);

for (const namespace of ["default", "atomic"]) {
  describe(`in the namespace ${namespace}`, () => {
    claim("a set with a condition leaves a missing key missing", async (cluster) => {
      const keys = new Keyspace({ client: cluster.client(), namespace }, adapter("condition:"));
      expect(await reasonOf(keys.set(entry("k"), { ifMatch: "*" }))).toMatchObject({ status: 412 });
      await keys.set(entry("k"));
      await keys.set(entry("k", "new"), { ifMatch: "*" });
      expect(await keys.getText("k")).toBe("new");
      await keys.clear();
    });

    claim("any string is a key of its own", async (cluster) => {
      const keys = new Keyspace({ client: cluster.client(), namespace }, adapter(""));
      const hashed = [`${LONG}a`, `${LONG}\n`, "", "\ud800", "\ud801", await nameOf("", "", "")];
      const all = [...hashed, "\ufffd", "..", "a//b/", "\0", "%41?#", "k".repeat(512)];
      const values = all.map((_, index) => `\ufeff${index}\n`);
      await Promise.all(all.map((key, index) => keys.set(entry(key, values[index]))));
      expect(await Promise.all(all.map((key) => keys.getText(key)))).toEqual(values);
      expect(await keys.getTexts(all)).toEqual(values);
      expect(await keysOf(keys)).toEqual(all.toSorted());
      await keys.clear();
      expect(await keysOf(keys)).toEqual([]);
    });

    claim("clear stays within its prefix, also one beyond a name's length", async (cluster) => {
      const client = cluster.client(0, { namespace });
      const keys = new Keyspace({ client }, adapter("app:"));
      const others = ["app", "app;", "apple:k"];
      for (const key of others) await client.put(key, "");
      await keys.setMany([entry(`${LONG}a:1`), entry(`${LONG}b:1`)]);
      await keys.clear(`${LONG}a:`);
      expect(await keysOf(keys)).toEqual([`${LONG}b:1`]);
      await keys.clear();
      expect((await client.listPage({ prefix: "app" })).keys.map(({ name }) => name)).toEqual(
        others,
      );
    });

    claim("past, tiny, sub-second and endless TTLs replace the old value", async (cluster) => {
      const keys = new Keyspace({ client: cluster.client(), namespace }, adapter("ttl:"));
      const ttls = { past: -1, zero: 0, tiny: 1e-9, short: 900, endless: Number.MAX_SAFE_INTEGER };
      const entries = Object.entries(ttls).map(([key, ttlMs]) => entry(key, "new", ttlMs));
      for (const write of [
        () => keys.setMany(entries),
        () => Promise.all(entries.map((each) => keys.set(each))),
      ]) {
        await keys.setMany(entries.map(({ key }) => entry(key)));
        await write();
        expect(await keysOf(keys)).toEqual(["endless", "short"]);
        await cluster.sleep(900);
        expect(await keysOf(keys)).toEqual(["endless"]);
      }
      expect(await reasonOf(keys.set(entry("k", "v", Number.NaN)))).toBeInstanceOf(TypeError);
    });
  });
}

claim("a long key is stored in the documented format", async (cluster) => {
  const client = cluster.client();
  await new Keyspace({ client }, adapter("pin:")).set(entry("k".repeat(509)));
  const digest = "f8f5366c09a704bffd62380729deb96e8cd37160e1e1189c3e1c2be7575bea8d";
  expect(await client.getText(`pin:${"k".repeat(436)}#sha256:${digest}`)).toBe(
    `"${"k".repeat(509)}"\nv`,
  );
});

describe("a bulk call", () => {
  claim("takes more keys than a batch or a page, and repeated ones", async (cluster) => {
    const keys = new Keyspace({ client: cluster.client(), namespace: "default" }, adapter("many:"));
    await keys.setMany([
      entry("0", "old"),
      ...Array.from({ length: 1_001 }, (_, i) => entry(`${i}`)),
    ]);
    expect(await keys.getTexts(["0", "none", "0"])).toEqual(["v", undefined, "v"]);
    expect(await keysOf(keys)).toHaveLength(1_001);
  });

  claim("offers a busy node no more operations than it has just served", async (cluster) => {
    const client = cluster.client();
    const keys = new Keyspace({ client }, adapter("slow:"));
    const names = Array.from({ length: 100 }, (_, i) => `${i}`);
    await keys.getTexts(["0"]);
    let offered = 0;
    client.intercept = async ({ method }, deliver) => {
      if (method === "GET") return await deliver();
      const { results } = await (await deliver()).json();
      offered += results.length;
      return Response.json({
        results: results.fill({ status: 503, error: { code: "overloaded" } }, 5),
      });
    };
    expect(await keys.getTexts(names)).toEqual(names.map(() => undefined));
    // All that are left each time would be 1,050.
    expect(offered).toBeLessThan(220);
  });

  claim(
    "resends what a busy node left out, but never takes a failure for a miss",
    async (cluster) => {
      const client = cluster.client();
      const keys = new Keyspace({ client }, adapter("busy:"));
      await keys.setMany([entry("a"), entry("b")]);
      const { intercept } = client;
      const failLast = (code: string): void => {
        client.intercept = async ({ method }, deliver) => {
          if (method === "GET") return await deliver();
          client.intercept = intercept;
          const { results } = await (await deliver()).json();
          return Response.json({ results: results.with(-1, { status: 503, error: { code } }) });
        };
      };
      failLast("overloaded");
      expect(await keys.getTexts(["a", "b"])).toEqual(["v", "v"]);
      failLast("overloaded");
      expect(await reasonOf(keys.getTexts(["a"]))).toMatchObject({ code: "overloaded" });
      failLast("quorum_not_reached");
      expect(await reasonOf(keys.getTexts(["a", "b"]))).toMatchObject({
        code: "quorum_not_reached",
      });
      const unchunked = new Keyspace({ client }, { ...adapter("busy:"), writesChunks: false });
      expect(
        await reasonOf(unchunked.setMany([entry("a"), entry("b", "x".repeat(70_000))])),
      ).toMatchObject({ status: 413 });
    },
  );
});

for (const create of [createKeyv5Store, createKeyvStore]) {
  claim(`${create.name} keeps Keyv's namespaces and keys apart`, async (cluster) => {
    const stores = [undefined, "a", "a:b", "a%3Ab"].map((namespace) =>
      Object.assign(create({ client: cluster.client() }), { namespace }),
    );
    const keys = ["=k", "a:=k", "a:b:k", "a:k", "k"];
    for (const store of stores) await store.setMany(keys.map((key) => ({ key, value: key })));
    for (const store of stores) {
      expect((await Array.fromAsync(store.iterator())).sort()).toEqual(
        keys.map((key) => [key, key]),
      );
      await store.clear();
      expect(await store.has("k")).toBe(false);
    }
  });
}

test("wrong options are refused at once", () => {
  const endpoints = "http://node";
  const client = createClient({ endpoints });
  const wrong: unknown[] = [
    undefined,
    endpoints,
    client,
    { url: endpoints },
    { client: null },
    { client, token: "t" },
    { client, namespace: 1 },
  ];
  for (const prefix of ["app", 1, "\ud800:", ":".repeat(257)]) wrong.push({ endpoints, prefix });
  for (const options of wrong)
    expect(() => new Keyspace(options as KeyspaceOptions, adapter(""))).toThrow(
      /^Cannot use|want|has no option/,
    );
});
