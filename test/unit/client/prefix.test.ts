/** `count` and `deleteAll` at a node that generates its keys, in virtual time. */
import { describe, expect, test } from "bun:test";
import process from "node:process";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { type ClientOptions, createClient, GyreError } from "../../../src/client/client.ts";
import { reasonOf } from "../../support/client-world.ts";

const PAGE_KEYS = 1_000;
const prefix = "k:";
const DELETED = { status: 204 };
const failed = (status: number, code: string) => ({ status, error: { code } });
const refusal = (status: number, code: string, headers = {}) =>
  Response.json({ type: "/docs#", code }, { status, headers });

/** A node with the keys k:0, k:1 and so on, of which it stores nothing. */
function open(keyCount: number, options: Partial<ClientOptions> = {}, padding = "") {
  const node = {
    nowMs: 0,
    rateLimit: null as number | null,
    /** The route of each request, with the number of operations for a batch. */
    sent: [] as string[],
    queries: new Set<string>(),
    /** A response in place of the usual one. */
    intercept: (_route: string, _query?: URLSearchParams): Response | undefined => undefined,
    resultOf: (_key: string, _index: number): object => DELETED,
  };
  const page = (from: number) => {
    const length = Math.min(PAGE_KEYS, keyCount - from);
    const keys = Array.from({ length }, (_, i) => ({ name: `k:${from + i}${padding}`, size: 1 }));
    const complete = from + length === keyCount;
    return { keys, complete, ...(!complete && { cursor: String(from + length) }) };
  };
  const fetch = async (url: string, { body }: RequestInit): Promise<Response> => {
    const { pathname, search, searchParams } = new URL(url);
    const route = pathname.split("/")[2] ?? "";
    const ops: { key: string }[] = body ? JSON.parse(String(body)).ops : [];
    node.sent.push(body ? `${route} ${ops.length}` : route);
    node.queries.add(pathname + search.replace(/&cursor=\d+/, ""));
    const bodyOf = (): object => {
      if (route === "keys") {
        const listed = page(Number(searchParams.get("cursor")));
        return searchParams.has("count")
          ? { ...listed, keys: [], count: listed.keys.length }
          : listed;
      }
      if (route === "batch") return { results: ops.map(({ key }, i) => node.resultOf(key, i)) };
      return { name: "default", kind: "plain", requestsPerSecondPerNode: node.rateLimit };
    };
    return node.intercept(route, searchParams) ?? Response.json(bodyOf());
  };
  const world = {
    fetch,
    nowMs: () => node.nowMs,
    sleep: async (delayMs: number) => {
      node.nowMs += delayMs;
    },
    timeout: () => new AbortController().signal,
    chance: () => 0,
  };
  return { node, world, client: createClient({ endpoints: "http://node", world, ...options }) };
}

describe.each(["count", "deleteAll"] as const)("%s", (method) => {
  test.each<[object, string]>([
    [{ prefix, start: "2026" }, "this start"],
    [{ prefix, start: "k:1", end: "z" }, "this end"],
    [{ prefix: "key:", start: "k" }, "this start"],
    [{ prefix, start: "" }, "empty start"],
    [{ prefix, end: "" }, "empty end"],
    [{ prefix, end: 7 }, "as end"],
  ])("refuses a bound that is empty or outside the prefix (%#)", async (options, words) => {
    const { client, node } = open(3);
    const error = await reasonOf(client[method](options));
    expect(error).toBeInstanceOf(TypeError);
    expect(String(error)).toContain(words);
    expect(node.sent).toEqual([]);
  });

  test("takes bounds within the prefix, and any without one", async () => {
    const { client } = open(3);
    expect(await client[method]({ prefix, start: prefix, end: "k:9" })).toBe(3);
    const all = method === "deleteAll" && { all: true };
    expect(await client[method]({ start: "a", end: "z", ...all })).toBe(3);
  });
});

