import assert from "node:assert/strict";
import type { Cache } from "cache-manager";
import { Keyv, type KeyvStorageAdapter } from "keyv";
import { Keyv as Keyv5, type KeyvStoreAdapter } from "keyv5";
import {
  createKeyv5Store,
  createKeyvStore,
  type KeyvStoreOptions,
} from "../../../../src/adapters/keyv.ts";
import { createClient } from "../../../../src/client/client.ts";
import { check, finish } from "../harness.ts";
import { example } from "./guide.ts";
import { checkKeyvSuite } from "./keyv-suite.ts";
import { HOUR_MS, namespaceOf, outage } from "./setup.ts";

/** Keyv 6 subscribes to a store only if it is an event emitter. This one rejects instead. */
type Keyv6Contract = Omit<KeyvStorageAdapter, keyof NodeJS.EventEmitter | "maxListeners">;

const on = await namespaceOf("plain");
const client = createClient(on(2));
const VERSIONS = {
  5: (options: KeyvStoreOptions, namespace: string) =>
    new Keyv5({ store: createKeyv5Store(options) satisfies KeyvStoreAdapter, namespace }),
  6: (options: KeyvStoreOptions, namespace: string) =>
    new Keyv({ store: createKeyvStore(options) satisfies Keyv6Contract, namespace }),
};

for (const [version, create] of Object.entries(VERSIONS)) {
  // The methods that are used here are the same in both versions.
  const keyvOf = (namespace: string, options: KeyvStoreOptions = { client }) =>
    create({ ...options, prefix: `${version}:` }, namespace) as Keyv;

  await check(`Keyv ${version} sets, iterates and deletes any keys`, async () => {
    const keyv = keyvOf("many");
    const keys = ["a", "=a", "../b", "x".repeat(2_000), "\ud800"];
    const entries = keys.map((key) => ({ key, value: Buffer.from(key) }));
    assert.deepEqual(await keyv.setMany(entries), [true, true, true, true, true]);
    const listed = new Map(await Array.fromAsync(keyv.iterator()));
    assert.deepEqual(listed, new Map(entries.map(({ key, value }) => [key, value])));
    assert.deepEqual([await keyv.delete("a"), await keyv.delete("a")], [true, false]);
    assert.deepEqual(await keyv.hasMany(["a", "=a"]), [false, true]);
    assert.deepEqual(await keyv.deleteMany(["=a"]), version === "5" ? true : [true]);
    assert.deepEqual(await keyv.getMany(["=a", "../b"]), [undefined, Buffer.from("../b")]);
  });

  await check(`Keyv ${version}'s TTL becomes the key's expiry`, async () => {
    await keyvOf("ttl").set("one", 1, HOUR_MS);
    await keyvOf("ttl").setMany([{ key: "many", value: 1, ttl: HOUR_MS }]);
    const { keys } = await client.listPage({ prefix: `${version}:ttl:` });
    const hours = keys.map(({ expiration = 0 }) => (expiration * 1000 - Date.now()) / HOUR_MS);
    assert.deepEqual(hours.map(Math.round), [1, 1]);
  });

  await check(`Keyv ${version} cannot use one store for two namespaces`, async () => {
    const Host = (version === "5" ? Keyv5 : Keyv) as typeof Keyv;
    const store = (version === "5" ? createKeyv5Store : createKeyvStore)({ client });
    new Host({ store, namespace: "old" }).namespace = `users${version}`;
    const users = new Host({ store, namespace: `users${version}` });
    await users.set("k", "ann");
    assert.throws(() => new Host({ store, namespace: "pages" }), /"users\d" and "pages"/);
    assert.equal(await users.get("k"), "ann");
  });

  await check(`Keyv ${version} emits an error in an outage`, async () => {
    const keyv = keyvOf("down", await outage());
    const errors: string[] = [];
    keyv.on("error", ({ name }) => errors.push(name));
    assert.deepEqual([await keyv.get("k"), await keyv.set("k", 1)], [undefined, false]);
    assert.deepEqual(errors, ["GyreConnectionError", "GyreConnectionError"]);
  });
}

await check("Keyv 5 refuses the store of Keyv 6", () => {
  assert.throws(() => new Keyv5({ store: createKeyvStore({ client }) }), /createKeyv5Store/);
});

await check("the guide's Keyv stores under the key that it names", async () => {
  const { users } = await example<{ users: Keyv }>("Keyv", on(0));
  assert.deepEqual(await users.get("7"), { name: "Ann" });
  assert.equal((await client.get("keyv:users:7")).status, "found");
});

await check("the guide's cache-manager shares its entries between nodes", async () => {
  const cacheOn = async (node: number) =>
    (await example<{ cache: Cache }>("Keyv 5 and cache-manager", on(node))).cache;
  const [one, other] = [await cacheOn(1), await cacheOn(2)];
  assert.equal(await one.wrap("sum", () => 1, HOUR_MS), 1);
  assert.equal(await other.wrap("sum", () => 2, HOUR_MS), 1);
  await other.del("sum");
  assert.deepEqual(await one.mget(["sum", "report"]), [undefined, "expensive"]);
  await one.clear();
  assert.equal(await other.get("report"), undefined);
});

await checkKeyvSuite((prefix) => createKeyv5Store({ client, prefix }));

finish();
