/** Arguments of the wrong type, and options of other stores. */
import { beforeEach, describe, expect, test } from "bun:test";
import { runInNewContext } from "node:vm";
import { createClient, type GyreClient } from "../../../src/client/client.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";

type Untyped = Record<keyof GyreClient, (...args: unknown[]) => Promise<unknown>>;

let scene: ClientScene;
let client: Untyped;

beforeEach(async () => {
  scene = await createClientScene();
  client = scene.client as unknown as Untyped;
});

async function expectRefused(call: Promise<unknown>, ...words: string[]): Promise<void> {
  const error = await reasonOf(call);
  expect(error).toBeInstanceOf(TypeError);
  for (const word of words) expect(String(error)).toContain(word);
  expect(scene.sent).toEqual([]);
}

const firstOfList = (options: unknown) => scene.client.list(options as object).next();

describe("another store's option", () => {
  test.each<[string, unknown, string]>([
    ["ex", 60, "ttl"],
    ["PX", 60_000, "ttl"],
    ["exat", 2e9, "expires"],
    ["PXAT", 2e12, "expires"],
    ["expirationTtl", 60, "ttl"],
    ["expiration", 2e9, "expires"],
    ["expireIn", 60_000, "ttl"],
    ["keepTtl", true, "update"],
    ["nx", true, "ifNoneMatch"],
    ["XX", true, "ifMatch"],
    ["condition", "NX", "ifNoneMatch"],
  ])("%s is refused by every write, which names Gyre's", async (name, value, instead) => {
    const options = { [name]: value };
    await expectRefused(client.put("k", "v", options), name, instead);
    await expectRefused(client.putJson("k", 1, options), name, instead);
    await expectRefused(client.update("k", String, options), name, instead);
    await expectRefused(client.updateJson("k", String, options), name, instead);
  });

  test("that filters a list is refused", async () => {
    for (const options of ["cache:", ["cache"], { match: "cache:*" }, { prefix: ["cache"] }]) {
      await expectRefused(firstOfList(options), "prefix");
      await expectRefused(client.listPage(options), "prefix");
    }
  });

  test("that is positional is refused", async () => {
    await expectRefused(client.put("k", "v", "EX", 60), "ttl");
    await expectRefused(client.putJson("k", 1, 60_000), "ttl");
    await expectRefused(client.delete("a", "b"), "batch");
  });
});

describe("an argument of the wrong type", () => {
  test.each([[7], [["users", "ann"]], [undefined]])("as a key (%p) is named", async (key) => {
    await expectRefused(client.get(key), "key", "string");
    await expectRefused(client.put(key, "v"), "key", "string");
    await expectRefused(client.delete(key), "key", "string");
  });

  test("is never reported as a connection error", async () => {
    await expectRefused(client.get("k", { timeoutMs: "5000" }), "timeoutMs");
    await expectRefused(client.put("k", "v", { timeoutMs: Number.NaN }), "timeoutMs");
    await expectRefused(client.update("k", String, { timeoutMs: "5000" }), "timeoutMs");
    await expectRefused(client.get("k", { signal: new AbortController() }), "signal");
    await expectRefused(scene.client.session().get("k", { signal: 1 as never }), "signal");
    await expectRefused(client.get("k", { namespace: ["a"] }), "namespace");
    await expectRefused(client.get("k", { resolve: "newest" }), "resolve");
    await expectRefused(client.update("k", "v"), "function");
    await expectRefused(client.put("k", String), "text or bytes");
    await expectRefused(client.batch({ op: "get", key: "k" }), "array");
    await expectRefused(client.batch(["k"]), "operation");
  });

  test("is refused when the client is created", () => {
    const create = (options: unknown) => () => createClient(options as never);
    expect(create("http://eu:1")).toThrow("endpoints");
    expect(create({ endpoints: "http://eu:1", timeoutMs: "5000" })).toThrow("timeoutMs");
    expect(create({ endpoints: "http://eu:1", retries: "many" })).toThrow("retries");
  });
});

test("a put and a batch store the bytes of any view or buffer", async () => {
  const floats = new Float32Array([0, 1.5, 2.5]).subarray(1);
  const bytes = new Uint8Array(floats.buffer, 4);
  const shared = new Uint8Array(new SharedArrayBuffer(8));
  shared.set(bytes);
  const foreign = runInNewContext("new Float32Array([1.5, 2.5]).buffer");
  for (const value of [floats, new DataView(floats.buffer, 4), shared, foreign]) {
    await client.put("single", value);
    await client.batch([{ op: "put", key: "batch", value }]);
    for (const key of ["single", "batch"]) {
      const got = await scene.other.get(key);
      expect(got.status === "found" && [...got.value.bytes]).toEqual([...bytes]);
    }
  }
});

test("a key with U+0000 travels in the query, because nginx refuses it in a path", async () => {
  await scene.client.put("a\0b", "v");
  expect(await scene.client.getText("a\0b")).toBe("v");
  expect(scene.sent.map(({ target }) => target)).toEqual(Array(2).fill("/v1/kv/default?key=a%00b"));
});