describe("deleteAll", () => {
  test.each<[unknown, string]>([
    [undefined, "all: true"],
    [{ prefix: "" }, "all: true"],
    [{ prefix: undefined, start: "a" }, "all: true"],
    [{ all: "false" }, "all: true"],
    ["k", "prefix"],
    [{ prefix: null, all: true }, "prefix"],
    [{ prefix: 4 }, "prefix"],
    [{ prefix: "user:4" }, "allowPartialPrefix: true"],
    [{ prefix: "user:4", all: true, allowPartialPrefix: "false" }, "separator"],
    [{ prefix, end: undefined }, "undefined as end"],
    [Object.create({ prefix, start: undefined }), "undefined as start"],
    [{ prefix, limit: 10 }, "limit"],
    [{ prefix, match: "k*z" }, "match"],
    [Object.create({ prefix, dryRun: true }), "dryRun"],
    [{ prefix, onProgress: true }, "onProgress"],
    [{ prefix, signal: new AbortController() }, "signal"],
  ])("refuses wrong options (%#), and sends nothing", async (options, word) => {
    const { client, node } = open(3);
    const error = await reasonOf(client.deleteAll(options as object));
    expect(error).toBeInstanceOf(TypeError);
    expect(String(error)).toContain(word);
    expect(node.sent).toEqual([]);
  });

  test("asks a node of 0.8 for contexts only once", async () => {
    const { client, node } = open(2_000);
    const detail = 'Unknown query option "forDelete": want one of prefix';
    node.intercept = (_route, query) =>
      query?.has("forDelete")
        ? Response.json({ type: "/docs#", code: "bad_request", detail }, { status: 400 })
        : undefined;
    expect(await client.deleteAll({ prefix })).toBe(2_000);
    expect(node.sent.filter((route) => route === "keys")).toHaveLength(3);
  });

  test("takes a prefix that ends in a letter if it is asked to, as count always does", async () => {
    const { client } = open(3);
    expect(await client.count({ prefix: "k", end: undefined })).toBe(3);
    expect(await client.deleteAll({ prefix: "k", allowPartialPrefix: true })).toBe(3);
  });

  test("takes two requests for a few keys, and one for none", async () => {
    const [few, none] = [open(8), open(0)];
    expect(await few.client.deleteAll({ all: true })).toBe(8);
    expect(await none.client.deleteAll({ prefix })).toBe(0);
    expect([few.node.sent, none.node.sent]).toEqual([["keys", "batch 8"], ["keys"]]);
  });

  test("passes on inherited options, and only those that each route takes", async () => {
    const { client, node } = open(1_001);
    const options = { namespace: "n", prefix, end: "k:9", consistency: "all", sloppy: false };
    await client.deleteAll(Object.create({ ...options, all: true, conflict: "siblings" }));
    expect([...node.queries]).toEqual([
      "/v1/keys/n?prefix=k%3A&end=k%3A9&conflict=siblings&consistency=all&forDelete=true",
      "/v1/namespaces/n",
      "/v1/batch/n?consistency=all&sloppy=false",
    ]);
  });

  test("rejects with a key's error, after it has reported the others of that batch", async () => {
    const { client, node } = open(2_000);
    node.resultOf = (key) => (key === "k:300" ? failed(403, "forbidden") : DELETED);
    const progress: number[] = [];
    const error = await reasonOf(client.deleteAll({ prefix, onProgress: (n) => progress.push(n) }));
    expect(error).toBeInstanceOf(GyreError);
    expect(error).toMatchObject({ status: 403, code: "forbidden" });
    expect(progress).toEqual([250, 499]);
  });

  test("offers a busy node about what it serves, and deletes each key once", async () => {
    const { client, node } = open(600);
    const deleted: string[] = [];
    let offered = 0;
    node.resultOf = (key, index) => {
      offered++;
      return index < 40 && deleted.push(key) ? DELETED : failed(503, "overloaded");
    };
    expect(await client.deleteAll({ prefix })).toBe(600);
    expect([deleted.length, new Set(deleted).size]).toEqual([600, 600]);
    expect(offered).toBeLessThan(900);
  });

  test.each(["keys", "namespaces", "batch"])("waits out an overload of %s", async (busy) => {
    const { client, node } = open(20);
    node.intercept = (route) =>
      route === busy && node.nowMs < 40_000 ? refusal(503, "overloaded") : undefined;
    expect(await client.deleteAll({ prefix })).toBe(20);
  });

  test("waits as long as a rate limit asks, also beyond the timeout", async () => {
    const { client, node } = open(1);
    node.intercept = (route) =>
      route === "batch" && node.nowMs < 100_000
        ? refusal(429, "rate_limited", { "retry-after": "100" })
        : undefined;
    expect(await client.deleteAll({ prefix })).toBe(1);
    expect(node.sent).toEqual(["keys", "batch 1", "batch 1"]);
  });

  test("sends a batch again whose response was lost", async () => {
    const { client, node } = open(3);
    node.intercept = () => {
      if (node.sent.length === 2) throw new TypeError("connection reset");
      return undefined;
    };
    expect(await client.deleteAll({ prefix })).toBe(3);
  });

  test.each([
    ["overloaded", 3, 31],
    ["quorum_not_reached", 3, 3],
    ["overloaded", 0, 1],
  ])("gives up on %s, with retries: %d, after %d batches", async (code, retries, batches) => {
    const { client, node } = open(1, { retries });
    node.resultOf = () => failed(503, code);
    expect(await reasonOf(client.deleteAll({ prefix }))).toMatchObject({ code });
    expect([node.sent.length - 1, node.nowMs]).toEqual([batches, (batches - 1) * 2_000]);
  });

  test("takes half of a rate limit, and notices when it is lifted", async () => {
    const { client, node } = open(300);
    node.rateLimit = 20;
    const onProgress = (): void => {
      node.rateLimit = null;
    };
    expect(await client.deleteAll({ prefix, onProgress })).toBe(300);
    const paced = Array(11).fill("batch 10");
    expect(node.sent).toEqual(["keys", "namespaces", ...paced, "namespaces", "batch 190"]);
  });

  test("an abort ends a pause at once", async () => {
    const { world, node } = open(100);
    node.rateLimit = 20;
    const stop = new AbortController();
    const sleep = () => new Promise<void>(() => stop.abort("enough"));
    const client = createClient({ endpoints: "http://node", world: { ...world, sleep } });
    expect(await reasonOf(client.deleteAll({ prefix, signal: stop.signal }))).toBe("enough");
    expect(node.sent).toEqual(["keys", "namespaces", "batch 10"]);
  });
});

