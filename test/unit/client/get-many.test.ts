/** getMany against a scripted node, which can be full, late or cut off at no cost. */
import { expect, test } from "bun:test";
import { createClient, type GetResult } from "../../../src/client/client.ts";
import { EU } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

const OTHER = "http://other";
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);
const textsOf = (all: readonly GetResult[]) =>
  all.map((got) => (got.status === "found" ? got.value.text() : got.status));

interface Script {
  /** The status and code with which a key fails. `index` is its place in its batch, and 0 in a single get. */
  readonly fault?: (key: string, index: number, url: string) => false | [number, string];
  readonly limit?: number;
}

/** Each key holds its own name. */
function scripted({ fault, limit }: Script = {}) {
  /** The number of keys in each request. A lookup of the namespace has none. */
  const sizes: number[] = [];
  const clock = { nowMs: 0 };
  const fetch = async (url: string, init: RequestInit): Promise<Response> => {
    if (url.includes("/namespaces/")) {
      sizes.push(0);
      return Response.json({ name: "default", kind: "plain", requestsPerSecondPerNode: limit });
    }
    if (init.method === "GET") {
      sizes.push(1);
      const key = new URL(url).pathname.split("/").at(-1) as string;
      const [status, code] = fault?.(key, 0, url) || [];
      return status ? Response.json({ type: "/docs#", code }, { status }) : new Response(key);
    }
    const { ops } = (await new Response(init.body).json()) as { ops: { key: string }[] };
    sizes.push(ops.length);
    const results = ops.map(({ key }, i) => {
      const [status, code] = fault?.(key, i, url) || [];
      if (status) return { status, error: { code, detail: code } };
      return { status: 200, value: btoa(key), contentType: "text/plain" };
    });
    return Response.json({ results });
  };
  const sleep = (delayMs: number): Promise<void> => {
    clock.nowMs += delayMs;
    return Promise.resolve();
  };
  const timeout = () => new AbortController().signal;
  const world = { fetch, sleep, timeout, nowMs: () => clock.nowMs };
  const endpoints = fault ? [EU, OTHER] : EU;
  return { sizes, clock, client: createClient({ endpoints, world }) };
}

test("10,000 keys take 11 requests, which a Worker may make", async () => {
  const { client, sizes } = scripted();
  const keys = [...keysOf(10_000), "k7"];
  expect(textsOf(await client.getMany(keys))).toEqual(keys);
  expect(sizes).toEqual([0, ...Array(10).fill(1_000)]);
});

test("no keys take no request, and a few take one", async () => {
  const { client, sizes } = scripted();
  expect(await client.getMany([])).toEqual([]);
  expect(textsOf(await client.getMany(["a", "a"]))).toEqual(["a", "a"]);
  expect(textsOf(await client.getMany(["a", "b", "a"]))).toEqual(["a", "b", "a"]);
  expect(sizes).toEqual([1, 2]);
});

test("many calls at once get their own results", async () => {
  const { client } = scripted();
  const lists = keysOf(500).map((key) => [key, "shared"]);
  const all = await Promise.all(lists.map((keys) => client.getMany(keys)));
  expect(all.map(textsOf)).toEqual(lists);
});

test.each([
  [413, "payload_too_large"],
  [503, "overloaded"],
])("keys that a batch leaves out with %d follow in smaller ones", async (status, code) => {
  const { client, sizes } = scripted({ fault: (_, index) => index >= 50 && [status, code] });
  expect(textsOf(await client.getMany(keysOf(400)))).toEqual(keysOf(400));
  expect(sizes.slice(1, 5)).toEqual([400, 1, 200, 1]);
  expect(sizes.length).toBeLessThan(20);
});

test("one get finds a healthy node for all keys that a node has failed", async () => {
  const { client, sizes } = scripted({
    fault: (_key, _index, url) => url.startsWith(EU) && [503, "quorum_not_reached"],
  });
  expect(textsOf(await client.getMany(keysOf(8)))).toEqual(keysOf(8));
  expect(sizes).toEqual([8, 1, 1, 4, 3]);
});

test("a key that get would refuse fails the call with that error", async () => {
  const { client } = scripted({ fault: (key) => key === "k2" && [403, "forbidden"] });
  expect(await reasonOf(client.getMany(keysOf(5)))).toMatchObject({
    status: 403,
    code: "forbidden",
  });
});

test("batches keep to the namespace's rate limit", async () => {
  const { client, sizes, clock } = scripted({ limit: 10 });
  await client.getMany(keysOf(25));
  expect([sizes, clock.nowMs]).toEqual([[0, 10, 10, 5], 2_000]);
});

test("wrong arguments and an abort send nothing", async () => {
  const { client, sizes } = scripted();
  for (const keys of ["ab", undefined, ["a", 1], ["a", undefined], ["a", "\ud800"]])
    expect(await reasonOf(client.getMany(keys as never))).toBeInstanceOf(TypeError);
  expect(await reasonOf(client.getMany(keysOf(2), { signal: AbortSignal.abort("stop") }))).toBe(
    "stop",
  );
  expect(sizes).toEqual([]);
});
