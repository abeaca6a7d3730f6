/** Quotas, rate limits and hot spots, through every interface. */

import { beforeEach, describe, expect, test } from "bun:test";
import type { KeyRight } from "../../../src/core/access/permit.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { CLOUDFLARE_NAMESPACES } from "../../../src/http/message/paths.ts";
import { Frequent } from "../../../src/service/metering/frequent.ts";
import { HotSpotSampler } from "../../../src/service/metering/hot-spots.ts";
import { RateLimit } from "../../../src/service/metering/rate-limit.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import { seededRandom } from "../../support/cluster-world.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../support/http-world.ts";

const CF = CLOUDFLARE_NAMESPACES.replace("{account}", "a");
const JSON_TYPE = { "content-type": "application/json" };
let world: HttpWorld;

beforeEach(async () => {
  world = await createHttpWorld();
});

const send = (method: string, path: string, body: unknown): Promise<Response> =>
  world.call(method, path, { headers: JSON_TYPE, body: JSON.stringify(body) });
const set = (settings: object, name = "default") => send("PUT", `/v1/namespaces/${name}`, settings);
const keys = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);
const gets = (count: number) =>
  send("POST", "/v1/batch/default", { ops: keys(count).map((key) => ({ op: "get", key })) });
const tokenOf = (tokenId: string) => ({ namespace: "default", tokenId });
const pairs = (count: number) => keys(count).map((key) => ({ key, value: "v" }));

