/** Options that a call does not know, and the two bounds of a list. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createClient, type ListOptions } from "../../../src/client/client.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";

let scene: ClientScene;

beforeEach(async () => {
  scene = await createClientScene();
});

async function names(options: ListOptions): Promise<string[]> {
  const all: string[] = [];
  for await (const { name } of scene.client.list(options)) all.push(name);
  return all;
}

async function refusalOf(call: Promise<unknown>): Promise<string> {
  const error = await reasonOf(call);
  expect(error).toBeInstanceOf(TypeError);
  expect(scene.sent).toEqual([]);
  return (error as TypeError).message;
}

test("a missing argument is called undefined or null, and no other value is shown", async () => {
  const refusalFor = (options: unknown) =>
    refusalOf(scene.client.getOrSet("k", () => 1, options as never));
  expect(await refusalFor(undefined)).toContain("Cannot use undefined as options");
  expect(await refusalFor(null)).toContain("Cannot use null as options");
  expect(await refusalFor("secret")).not.toContain("secret");
});

describe("an unknown option", () => {
  test("is refused by each call, before anything is sent", async () => {
    const { client } = scene;
    const options: object = { colour: "red" };
    const raw = {
      method: "GET",
      target: "/v1/kv/default/k",
      repeatable: true,
      accept: [200, 404],
    } as const;
    const calls = {
      createClient: async () => createClient({ endpoints: "http://node", ...options }),
      put: () => client.put("k", "1", options),
      putJson: () => client.putJson("k", 1, options),
      get: () => client.session().get("k", options),
      getText: () => client.getText("k", options),
      getJson: () => client.getJson("k", options),
      getStream: () => client.getStream("none", options),
      update: () => client.update("k", () => "2", options),
      list: () => names({ ...options, values: true }),
      listPage: () => client.listPage(options),
      count: () => client.count(options),
      batch: () => client.batch([{ op: "get", key: "k" }], options),
      updateJson: () => client.updateJson("k", () => null, { ...options, ttl: 5, metadata: 1 }),
      delete: () => client.delete("k", options),
      send: () => client.send({ ...raw, ...options }),
      add: () => client.add("k", 1, options),
      touch: () => client.touch("k", { ...options, ttl: 5 }),
      take: () => client.take("k", options),
      getAndTouch: () => client.getAndTouch("k", { ...options, ttl: 5 }),
      getOrSet: () => client.getOrSet("k", String, { ...options, ttl: 5 }),
      getMany: () => client.getMany(["k"], options),
      getTogether: () => client.getTogether(["k"], options),
      transact: () => client.transact(["k"], String, options),
      commit: () => client.transaction().delete("k").commit(options),
      "a transaction's put": async () => client.transaction().put("k", "1", options),
      "a transaction's putJson": async () => client.transaction().putJson("k", 1, options),
      "a transaction's add": async () => client.transaction().add("k", 1, options),
      watch: () => client.watch(options).next(),
      mirror: () => client.mirror("", options),
    };
    for (const [method, call] of Object.entries(calls))
      expect(await refusalOf(call())).toContain(`${method} has no option colour.`);
  });

  test.each([
    ["put", "ttlSeconds", "ttl (in seconds)"],
    ["put", "expiresIn", "ttl (in seconds)"],
    ["put", "TTL", "ttl (in seconds)"],
    ["put", "expiresAt", "expires (in seconds)"],
    ["put", "content_type", "contentType"],
    ["put", "metdata", "metadata"],
    ["put", "etag", "ifMatch"],
    ["put", "ifUnchanged", "ifMatch"],
    ["put", "ttlMs", "ttl (in seconds)"],
    ["put", "maxAge", "ttl (in seconds)"],
    ["put", "nameSpace", "namespace"],
    ["list", "startsWith", "prefix"],
    ["get", "timeout", "timeoutMs"],
    ["get", "consistnecy", "consistency"],
    ["get", "cacheTtl", "stale (in seconds)"],
    ["list", "take", "maxKeys"],
    ["list", "batchSize", "pageSize"],
    ["listPage", "maxKeys", "pageSize"],
  ] as const)("of %s, %s, brings the suggestion %s", async (method, name, meant) => {
    const options: object = { [name]: 1 };
    const { client } = scene;
    const calls = {
      put: () => client.put("k", "v", options),
      get: () => client.get("k", options),
      list: () => names(options),
      listPage: () => client.listPage(options),
    };
    expect(await refusalOf(calls[method]())).toBe(
      `${method} has no option ${name}. Did you mean ${meant}?`,
    );
  });

  test("may be inherited or a getter, which is not called", async () => {
    class Options {
      readonly unset = undefined;
      get broken(): never {
        throw new Error("called");
      }
      method(): void {
        // Not an option.
      }
    }
    const options = Object.create(Object.assign(new Options(), { inherited: 1 }));
    expect(await refusalOf(scene.client.get("k", options))).toContain("option inherited");
    expect(await refusalOf(scene.client.get("k", new Options() as object))).toContain(
      "option broken",
    );
  });

  test("is refused in an operation of a batch", async () => {
    for (const op of ["get", "put", "delete", "add", "touch", "take"]) {
      const operations = [
        { op: "delete", key: "a" },
        Object.create({ op, key: "k", colour: "red" }),
      ];
      expect(await refusalOf(scene.client.batch(operations))).toContain(
        `a batch's ${op} has no option colour.`,
      );
    }
  });

  test("is refused in a new namespace", async () => {
    const created = scene.client.ensureNamespace("new", { colour: "red" } as object);
    expect(String(await reasonOf(created))).toContain("colour");
  });

  test("is not one that is undefined, or the urgency of a lock", async () => {
    await scene.client.put("k", "1", { ttlMs: undefined } as object);
    expect(await scene.client.getText("k", { urgent: true } as object)).toBe("1");
  });
});

describe("a list", () => {
  const KEYS = ["a", "b", "c", "d", "e"];
  const pageSizes = () => scene.sent.splice(0).map(({ target }) => /limit=(\d+)/.exec(target)?.[1]);

  beforeEach(async () => {
    await scene.client.batch(KEYS.map((key) => ({ op: "put", key, text: "" })));
    scene.sent.length = 0;
  });

  test("ends after maxKeys, and asks for no further page", async () => {
    expect(await names({ maxKeys: 3, reverse: true, values: true })).toEqual(["e", "d", "c"]);
    expect(pageSizes()).toEqual(["3"]);
    expect(await names({ maxKeys: 3, pageSize: 2 })).toEqual(["a", "b", "c"]);
    expect(pageSizes()).toEqual(["2", "2"]);
    expect([await names({ maxKeys: 0 }), pageSizes()]).toEqual([[], []]);
    expect(await names({ maxKeys: Number.POSITIVE_INFINITY, pageSize: 5000 })).toEqual(KEYS);
    expect((await scene.client.listPage({ pageSize: 2 })).keys).toHaveLength(2);
  });

  test("refuses a bound that is no count", async () => {
    for (const options of [{ maxKeys: -1 }, { maxKeys: 1.5 }, { maxKeys: "3" }, { pageSize: 0 }])
      expect(await reasonOf(names(options as ListOptions))).toBeInstanceOf(TypeError);
  });

  test("refuses limit, names both of its meanings, and sends nothing", async () => {
    for (const options of [{ limit: 2 }, { limit: 2, maxKeys: 4 }, Object.create({ limit: 0 })]) {
      const error = await reasonOf(names(options));
      expect(error).toBeInstanceOf(TypeError);
      expect(String(error)).toMatch(/maxKeys.*pageSize/);
    }
    expect(await reasonOf(scene.client.listPage({ limit: 2, pageSize: 3 }))).toBeInstanceOf(
      TypeError,
    );
    expect(scene.sent).toEqual([]);
    expect((await scene.client.listPage({ limit: 2 })).keys).toHaveLength(2);
  });

  test("refuses an empty end, which would be no bound, and begins at an empty start", async () => {
    expect(await reasonOf(names({ end: "" }))).toBeInstanceOf(TypeError);
    expect(await names({ prefix: "", start: "" })).toEqual(KEYS);
  });

  test("with an empty end is refused by the node too, for the clients that send it", async () => {
    const request = { method: "GET", target: "/v1/keys/default?end=", repeatable: true } as const;
    expect((await scene.client.send({ ...request, accept: [200, 400] })).status).toBe(400);
  });
});

test.each(["", ".", ".."])(
  "the namespace %j, which a URL would lose, is refused",
  async (namespace) => {
    const error = await reasonOf(scene.client.put("default/a", "x", { namespace }));
    expect(String(error)).toContain("as a namespace");
    expect(scene.sent).toEqual([]);
  },
);
