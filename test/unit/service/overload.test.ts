/** Every interface passes admission control. */
import { describe, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import { CLOUDFLARE_NAMESPACES } from "../../../src/http/message/paths.ts";
import { problemOf as translated } from "../../../src/http/message/problem.ts";
import { NOT_ADMITTED } from "../../../src/service/refusal.ts";
import { addToken, bearer } from "../../support/access-tokens.ts";
import { createHttpWorld, type HttpWorld, problemOf } from "../../support/http-world.ts";

const CLOUDFLARE = `${CLOUDFLARE_NAMESPACES.replace(/\{\w+\}/, "account")}/default`;
const JSON_TYPE = { "content-type": "application/json" };
const BATCH = JSON.stringify({ ops: [{ op: "delete", key: "k" }] });
const turn = () => new Promise((resolve) => setImmediate(resolve));

/** Nothing is admitted while `limit.units` is 0. */
async function closedWorld(): Promise<{ world: HttpWorld; limit: { units: number } }> {
  const limit = { units: 0 };
  return { world: await createHttpWorld({ limitUnits: () => limit.units }), limit };
}

describe("a node that admits nothing", () => {
  test.each([
    ["GET", "/v1/kv/default/k", undefined],
    ["PUT", "/v1/kv/default/k", "value"],
    ["DELETE", "/v1/kv/default/k", undefined],
    ["POST", "/v1/kv/default/k?add=1", undefined],
    ["GET", "/v1/keys/default", undefined],
    ["GET", "/v1/watch/default", undefined],
    ["GET", "/v1/cluster/explain/default/k", undefined],
    ["POST", "/v1/batch/default", BATCH],
    ["GET", `${CLOUDFLARE}/values/k`, undefined],
    ["PUT", `${CLOUDFLARE}/values/k`, "value"],
    ["GET", `${CLOUDFLARE}/keys`, undefined],
    ["POST", `${CLOUDFLARE}/bulk/get`, '{"keys":["k"]}'],
    ["PUT", `${CLOUDFLARE}/bulk`, '[{"key":"k","value":"v"}]'],
  ])("refuses %s %s when its time is up, and does nothing", async (method, path, body) => {
    const { world } = await closedWorld();
    const pending = world.call(method, path, { headers: JSON_TYPE, ...(body && { body }) });
    await turn();
    world.advance(3_500);
    const response = await pending;
    expect([response.status, response.headers.get("retry-after")]).toEqual([503, "1"]);
    expect(await response.text()).toContain('"overloaded"');
    expect([world.store.gets, world.store.puts, world.store.lists]).toEqual([[], [], []]);
  });

  test("serves health checks and administration", async () => {
    const { world } = await closedWorld();
    for (const path of ["/readyz", "/v1/namespaces", CLOUDFLARE]) {
      expect((await world.call("GET", path)).status).toBe(200);
    }
  });

  test("drops a request whose signal has aborted", async () => {
    const { world, limit } = await closedWorld();
    const client = new AbortController();
    const init = { method: "DELETE", signal: client.signal };
    const pending = world.app.fetch(new Request("http://localhost/v1/kv/default/k", init));
    client.abort();
    limit.units = 1;
    world.advance(20);
    expect(await problemOf(await pending)).toMatchObject({ indeterminate: false });
    expect(world.store.puts).toEqual([]);
  });
});

describe("a flood of clients that give up", () => {
  const PAGE = "https://app.example";
  const GRANTS = [{ namespace: "*", prefix: "", allow: ["read", "write"] }] as const;
  const KEY = "/v1/kv/default/k";

  /** `sent` turns the loud tenant's token into the one that the flood presents. */
  async function flooded(sent: (token: string) => string) {
    const limit = { units: 0 };
    const world = await createHttpWorld({ limitUnits: () => limit.units, corsOrigins: [PAGE] });
    const loud = addToken(world.access, GRANTS);
    const init = { method: "DELETE", headers: bearer(sent(loud)) };
    let period = 0;
    while (period < 5) {
      const lastPeriod = period + 3;
      const info = { isGone: () => period >= lastPeriod };
      for (let n = 0; n < 130; n++)
        void world.app.fetch(new Request(`http://localhost${KEY}`, init), info);
      await turn();
      if (++period < 5) world.advance(200);
      await turn();
    }
    const put = (token: string): Promise<Response> =>
      world.call("PUT", KEY, { headers: { ...bearer(token), origin: PAGE }, body: "value" });
    return { world, limit, loud, put };
  }

  test("is refused on arrival, with the usual response and counts", async () => {
    const { world, loud, put } = await flooded((token) => token);
    const { admission, metrics, limiter } = world.service;
    const sum = (wanted: string): number =>
      [...admission.collect(), ...metrics.collect()]
        .filter(({ name }) => name === wanted)
        .reduce((total, { value }) => total + value, 0);
    const counts = (): number[] => [
      sum("gyre_admission_refused_total"),
      sum("gyre_http_requests_total"),
      limiter.totals(parseNamespaceId(1)).overloaded,
    ];
    const before = counts();
    const response = await put(loud);
    const { status, headers } = response;
    expect([status, headers.get("retry-after")]).toEqual([503, "1"]);
    expect(headers.get("access-control-allow-origin")).toBe(PAGE);
    expect(await problemOf(response)).toMatchObject({
      code: "overloaded",
      indeterminate: false,
      requestId: headers.get("x-request-id"),
    });
    expect(counts()).toEqual(before.map((count) => count + 1));
    expect(world.store.puts).toEqual([]);
  });

  test("affects neither health checks, administration nor another token", async () => {
    const { world, limit, loud, put } = await flooded((token) => token);
    for (const path of ["/readyz", "/v1/namespaces"])
      expect((await world.call("GET", path, { headers: bearer(loud) })).status).toBe(200);
    limit.units = 8;
    expect((await put(addToken(world.access, GRANTS))).ok).toBe(true);
  });

  test("with a wrong secret does not get the token's owner refused", async () => {
    const { limit, loud, put } = await flooded((token) => `${token.slice(0, -8)}00000000`);
    limit.units = 8;
    expect((await put(loud)).ok).toBe(true);
  });
});

test("the time in the queue counts against the timeout", async () => {
  const { world, limit } = await closedWorld();
  const pending = [
    world.call("GET", "/v1/kv/default/k"),
    world.call("PUT", "/v1/kv/default/k", { body: "value" }),
    world.call("GET", "/v1/keys/default"),
    world.call("POST", "/v1/batch/default", { headers: JSON_TYPE, body: BATCH }),
  ];
  await turn();
  limit.units = 1_000;
  world.stall(1_000);
  await Promise.all(pending);
  const { gets, puts, lists } = world.store;
  const timeouts = [...gets, ...puts, ...lists].map(({ timeoutMs }) => timeoutMs);
  expect(timeouts).toEqual([4_000, 4_000, 4_000, 4_000]);
});

test("a large value streams only as its pieces are admitted", async () => {
  const { world, limit } = await closedWorld();
  limit.units = 1_000;
  const body = new Uint8Array(4 * LARGE_VALUE_BYTES);
  await world.call("PUT", "/v1/kv/default/k", { body });
  const response = await world.call("GET", "/v1/kv/default/k");
  limit.units = 0;
  let bytes = 0;
  const read = response.arrayBuffer().then(({ byteLength }) => {
    bytes = byteLength;
  });
  await turn();
  expect(bytes).toBe(0);
  limit.units = 1_000;
  world.advance(20);
  await read;
  expect(bytes).toBe(body.length);
});

test("the rest of a large batch is skipped once its client has gone", async () => {
  const world = await createHttpWorld();
  const ops = Array.from({ length: 100 }, (_, n) => ({ op: "delete", key: `k${n}` }));
  const init = { method: "POST", headers: JSON_TYPE, body: JSON.stringify({ ops }) };
  const request = new Request("http://localhost/v1/batch/default", init);
  await world.app.fetch(request, { isGone: () => world.store.puts.length >= 10 });
  expect(world.store.puts).toHaveLength(10);
});

test("gets of a key that waits leave their places to the gets of other keys", async () => {
  const world = await createHttpWorld({ limitUnits: () => 4 });
  const get = world.store.get.bind(world.store);
  const fsync = Promise.withResolvers<void>();
  world.store.get = (request) => fsync.promise.then(() => get(request));
  const hot = Array.from({ length: 40 }, () => world.call("GET", "/v1/kv/default/hot"));
  for (let step = 0; step < 30; step++) {
    await turn();
    world.advance(20);
  }
  world.store.get = get;
  const old = world.call("GET", "/v1/kv/default/old");
  await turn();
  expect(world.store.gets).toHaveLength(1);
  fsync.resolve();
  for (const { status } of await Promise.all([old, ...hot])) expect(status).toBe(404);
});

test("a refusal makes no new error", () => {
  expect(translated(NOT_ADMITTED)).toBe(translated(NOT_ADMITTED));
});
