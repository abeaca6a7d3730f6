/** test/campaigns/conformance/cloudflare compares this adapter with a real binding. These are the cases that only Gyre has. */
import { describe, expect } from "bun:test";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import type { ClientCluster } from "../../support/client-cluster.ts";
import { withCluster } from "./cluster.ts";

const claim = withCluster();

function open(cluster: ClientCluster, namespace = "default") {
  const client = cluster.client(0, { retries: 0 });
  return { client, kv: createKVNamespace({ client, namespace }) };
}

const errorOf = (call: Promise<unknown>): Promise<Error> =>
  call.then(
    () => new Error("no error"),
    (error) => error,
  );

describe("a KVNamespace", () => {
  for (const namespace of ["default", "atomic"]) {
    claim(`shares the keys of the namespace ${namespace} with the client`, async (cluster) => {
      const { client, kv } = open(cluster, namespace);
      await kv.put("a/../b", "[1]", { metadata: { by: "é" }, expirationTtl: 60.9, expiration: 1 });
      expect(client.sent.at(-1)?.target).toMatch(/&ttl=60$/);
      expect(await client.getText("a/../b", { namespace })).toBe("[1]");
      const entry = { value: [1], metadata: { by: "é" } };
      expect(await kv.getWithMetadata("a/../b", "json")).toEqual({ ...entry, cacheStatus: null });
      const several = await kv.getWithMetadata(["a/../b", "7", "7"], "json");
      expect<unknown>(Object.fromEntries(several)).toEqual({ "a/../b": entry, 7: null });
      const { keys } = await kv.list({ prefix: "a/" });
      expect(keys.map(({ expiration }) => Number.isInteger(expiration))).toEqual([true]);
      await kv.delete("a/../b");
      expect(await kv.get("a/../b", "stream")).toBeNull();
    });
  }

  claim("stores the bytes that a view had when put was called", async (cluster) => {
    const { kv } = open(cluster);
    const bytes = new TextEncoder().encode("<\ufeffv>");
    const put = kv.put("view", bytes.subarray(1, -1));
    bytes.fill(0);
    await put;
    expect(await kv.get("view")).toBe("\ufeffv");
    expect((await kv.get("view", "arrayBuffer"))?.byteLength).toBe(4);
  });

  claim("refuses what Workers KV refuses, without a request", async (cluster) => {
    const { client, kv } = open(cluster);
    const cases: [string, Promise<unknown>][] = [
      ["TypeError", kv.delete("..")],
      ["TypeError", kv.put("k", { a: 1 } as never)],
      ["TypeError", kv.put("k", undefined as never)],
      ["TypeError", kv.put("k", "v", 60 as never)],
      ["TypeError", kv.put("k", "v", { metadata: () => 1 })],
      ["TypeError", kv.put("k", "v", { expiration: Date.now() })],
      ["KV PUT failed: 400", kv.put("k", "v", { expirationTtl: 59 })],
      ["KV PUT failed: 400", kv.put("k", "v", { expirationTtl: Number.NaN })],
      ["KV PUT failed: 400", kv.put("k", "v", { expiration: Date.now() / 1000 + 30 })],
      ["KV PUT failed: 413", kv.put("k", "v", { metadata: "é".repeat(512) })],
      ["KV GET failed: 414", kv.get("é".repeat(257))],
      ["KV GET failed: 400", kv.get("k", { cacheTtl: 29 })],
      ["KV GET failed: 400", kv.list({ limit: 1001 })],
      ["KV GET_BULK failed: 400", kv.get([])],
      ["KV GET_BULK failed: 400", kv.get([""])],
      ["KV GET_BULK failed: 400", kv.get(Array(101).fill("k"))],
      ["KV GET_BULK failed: 400", kv.get(["k"], "stream" as never)],
    ];
    const errors = await Promise.all(cases.map(([, call]) => errorOf(call)));
    expect(errors.map(String)).toEqual(cases.map(([text]) => expect.stringContaining(text)));
    expect(client.sent).toEqual([]);
  });

  claim("sends cacheTtl as stale, up to a day", async (cluster) => {
    const { client, kv } = open(cluster);
    for (const options of [{}, { cacheTtl: 30 }, { cacheTtl: 1e9 }]) await kv.get("none", options);
    const queries = client.sent.map(({ target }) => target.split("?")[1]);
    expect(queries).toEqual([undefined, "stale=30", "stale=86400"]);
  });

  claim("reads the newest of several siblings", async (cluster) => {
    const namespace = "merged";
    const { client, kv } = open(cluster, namespace);
    const settings = { target: "/v1/namespaces/merged", body: '{"conflict":"siblings"}' };
    await client.send({ method: "PUT", ...settings, repeatable: true, accept: [200, 201] });
    const { context } = await client.put("k", "first", { namespace });
    for (const value of ["older", "newer"])
      await client.put("k", value, { namespace, context, metadata: value });
    expect((await client.get("k", { namespace })).status).toBe("siblings");
    expect(await kv.get("k")).toBe("newer");
    expect(await kv.get(["k"])).toEqual(new Map([["k", "newer"]]));
    expect((await kv.list()).keys).toEqual([{ name: "k", metadata: "newer" }]);
  });

  claim("fills a page from short and empty ones", async (cluster) => {
    const { client, kv } = open(cluster);
    const pages = [["a"], [], ["b"]];
    client.intercept = async () => {
      const keys = pages.shift()?.map((name) => ({ name, size: 1 }));
      return Response.json({ keys, complete: false, cursor: `c${pages.length}` });
    };
    const keys = [{ name: "a" }, { name: "b" }];
    expect(await kv.list({ limit: 2 })).toEqual({
      keys,
      list_complete: false,
      cursor: "c0",
      cacheStatus: null,
    });
    expect(client.sent.at(-1)?.target).toMatch(/limit=1&cursor=c1$/);
  });

  claim("refuses a read of several keys above 25 MiB", async (cluster) => {
    const results = [25 * 2 ** 20, 1].map((length) => ({ bytes: new Uint8Array(length) }));
    const client = Object.assign(cluster.client(), { batch: async () => results });
    const { message } = await errorOf(createKVNamespace({ client }).get(["a", "b"]));
    expect(message).toMatch(/^KV GET_BULK failed: 413 /);
  });

  claim("never reports a failed read as a missing key", async (cluster) => {
    const { client, kv } = open(cluster, "unknown");
    for (const read of [() => kv.get("k"), () => kv.get(["k"]), () => kv.list()]) {
      const { message, cause } = await errorOf(read());
      expect(message).toMatch(/^KV \w+ failed: 400 /);
      expect(cause).toMatchObject({ code: "namespace_not_found" });
    }
    const results = [{ status: 503, error: { code: "quorum_not_reached" } }];
    client.intercept = async () => Response.json({ results });
    expect((await errorOf(kv.get(["k"]))).message).toMatch(/^KV GET_BULK failed: 503 /);
    client.intercept = () => Promise.reject(new TypeError("fetch failed"));
    expect((await errorOf(kv.get("k"))).name).toBe("GyreConnectionError");
  });
});
