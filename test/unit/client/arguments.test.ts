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
    ["nx", true, "atomic namespace"],
    ["ifNotExists", true, "ifNoneMatch"],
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

describe("a condition without a value", () => {
  const CONDITIONS = ["ifMatch", "ifNoneMatch"].flatMap((name) =>
    [undefined, null, ""].map((value): [string, unknown] => [name, value]),
  );

  test.each<[string, unknown]>([
    ...CONDITIONS,
    ["context", undefined],
    ["context", Promise.resolve("")],
    ["idempotencyKey", null],
  ])("(%s: %p) is refused by every write", async (name, value) => {
    for (const options of [{ [name]: value }, Object.create({ [name]: value })]) {
      await expectRefused(client.put("k", "v", options), name);
      await expectRefused(client.putJson("k", 1, options), name);
      await expectRefused(client.delete("k", options), name);
      await expectRefused(client.take("k", options), name);
      await expectRefused(client.add("k", 1, options), name);
      await expectRefused(client.touch("k", options), name);
      await expectRefused(client.getAndTouch("k", options), name);
      await expectRefused(client.update("k", String, options), name);
      await expectRefused(client.updateJson("k", String, options), name);
      const operation = Object.assign(Object.create(options), { op: "delete", key: "k" });
      await expectRefused(client.batch([operation]), name);
      expect(() => scene.client.transaction().put("k", "v", options)).toThrow(name);
    }
  });

  test("is one that an update would replace with its own", async () => {
    await expectRefused(client.update("k", String, { ifUnchanged: true, ifMatch: "*" }), "ifMatch");
    await expectRefused(client.updateJson("k", String, { context: "seen" }), "context");
  });

  test("is not a context of null, which responses return", async () => {
    await scene.client.put("a", "1", { context: null });
    const put = { op: "put", key: "b", text: "1", context: null } as const;
    expect(await scene.client.batch([put])).toMatchObject([{ status: 204 }]);
  });

  test("is a bound or an expiry that JSON would turn into none", async () => {
    for (const fields of [{ min: null }, { min: Number.NaN }, { ttl: Number.NaN }]) {
      const [name = ""] = Object.keys(fields);
      await expectRefused(client.batch([{ op: "add", key: "k", by: -1, ...fields }]), name);
      expect(() => scene.client.transaction().add("k", -1, fields as object)).toThrow(name);
    }
  });
});

describe("a value that would be stored as something else", () => {
  test.each<[string, unknown]>([
    ["a promise", Promise.resolve(1)],
    ["type Map", new Map([[1, 2]])],
    ["type Set", new Set([1])],
    ["type Response", new Response("1")],
    ["type Error", Object.assign(new Error("lost"), { code: 1 })],
    ["type Uint8Array", Uint8Array.of(1)],
    ["NaN", Number.NaN],
    ["Infinity", Number.POSITIVE_INFINITY],
    ["an invalid Date", new Date("soon")],
    ["a function", String],
    ["type Map", { toJSON: () => new Map([[1, 2]]) }],
  ])("(%s) is refused at any depth of JSON", async (what, part) => {
    const nested = { items: [0, part] };
    for (const value of [part, nested]) {
      await expectRefused(client.putJson("k", value), what);
      await expectRefused(client.put("k", "v", { metadata: value }), what);
      await expectRefused(client.batch([{ op: "put", key: "k", json: [value] }]), what);
      await expectRefused(
        client.batch([{ op: "put", key: "k", text: "", metadata: [value] }]),
        what,
      );
      expect(() => scene.client.transaction().putJson("k", value)).toThrow(what);
      expect(() => scene.client.transaction().put("k", "", { metadata: [value] })).toThrow(what);
    }
    await expectRefused(client.putJson("k", nested), "at items.1 in a value");
  });

  test("is not what JSON represents, or is known to leave out", async () => {
    class Point {
      readonly x = 1;
      readonly move = String;
    }
    const value = {
      unset: undefined,
      list: [undefined, null, {}, []],
      point: new Point(),
      date: new Date(0),
      url: new URL("http://a/"),
      buffer: Buffer.of(1),
      foreign: runInNewContext("({ empty: {} })"),
      itself: {
        toJSON() {
          return this;
        },
      },
    };
    await scene.client.putJson("k", value);
    expect(await scene.client.getText("k")).toBe(JSON.stringify(value));
  });

  test("is refused by put, send and a batch", async () => {
    await expectRefused(client.put("k", Promise.resolve("v")), "await it");
    await expectRefused(client.put("k", "v", { contentType: 7 }), "contentType");
    await expectRefused(client.putJson("k", undefined), "undefined");
    const request = { method: "PUT", target: "/v1/kv/default/k", repeatable: false, accept: [204] };
    await expectRefused(client.send({ ...request, body: { a: 1 } }), "JSON.stringify");
    await expectRefused(client.send({ ...request, headers: new Headers({ a: "1" }) }), "headers");
    await expectRefused(client.batch([{ op: "put", key: "k", text: "a", json: 1 }]), "exactly one");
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
    expect(create({ endpoints: "http://eu:1", headers: new Headers() })).toThrow("headers");
    expect(create({ endpoints: "http://eu:1", numbers: "exact" })).toThrow("numbers");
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
