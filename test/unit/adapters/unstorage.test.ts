import { describe, expect } from "bun:test";
import { nameOf } from "../../../src/adapters/keyspace/names.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import type { GyreClient, WatchEvent } from "../../../src/client/client.ts";
import { reasonOf } from "../../support/client-world.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();

claim(
  "the driver's TTL applies unless a write has its own, whose 0 means never",
  async (cluster) => {
    const driver = createDriver({ client: cluster.client(), ttl: 0.5 });
    for (const [key, ttl] of Object.entries({ usual: undefined, never: 0, longer: 60, past: -1 }))
      await driver.setItem(key, "v", { ttl });
    await cluster.sleep(600);
    expect(await driver.getKeys()).toEqual(["longer", "never"]);
  },
);

claim("the driver refuses the option base, and a negative TTL", async (cluster) => {
  const options = { client: cluster.client(), base: "cache" };
  expect(() => createDriver(options)).toThrow(TypeError);
  expect(() => createDriver({ client: options.client, ttl: -1 })).toThrow(RangeError);
});

for (const namespace of ["default", "atomic"]) {
  claim(`hasItem and getMeta do not download the value, in ${namespace}`, async (cluster) => {
    const client = cluster.client(0, { namespace });
    const driver = createDriver({ client, prefix: "stat:", largeValues: true });
    const sizes = { empty: 0, small: 5_000, large: 70_000, ["k".repeat(600)]: 5_000, "": 1 };
    for (const [key, size] of Object.entries(sizes)) await driver.setItem(key, "x".repeat(size));
    let bytes = 0;
    client.intercept = async (_request, deliver) => {
      const response = await deliver();
      bytes += (await response.clone().arrayBuffer()).byteLength;
      return response;
    };
    for (const [key, size] of Object.entries(sizes))
      expect([await driver.hasItem(key), await driver.getMeta(key)]).toEqual([true, { size }]);
    expect([await driver.hasItem("none"), await driver.getMeta("none")]).toEqual([false, null]);
    expect(bytes).toBeLessThan(5_000);
    expect(await reasonOf(createDriver({ client, namespace: "none" }).hasItem("k"))).toMatchObject({
      code: "namespace_not_found",
    });
  });
}

claim("an imported raw item is decoded, and one that only looks so is not", async (cluster) => {
  const client = cluster.client(0, { namespace: "default" });
  const driver = createDriver({ client, prefix: "raw:" });
  const text = "base64:iVBO";
  const bytes = new TextEncoder().encode(text);
  await client.put("raw:imported", bytes);
  await client.put("raw:invalid", "base64:?");
  await driver.setItemRaw("bytes", bytes);
  await driver.setItemRaw("text", text);
  expect(
    await Promise.all(["imported", "invalid", "bytes", "text"].map(driver.getItemRaw)),
  ).toEqual([Uint8Array.of(0x89, 0x50, 0x4e), new TextEncoder().encode("base64:?"), bytes, bytes]);
  expect(await driver.getItem("imported")).toBe(text);
});

describe("a watch", () => {
  const RESET = { type: "reset" };
  const SYNC = { type: "sync" };
  const put = (key: string, etag = "1") => ({ type: "put", key, etag });
  const remove = (key: string) => ({ type: "delete", key });

  /** Plays the events, and calls the functions among them. Returns what the host was told. */
  async function play(client: GyreClient, script: readonly object[]): Promise<unknown[]> {
    client.watch = async function* () {
      for (const step of script) {
        if (typeof step === "function") step();
        else yield step as WatchEvent;
      }
      throw new Error("revoked");
    };
    const told: unknown[] = [];
    const ended = Promise.withResolvers<void>();
    const onWatchError = (error: unknown) =>
      String(error) === "Error: revoked" ? ended.resolve() : told.push(String(error));
    await createDriver({ client, prefix: "", onWatchError }).watch((event, key) => {
      if (key === "bad") throw new Error("listener");
      told.push(`${event} ${key}`);
    });
    await ended.promise;
    return told;
  }

  claim("reports only what has changed across a reset", async (cluster) => {
    const before = [RESET, put("same"), put("changed"), put("gone"), remove("old"), SYNC];
    const after = [RESET, put("same"), put("changed", "2"), put("new"), remove("old"), SYNC];
    expect(
      await play(cluster.client(), [...before, ...after, put("new"), remove("brief")]),
    ).toEqual(["update changed", "update new", "remove gone", "remove brief"]);
  });

  claim("outlives a listener that throws", async (cluster) => {
    const told = await play(cluster.client(), [SYNC, put("bad"), put("next")]);
    expect(told.sort()).toEqual(["Error: listener", "update next"]);
  });

  claim("reports a long key once an outage lets it read the key", async (cluster) => {
    const client = cluster.client();
    const key = "k".repeat(600);
    await createDriver({ client, prefix: "" }).setItem(key, "v");
    const { intercept } = client;
    client.intercept = () => Promise.reject(new TypeError("down"));
    const recover = () => Object.assign(client, { intercept });
    const name = await nameOf("", key, "");
    expect(await play(client, [SYNC, put(name), recover, SYNC, remove(name)])).toEqual([
      `update ${key}`,
      `remove ${key}`,
    ]);
  });

  claim("ends when it is stopped, or the driver is disposed of", async (cluster) => {
    const driver = createDriver({ client: cluster.client(), prefix: "live:" });
    const told: string[] = [];
    const stop = await driver.watch((_event, key) => told.push(`first ${key}`));
    await driver.watch((_event, key) => told.push(`second ${key}`));
    for (const [key, end] of Object.entries({ a: stop, b: driver.dispose })) {
      end();
      await driver.setItem(key, "v");
      await cluster.sleep(2_000);
    }
    expect(told).toEqual(["second a"]);
  });
});

claim(
  "a large text is read from its chunks, whatever is stored with its manifest",
  async (cluster) => {
    const client = cluster.client();
    const driver = createDriver({ client, prefix: "large:", largeValues: true });
    const value = "x".repeat(70_000);
    await driver.setItem("one", value);
    await driver.setItems([{ key: "many", value }]);
    for (const key of ["one", "many"]) {
      expect([await client.getText(`large:${key}`), await driver.getItem(key)]).toEqual([
        "",
        value,
      ]);
      // Up to 0.8.0, the driver stored this.
      await client.update(`large:${key}`, () => "null");
      expect(await driver.getItem(key)).toBe(value);
      expect(await driver.getItems([{ key }])).toEqual([{ key, value }]);
      expect(await driver.getMeta(key)).toMatchObject({ size: value.length });
    }
  },
);
