/** What keeps an update without options from hiding another one. */
import { beforeEach, expect, test } from "bun:test";
import {
  type ClientOptions,
  createClient,
  type GyreClient,
  type UpdateOptions,
} from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { createHttpWorld, type HttpWorld } from "../../support/http-world.ts";

const EU = "http://eu:1";

let world: HttpWorld;
let client: GyreClient;
/** Done once, between the next read and the write that follows it. */
let meanwhile: (() => Promise<unknown>) | undefined;
/** The condition of each put. */
let conditions: (string | null)[];

function connect(options: Pick<ClientOptions, "coalesce"> = {}): GyreClient {
  const fetch = async (url: string, init: RequestInit): Promise<Response> => {
    const request = new Request(url, init);
    if (init.method === "PUT" && url.includes("/v1/kv/")) {
      const act = meanwhile;
      meanwhile = undefined;
      await act?.();
      conditions.push(request.headers.get("if-match") ?? request.headers.get("if-none-match"));
    }
    return await world.app.fetch(request);
  };
  return createClient({ endpoints: EU, world: { fetch }, ...options });
}

beforeEach(async () => {
  world = await createHttpWorld({ url: EU });
  meanwhile = undefined;
  conditions = [];
  client = connect();
});

const append = (item: string, options?: UpdateOptions, by = client) =>
  by.updateJson<string[]>("list", (old = []) => [...old, item], options);

test("twenty concurrent updates of a new key all take effect", async () => {
  const items = Array.from({ length: 20 }, (_, i) => `item ${i}`);
  await Promise.all(items.map((item) => append(item)));
  expect((await client.getJson<string[]>("list"))?.sort()).toEqual(items.sort());
});

const SAFE: Record<string, UpdateOptions> = {
  "no option": {},
  "an idempotency key": { idempotencyKey: "order-1" },
  "a condition that any value meets": { ifMatch: "*" },
  "a condition that only excludes one value": { ifNoneMatch: '"other"' },
  "one replica and ifUnchanged": { w: 1, ifUnchanged: true },
};

for (const [name, options] of Object.entries(SAFE)) {
  test(`an update with ${name} starts again if another one has come first`, async () => {
    await append("a");
    meanwhile = () => append("b");
    expect(await append("c", options)).toMatchObject({ siblings: 1, value: ["a", "b", "c"] });
  });
}

test("the caller's own condition ends an update when it fails", async () => {
  const etag = (await append("a"))?.etag as string;
  const lost = { code: "precondition_failed" };
  meanwhile = () => append("b");
  await expect(append("c", { ifMatch: etag })).rejects.toMatchObject(lost);
  await expect(append("c", { ifNoneMatch: "*" })).rejects.toMatchObject(lost);
  meanwhile = () => client.delete("list");
  await expect(append("c", { ifMatch: "*" })).rejects.toMatchObject(lost);
  expect(await client.getJson("list")).toBeUndefined();
});

const UNCONDITIONAL: readonly UpdateOptions[] = [
  { consistency: "one" },
  { consistency: "local-quorum" },
  { w: 1 },
  { resolve: () => "[]" },
  { ifUnchanged: false },
];

test("an update below quorum, or with a resolver, has no condition", async () => {
  for (const options of UNCONDITIONAL) await append("a", options);
  expect(conditions).toEqual(UNCONDITIONAL.map(() => null));
});

test("the namespace's own consistency counts too, also for reads that share a batch", async () => {
  await client.ensureNamespace("near", { consistency: "one" });
  const near = { namespace: "near" };
  await append("new", near);
  await append("old", near);
  expect(conditions).toEqual([null, null]);
  await append("far", { ...near, consistency: "quorum" });
  expect(conditions[2]).toMatch(/^"/);
  const shared = connect({ coalesce });
  const read = Promise.withResolvers<void>();
  const slow = async (): Promise<string[]> => {
    read.resolve();
    await append("first", near);
    return ["second"];
  };
  const [result] = await Promise.all([
    shared.updateJson("list", slow, near),
    shared.get("other", { ...near, fresh: true }),
    read.promise,
  ]);
  expect(result?.siblings).toBe(2);
});

test("updateJson replaces no siblings that its function cannot see", async () => {
  const { context } = await client.get("list");
  for (const value of ['["a"]', '["b"]']) await client.put("list", value, { context });
  await expect(append("c", { conflict: "siblings" })).rejects.toThrow(
    /"list": it has 2 concurrent values.*Pass resolve/,
  );
  expect(await client.get("list", { conflict: "siblings" })).toMatchObject({ status: "siblings" });
});