describe("a rate limit", () => {
  const BOUND = { headers: { "gyre-binding": "default" } };
  const WAYS: readonly [string, operations: number, () => Promise<Response>][] = [
    ["gets", 1, () => world.call("GET", "/v1/kv/default/k")],
    ["puts", 1, () => world.call("PUT", "/v1/kv/default/k", { body: "v" })],
    ["lists", 1, () => world.call("GET", "/v1/keys/default")],
    ["small batches", 7, () => gets(7)],
    ["batches above the allowance", 60, () => gets(60)],
    ["Cloudflare's puts", 1, () => world.call("PUT", `${CF}/default/values/k`, { body: "v" })],
    ["Cloudflare's bulk puts", 30, () => send("PUT", `${CF}/default/bulk`, pairs(30))],
    ["Cloudflare's bulk gets", 9, () => send("POST", `${CF}/default/bulk/get`, { keys: keys(9) })],
    ["a binding's gets", 1, () => world.call("GET", "/k", BOUND)],
  ];

  test.each(WAYS)("admits %s at its rate", async (_name, operations, request) => {
    await set({ requestsPerSecondPerNode: 20 });
    const seconds = operations === 1 ? 15 : 60;
    const gapMs = operations === 1 ? 25 : 200;
    let admitted = 0;
    for (let atMs = 0; atMs < seconds * 1000; atMs += gapMs) {
      if ((await request()).status !== 429) admitted += operations;
      world.advance(gapMs);
    }
    expect(Math.abs(admitted / seconds / 20 - 1)).toBeLessThan(0.1);
  });

  test("refuses with the time to wait, does nothing, and admits after that time", async () => {
    await set({ requestsPerSecondPerNode: 10 });
    expect((await gets(45)).status).toBe(200);
    const refused = await world.call("PUT", "/v1/kv/default/k", { body: "v" });
    expect([refused.status, refused.headers.get("retry-after")]).toEqual([429, "4"]);
    expect(await problemOf(refused)).toMatchObject({ code: "rate_limited", indeterminate: false });
    world.advance(4_000);
    expect((await world.call("GET", "/v1/kv/default/k")).status).toBe(404);
  });

  test("admits one of several large batches that arrive together, and that one whole", async () => {
    await set({ requestsPerSecondPerNode: 10 });
    const bulk = () => send("PUT", `${CF}/default/bulk`, pairs(1_500));
    const responses = await Promise.all([bulk(), bulk(), bulk()]);
    expect(responses.map(({ status }) => status).sort()).toEqual([200, 429, 429]);
  });

  test("admits a batch although single requests take all tokens while its body arrives", async () => {
    await set({ requestsPerSecondPerNode: 3 });
    const body = new TransformStream<Uint8Array, Uint8Array>();
    const headers = { "content-type": "application/json" };
    const init = { method: "POST", headers, body: body.readable, duplex: "half" };
    const batch = world.app.fetch(new Request("http://127.0.0.1:7070/v1/batch/default", init));
    while ((await world.call("GET", "/v1/kv/default/k")).status !== 429);
    const ops = JSON.stringify({ ops: keys(5).map((key) => ({ op: "get", key })) });
    await new Blob([ops]).stream().pipeTo(body.writable);
    expect((await batch).status).toBe(200);
  });

  test("answers Cloudflare's clients with Cloudflare's code and text", async () => {
    await set({ requestsPerSecondPerNode: 1 });
    await gets(5);
    const response = await world.call("GET", `${CF}/default/values/k`);
    expect([response.status, response.headers.get("retry-after")]).toEqual([429, "5"]);
    expect(await response.json()).toMatchObject({ success: false, errors: [{ code: 971 }] });
    const statusLine = { statusMessage: "" };
    await world.app.fetch(new Request("http://127.0.0.1:7070/k", BOUND), { statusLine });
    expect(statusLine.statusMessage).toBe("Too Many Requests");
  });

  test("spares other namespaces and administration, and ends when it is lifted", async () => {
    await set({}, "other");
    await set({ requestsPerSecondPerNode: 1 });
    await gets(500);
    expect((await world.call("GET", "/v1/kv/other/k")).status).toBe(404);
    expect((await set({ requestsPerSecondPerNode: null })).status).toBe(200);
    expect((await world.call("GET", "/v1/kv/default/k")).status).toBe(404);
  });

  test("saves up no more than one second", () => {
    const limit = new RateLimit();
    const waits = keys(4).map(() => limit.take(tokenOf("a"), 1, 1, 2, 60_000));
    expect(waits).toEqual([0, 0, 500, 500]);
  });

  /** Each token asks for `count` operations every `gapMs`, for a minute. Returns what each got in a second. */
  function admitted(perSecond: number, tokens: readonly { gapMs: number; count?: number }[]) {
    const limit = new RateLimit();
    const totals = tokens.map(() => 0);
    for (let nowMs = 0; nowMs < 60_000; nowMs += 2) {
      for (const [at, { gapMs, count = 1 }] of tokens.entries()) {
        if (nowMs % gapMs > 0 || limit.take(tokenOf(`t${at}`), count, 1, perSecond, nowMs) > 0)
          continue;
        totals[at] = (totals[at] ?? 0) + count;
      }
    }
    return totals.map((total) => Math.round(total / 60));
  }

  test.each([
    ["all that a quiet token asks for", 50, [{ gapMs: 2 }, { gapMs: 500 }], [49, 2]],
    ["equal shares to two that want more", 50, [{ gapMs: 2 }, { gapMs: 20 }], [25, 25]],
    [
      "a quiet token its turn beside large batches",
      50,
      [{ gapMs: 2, count: 960 }, { gapMs: 500 }],
      [64, 2],
    ],
    ["each token a turn at a limit of 2", 2, [{ gapMs: 2 }, { gapMs: 1_002 }], [1, 1]],
  ])("gives %s", (_name, perSecond, tokens, expected) => {
    expect(admitted(perSecond, tokens)).toEqual(expected);
  });

  test("lets no more than twice the allowance in at once, however many tokens come", () => {
    const limit = new RateLimit();
    const waits = keys(1_000).map((id) => limit.take(tokenOf(id), 1, 1, 10, 0));
    expect(waits.filter((waitMs) => waitMs === 0).length).toBeLessThanOrEqual(20);
    expect(limit.take(tokenOf("late"), 1, 1, 10, Math.max(...waits) + 1)).toBe(0);
  });
});

