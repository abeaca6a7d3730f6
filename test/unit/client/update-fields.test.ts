/** What an update keeps of the old value, and which value it sees. */
import { beforeEach, describe, expect, test } from "bun:test";
import type { GyreValue } from "../../../src/client/client.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";
import { settingsWith } from "../../support/http-world.ts";

const FIELDS = { ttl: 3600, metadata: { owner: "ann" }, contentType: "application/cart+json" };

let scene: ClientScene;

beforeEach(async () => {
  scene = await createClientScene();
});

async function fieldsOf(
  key: string,
): Promise<Pick<GyreValue, "expires" | "metadata" | "contentType">> {
  const got = await scene.other.get(key);
  if (got.status !== "found") throw new Error(got.status);
  const { expires, metadata, contentType } = got.value;
  return { expires, metadata, contentType };
}

const nowSeconds = () => scene.world.env.clock.wallMs() / 1000;

async function makeSiblings(): Promise<void> {
  const { context } = await scene.other.put("k", "0");
  await scene.other.put("k", "1", { context });
  await scene.other.put("k", "2", { context, ...FIELDS });
}

describe("an update", () => {
  test.each([false, true])(
    "keeps expiry, metadata and content type (ifUnchanged: %p)",
    async (ifUnchanged) => {
      await scene.other.putJson("k", 1, FIELDS);
      const before = await fieldsOf("k");
      scene.world.advance(1_234);
      await scene.client.updateJson<number>("k", (n = 0) => n + 1, { ifUnchanged });
      expect(await fieldsOf("k")).toEqual(before);
      await scene.client.update("k", () => "3", { ifUnchanged });
      expect(await fieldsOf("k")).toEqual(before);
      expect(scene.sent).toHaveLength(4);
    },
  );

  test("keeps those of the newest sibling, and large numbers in metadata", async () => {
    await makeSiblings();
    const before = await fieldsOf("k");
    scene.world.advance(5_000);
    await scene.client.update("k", () => "3");
    expect(await fieldsOf("k")).toEqual(before);
    const headers = { "gyre-metadata": "106242075399214372653" };
    await scene.world.call("PUT", "/v1/kv/default/big", { headers, body: "1" });
    await scene.client.update("big", () => "2");
    expect(String((await fieldsOf("big")).metadata)).toBe("106242075399214372653");
  });

  test("takes new ones from the caller", async () => {
    await scene.other.putJson("k", 1, FIELDS);
    await scene.client.updateJson("k", () => 2, { ttl: 0, metadata: "new", contentType: "a/b" });
    expect(await fieldsOf("k")).toEqual({ expires: null, metadata: "new", contentType: "a/b" });
  });

  test("keeps an expiry, unless a default TTL renews it", async () => {
    await scene.other.putJson("fixed", 1, { ttl: 60 });
    const { expires } = await fieldsOf("fixed");
    scene.world.advance(10_000);
    await scene.client.updateJson("fixed", () => 2);
    expect(await fieldsOf("fixed")).toMatchObject({ expires });

    scene.world.settings.set(1, settingsWith({ defaultTtlSeconds: 600 }));
    await makeSiblings();
    await scene.client.update("k", () => "3");
    expect(await fieldsOf("k")).toMatchObject({ expires: nowSeconds() + 600 });
    scene.world.advance(10_000);
    await scene.client.updateJson("k", () => 4);
    expect(await fieldsOf("k")).toMatchObject({
      expires: nowSeconds() + 600,
      metadata: FIELDS.metadata,
    });
  });

  test("writes nothing if the response does not say whether a default TTL applies", async () => {
    await scene.other.putJson("k", 1, { ttl: 60 });
    scene.intercept = async (_request, deliver) => {
      const response = await deliver();
      const headers = new Headers(response.headers);
      headers.delete("gyre-default-ttl");
      return new Response(response.body, { status: response.status, headers });
    };
    await expect(scene.client.updateJson("k", () => 2)).rejects.toThrow("lacks Gyre-Default-TTL");
    expect(await scene.other.getJson<number>("k")).toBe(1);
  });

  test("starts over if the value expires before its write", async () => {
    await scene.other.putJson("k", 1, { ttl: 1 });
    const seen: unknown[] = [];
    const result = await scene.client.updateJson<number>("k", (n) => {
      seen.push(n);
      scene.world.advance(2_000);
      return n === undefined ? undefined : n + 1;
    });
    expect([result, seen]).toEqual([undefined, [1, undefined]]);
    expect(await scene.other.getJson("k")).toBeUndefined();
  });

  test("reports any other bad request, and calls its function once", async () => {
    await scene.other.putJson("k", 1, { ttl: 60 });
    let calls = 0;
    const update = scene.client.updateJson("k", () => ++calls, { w: 99 });
    expect(await reasonOf(update)).toMatchObject({ status: 400 });
    expect(calls).toBe(1);
  });

  test("returns what it wrote, and deletes despite a ttl", async () => {
    expect(await scene.client.updateJson("k", () => [1])).toMatchObject({
      value: [1],
      siblings: 1,
    });
    expect(await scene.client.update("k", () => "2")).toMatchObject({ value: "2" });
    expect(await scene.client.updateJson("k", () => null, { ttl: 60 })).toMatchObject({
      value: null,
      etag: null,
    });
  });
});

describe("when a delete is the newest sibling", () => {
  beforeEach(async () => {
    const { context } = await scene.other.put("k", "0");
    await scene.other.put("k", "1", { context, ...FIELDS });
    await scene.other.delete("k", { context });
  });

  test.each([false, true])(
    "updateJson sees no value, like getJson (ifUnchanged: %p)",
    async (ifUnchanged) => {
      expect(await scene.client.getJson("k")).toBeUndefined();
      await scene.client.updateJson("k", (old) => [old ?? "none"], { ifUnchanged });
      expect(await scene.other.get("k", { conflict: "siblings" })).toMatchObject({ siblings: 1 });
      expect(await scene.other.getJson<string[]>("k")).toEqual(["none"]);
      expect(await fieldsOf("k")).toEqual({
        expires: null,
        metadata: undefined,
        contentType: "application/json",
      });
    },
  );

  test("update, resolve and conflict=siblings see the live one", async () => {
    const seen: unknown[] = [];
    const note = (value: unknown) => void seen.push(value);
    await scene.client.update("k", ([value]) => note(value?.json()));
    await scene.client.updateJson("k", note, { resolve: () => "unused" });
    await scene.client.updateJson("k", note, { conflict: "siblings" });
    expect(seen).toEqual([1, 1, 1]);
  });
});

describe("updateJson", () => {
  type Order = { ids: number[]; price: number; state: string };
  const stored = (ids: string, state: string): string =>
    `{"ids":[${ids}],"price":0.123456789012345678901,"state":"${state}"}`;

  beforeEach(() => scene.client.put("k", stored("9007199254740993,9007199254740992,1", "new")));

  test("keeps the digits of numbers that JavaScript would round, wherever they move", async () => {
    await scene.client.updateJson<Order>(
      "k",
      (old) => old && { ...old, ids: old.ids.toReversed(), state: "paid" },
    );
    const text = await scene.other.getText("k");
    expect(text).toBe(stored("1,9007199254740992,9007199254740993", "paid"));
  });

  test("writes nothing if a part of the result would be lost", async () => {
    const before = await scene.other.getText("k");
    for (const change of [structuredClone, () => ({ state: Promise.resolve("paid") })])
      expect(await reasonOf(scene.client.updateJson("k", change))).toBeInstanceOf(TypeError);
    expect(await scene.other.getText("k")).toBe(before);
  });
});
