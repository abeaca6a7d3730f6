/** Conditional gets, and which reads bypass HTTP caches. */
import { beforeEach, describe, expect, test } from "bun:test";
import { createClient } from "../../../src/client/client.ts";
import { type ClientScene, createClientScene, reasonOf } from "../../support/client-world.ts";

let scene: ClientScene;

beforeEach(async () => {
  scene = await createClientScene();
});

test("a conditional get is unchanged until the key is written or deleted", async () => {
  const { client, other } = scene;
  const { etag } = await other.put("k", "one");
  const options = { ifNoneMatch: etag ?? "" };
  expect(await client.get("k", options)).toEqual({
    status: "unchanged",
    etag: options.ifNoneMatch,
    context: expect.any(String),
  });
  expect(await client.get("k", { ifNoneMatch: undefined })).toMatchObject({ status: "found" });
  // It has no way to say "unchanged", and undefined would mean that the key is gone.
  await expect(client.getText("k", options as object)).rejects.toThrow("no option ifNoneMatch");
  await other.put("k", "two");
  expect(await client.get("k", options)).toMatchObject({ status: "found" });
  await other.delete("k");
  expect(await client.get("k", options)).toMatchObject({ status: "missing" });
});

describe("caches are bypassed", () => {
  async function bypasses(read: Promise<unknown>): Promise<boolean> {
    await read;
    return scene.sent.findLast(({ method }) => method === "GET")?.cache === "no-store";
  }

  test("by updates, sessions and fresh reads, and not by other reads", async () => {
    const { client } = scene;
    expect(await bypasses(client.get("k"))).toBe(false);
    expect(await bypasses(client.get("k", { fresh: true }))).toBe(true);
    expect(await bypasses(client.update("k", () => undefined))).toBe(true);
    expect(await bypasses(client.session().get("k"))).toBe(true);
  });

  test("for the keys that the client has written, in any way and with any outcome", async () => {
    const { client } = scene;
    await client.put("put", "v");
    await client.session().delete("deleted");
    await client.batch([
      { op: "put", key: "batch", text: "v" },
      { op: "get", key: "read" },
    ]);
    await reasonOf(client.put("refused", "v", { ifMatch: "*" }));
    for (const key of ["put", "deleted", "batch", "refused"])
      expect(await bypasses(client.getText(key, { consistency: "one" }))).toBe(true);
    expect(await bypasses(client.getText("read"))).toBe(false);
  });

  test("for all keys, once it has written too many to remember", async () => {
    const ops = Array.from({ length: 1_000 }, (_, i) => ({ op: "delete", key: `k${i}` }) as const);
    await scene.client.batch(ops);
    expect(await bypasses(scene.client.get("other"))).toBe(false);
    await scene.client.delete("one more");
    expect(await bypasses(scene.client.get("other"))).toBe(true);
  });
});

test("a Next.js that is not recognized is told not to keep a value, and its way to end a prerender passes through", async () => {
  const bailOut = Object.assign(new Error("Dynamic server usage"), {
    digest: "DYNAMIC_SERVER_USAGE",
  });
  const inits: unknown[] = [];
  const fetch = (_url: string, init: RequestInit) => {
    inits.push(init);
    return Promise.reject(bailOut);
  };
  const client = createClient({ endpoints: "http://eu:1", world: { fetch } });
  expect(await reasonOf(client.get("k"))).toBe(bailOut);
  expect(inits).toMatchObject([{ next: { revalidate: 0 } }]);
});

test("stale is sent by gets, but never by a fresh one", async () => {
  const { client, sent } = scene;
  const options = { stale: 5 };
  await client.getJson("k", options);
  await client.get("k", { ...options, fresh: true });
  await expect(client.update("k", () => "1", options as object)).rejects.toThrow("no option stale");
  const isStale = sent.map(({ target }) => target.includes("stale=5"));
  expect(isStale).toEqual([true, false]);
});