describe("a quota", () => {
  beforeEach(async () => {
    await world.call("PUT", "/v1/kv/default/k", { body: "v" });
    await set({ bytesMax: 100 });
    world.usedBytes = 101;
  });

  test("refuses puts on every route, and stores nothing", async () => {
    const put = await world.call("PUT", "/v1/kv/default/new", { body: "v" });
    expect(await problemOf(put)).toMatchObject({ status: 409, code: "quota_exceeded" });
    for (const response of [
      await world.call("PUT", `${CF}/default/values/new`, { body: "v" }),
      await send("PUT", `${CF}/default/bulk`, [{ key: "new", value: "v" }]),
    ]) {
      expect([response.status, response.headers.get("x-should-retry")]).toEqual([409, "false"]);
      expect(await response.json()).toMatchObject({
        errors: [{ gyre: { code: "quota_exceeded" } }],
      });
    }
    expect((await world.call("GET", "/v1/kv/default/new")).status).toBe(404);
  });

  test("lets the reads and deletes of a batch pass", async () => {
    const ops = [
      { op: "put", key: "new", value: "" },
      { op: "get", key: "k" },
      { op: "delete", key: "old" },
    ];
    expect(await (await send("POST", "/v1/batch/default", { ops })).json()).toMatchObject({
      results: [{ status: 409 }, { status: 200 }, { status: 204 }],
    });
  });

  test("lifts at once when it is raised to the size", async () => {
    await set({ bytesMax: 101 });
    expect((await world.call("PUT", "/v1/kv/default/k", { body: "v" })).status).toBe(204);
  });
});

describe("the usage of a namespace", () => {
  const tokenFor = (allow: readonly KeyRight[], namespace = "default", prefix = "") =>
    bearer(addToken(world.access, [{ allow, namespace, prefix }]));
  const read = (headers: Record<string, string>, name = "default") =>
    world.call("GET", `/v1/namespaces/${name}/usage`, { headers });

  test("needs both read and list for all its keys, and hides which namespaces exist", async () => {
    const statuses = [];
    for (const [headers, name] of [
      [tokenFor(["read", "list"])],
      [tokenFor(["read", "list"], "*")],
      [tokenFor(["read", "write"])],
      [tokenFor(["list", "write"])],
      [tokenFor(["read", "list"], "default", "a")],
      [tokenFor(["read", "list"], "other")],
      [tokenFor(["read", "list"]), "absent"],
      [tokenFor(["read", "list"], "absent"), "absent"],
    ] as const) {
      statuses.push((await read(headers, name)).status);
    }
    expect(statuses).toEqual([200, 200, 403, 403, 403, 403, 403, 404]);
  });

  test("costs its own token a list and names no member, unlike for an operator", async () => {
    await set({ requestsPerSecondPerNode: 1 });
    const tenant = tokenFor(["read", "list"]);
    const operator = bearer(
      addToken(world.access, [{ allow: ["metrics"], namespace: null, prefix: "" }]),
    );
    expect(await (await read(tenant)).json()).toMatchObject({ keys: 10, missing: [] });
    expect(await problemOf(await read(tenant))).toMatchObject({
      status: 429,
      code: "rate_limited",
    });
    expect(await (await read(operator)).json()).toMatchObject({
      missing: [{ reason: "unreachable" }],
      requestsPerSecond: { lists: 1 },
    });
  });
});

describe("a refusal for overload", () => {
  async function counts() {
    const { writes, overloaded } = world.service.limiter.totals(parseNamespaceId(1));
    const metric = world.service.admission
      .collect()
      .find(({ name, labels }) => name.includes("refused") && labels?.["namespace"] === "default");
    return { writes, overloaded, metric: metric?.value };
  }

  test("counts once, and not as a write, if it comes after the admission", async () => {
    world.store.failures.push({ status: "overloaded" });
    expect((await world.call("PUT", "/v1/kv/default/k", { body: "v" })).status).toBe(503);
    expect(await counts()).toEqual({ writes: 0, overloaded: 1, metric: 1 });
    world.store.failures.push({ status: "overloaded" });
    const ops = keys(3).map((key) => ({ op: "put", key, value: "" }));
    await send("POST", "/v1/batch/default", { ops });
    expect(await counts()).toEqual({ writes: 2, overloaded: 2, metric: 2 });
  });
});