describe("count", () => {
  test("reports each page", async () => {
    const { client, node } = open(2_500);
    const progress: number[] = [];
    const options = { onProgress: (n: number) => progress.push(n) };
    expect(await client.count(options)).toBe(2_500);
    expect(progress).toEqual([1_000, 2_000, 2_500]);
    expect(node.sent).toEqual(["keys", "keys", "keys"]);
  });

  test.each([
    ["runs 0.8", 400, "bad_request", 'Unknown query option "count": want one of prefix'],
    ["finds the cursor expired", 422, "invalid_cursor", "The cursor is older than an hour"],
  ])("lists the keys instead if a node %s", async (_, status, code, detail) => {
    const { client, node } = open(2_500);
    node.intercept = (_route, query) =>
      query?.has("count") && query.get("cursor") === "2000"
        ? Response.json({ type: "/docs#", code, detail }, { status })
        : undefined;
    const progress: number[] = [];
    expect(await client.count({ onProgress: (n) => progress.push(n) })).toBe(2_500);
    expect(progress).toEqual([1_000, 2_000, 2_000, 2_500]);
  });

  test("takes half of a rate limit after the first few pages", async () => {
    const { client, node } = open(12_000);
    node.rateLimit = 2;
    expect([await client.count(), node.nowMs]).toEqual([12_000, 3_000]);
  });

  test("rejects if a page fails, and never returns a part", async () => {
    const { client, node } = open(2_000);
    node.intercept = () => (node.sent.length > 1 ? refusal(503, "quorum_not_reached") : undefined);
    expect(await reasonOf(client.count())).toMatchObject({ code: "quorum_not_reached" });
  });
});

describe.each(["count", "deleteAll"] as const)("%s", (method) => {
  test("sends nothing more after an abort, or after onProgress has failed", async () => {
    const stop = new AbortController();
    for (const end of [() => stop.abort(null), () => Promise.reject(null)]) {
      const { client, node } = open(3_000);
      const signal = stop.signal.aborted ? undefined : stop.signal;
      const onProgress = () => {
        node.sent.length = 0;
        return end();
      };
      expect(await reasonOf(client[method]({ prefix, signal, onProgress }))).toBeNull();
      expect(node.sent).toEqual([]);
    }
  });

  // For a million: PREFIX_KEYS=1000000 bun test --timeout 600000 test/unit/client/prefix.test.ts -t memory
  test("keeps no names in memory", async () => {
    const keyCount = Number(process.env["PREFIX_KEYS"] ?? 30_000);
    // All names together take about 15 MB, or more.
    const { client } = open(keyCount, {}, "x".repeat(Math.max(16, 15e6 / keyCount)));
    const heaps: number[] = [];
    const onProgress = (keys: number): void => {
      if (keys === 3_000 || keys === keyCount) heaps.push(liveHeapBytes());
    };
    expect(await client[method]({ prefix, onProgress })).toBe(keyCount);
    const [early = 0, late = Number.NaN] = heaps;
    expect(late - early).toBeLessThan(6e6);
  });
});

function liveHeapBytes(): number {
  const { Bun: bun } = globalThis as unknown as { Bun?: { gc(isSynchronous: boolean): number } };
  if (bun !== undefined) return bun.gc(true);
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  return process.memoryUsage().heapUsed;
}