describe("hot spots", () => {
  const SHOP = { id: parseNamespaceId(1), name: "shop" };

  test("add up the keys and lists of a partition key, and leave out what was requested once", async () => {
    await set({ partitionKey: { delimiter: ":", depth: 1 } }, "shop");
    for (const key of ["%C3%A4:1", "%C3%A4:2", "b:1", "whole", "whole"])
      await world.call("GET", `/v1/kv/shop/${key}`);
    for (const query of ["prefix=%C3%A4:", "start=b:"])
      await world.call("GET", `/v1/keys/shop?${query}`);
    for (const key of ["c:1", "c:2"]) await world.call("GET", `/v1/kv/default/${key}`);
    expect(await (await world.call("GET", "/v1/cluster/top")).json()).toMatchObject({
      keys: [{ namespace: "shop", key: "whole", perSecond: 2 }],
      partitionKeys: [{ namespace: "shop", key: "ä:", perSecond: 3 }],
    });
  });

  test("leave out a key with one sample, however many operations that stands for", () => {
    const sampler = new HotSpotSampler();
    for (let period = 0; period < 3; period++) {
      sampler.rotate();
      for (let at = 0; at < 20_000; at++) sampler.note(SHOP, `k${period}-${at}`, null);
    }
    expect(sampler.report(10).keys).toEqual([]);
  });

  test.each([20, 1_000, 50_000])(
    "have a key with a twentieth of %d requests a second first",
    (perSecond) => {
      const { below } = seededRandom(perSecond);
      const sampler = new HotSpotSampler();
      for (let period = 0; period < 3; period++) {
        sampler.rotate();
        // It comes at a fixed distance, which a fixed stride could miss.
        for (let at = 0; at < 5 * perSecond; at++)
          sampler.note(SHOP, at % 20 === 0 ? "hot" : `k${below(100_000)}`, null);
      }
      const [first] = sampler.report(10).keys;
      expect(first?.name).toBe("shop/hot");
      expect(Math.abs(((first?.perSecond ?? 0) * 20) / perSecond - 1)).toBeLessThan(0.2);
    },
  );

  test("take bounded memory", () => {
    const sketch = new Frequent(8);
    for (const key of keys(1_000)) sketch.add(key);
    expect(sketch.counts.size).toBeLessThanOrEqual(8);
  });

  test("name the key, the namespace and the token, and end with the load", async () => {
    const all = [{ allow: ["admin"], namespace: null, prefix: "" }] as const;
    const token = addToken(world.access, all, { name: "web" });
    const headers = bearer(token);
    for (const _ of keys(3)) await world.call("GET", "/v1/kv/default/secret/key", { headers });
    const top = async () => await (await world.call("GET", "/v1/cluster/top", { headers })).json();
    expect(await top()).toMatchObject({
      keys: [{ namespace: "default", key: "secret/key", perSecond: 3 }],
      namespaces: [{ name: "default", perSecond: 3 }],
      tokens: [{ id: token.split("_")[1], name: "web", perSecond: 3 }],
    });
    for (const _ of keys(2)) {
      world.advance(5_000);
      world.service.limiter.tick();
    }
    expect(await top()).toMatchObject({ keys: [], namespaces: [], tokens: [] });
  });
});

test.each([
  ["bytesMax", 0],
  ["bytesMax", "1GiB"],
  ["requestsPerSecondPerNode", 0.5],
  ["requestsPerSecondPerNode", -1],
  ["protected", null],
  ["auditWrites", "true"],
])("%s refuses %j by its name", async (field, value) => {
  const { status, detail } = await problemOf(await set({ [field]: value }));
  expect([status, String(detail).includes(`"${field}"`)]).toEqual([400, true]);
});
