/** What the client makes of whole nodes that are slow, contended, frozen or cut off. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { type ClientOptions, createClient, type GyreClient } from "../../../src/client/client.ts";
import type { ClientWorld } from "../../../src/client/contract/http.ts";
import { unlessAborted } from "../../../src/client/transport/signals.ts";
import { sleep } from "../../../src/env/worker.ts";
import { DistantCluster } from "../../support/distant-cluster.ts";

const ENDPOINTS = [1, 2, 3].map((port) => `http://node:${port}`);

let nodes: DistantCluster;
let world: ClientWorld;
/** Each request as `0 POST`, or `0 probe`. */
let sent: string[];
let isFrozen: boolean;
/** As a proxy does that answers probes itself. */
let hidesMajority: boolean;

async function fetchFromNode(url: string, init: RequestInit): Promise<Response> {
  const { port, pathname, search } = new URL(url);
  const at = Number(port) - 1;
  sent.push(`${at} ${pathname === "/readyz" ? "probe" : init.method}`);
  if (isFrozen && at === 0) return await new Promise(() => undefined);
  const headers = new Headers(init.headers);
  const body = init.body === undefined ? null : await new Response(init.body).text();
  const request = { method: init.method ?? "GET", headers, body: body || null };
  const response = await nodes.live.fetch(pathname + search, request, at);
  const isHidden = hidesMajority && pathname === "/readyz";
  return isHidden ? new Response(response.body, { status: response.status }) : response;
}

/** A client for each call, as in a Worker. */
function client(options: Partial<ClientOptions> = {}): GyreClient {
  const connections = Number.POSITIVE_INFINITY;
  return createClient({ endpoints: ENDPOINTS, namespace: "site", world, connections, ...options });
}

async function start(roundTripMs: number): Promise<void> {
  nodes = await DistantCluster.start(["eu", "us", "ap"], roundTripMs);
  const { clock } = nodes;
  world = {
    fetch: (url, init) => unlessAborted(fetchFromNode(url, init), init.signal ?? undefined),
    nowMs: () => clock.monotonicMs(),
    sleep: (delayMs) => sleep(clock, delayMs),
    timeout: (delayMs) => {
      const timer = new AbortController();
      clock.after(delayMs, () => timer.abort(new DOMException("", "TimeoutError")));
      return timer.signal;
    },
    chance: () => 0.5,
  };
  await nodes.settle(client().createNamespace("site", { kind: "atomic", transactions: true }));
  await nodes.pass(3_000);
  sent = [];
}

function commit(key: string, other: string, options: Partial<ClientOptions> = {}) {
  const issued = { idempotencyKey: key, issuedMs: Math.floor(nodes.clock.wallMs()) };
  return client(options).transaction().put(key, "").put(other, key).commit(issued);
}

function burst<T>(count: number, call: (i: number) => Promise<T>): Promise<T[]> {
  return nodes.settle(Promise.all(Array.from({ length: count }, (_, i) => call(i))));
}

const countOf = (line: string): number => sent.filter((each) => each === line).length;

beforeEach(() => {
  sent = [];
  isFrozen = false;
  hidesMajority = false;
});

afterEach(() => nodes.settle(nodes.live.stop()));

test("slow commits are not hedged, share their probes, and leave their node in first place", async () => {
  await start(800);
  const results = await burst(30, (i) => commit(`a${i}`, `b${i}`));
  expect(results.filter(({ ok }) => ok)).toHaveLength(30);
  expect(sent.filter((line) => line !== "0 probe")).toEqual(new Array(30).fill("0 POST"));
  expect(countOf("0 probe")).toBeGreaterThan(0);
  expect(countOf("0 probe")).toBeLessThan(9);
});

test.each([10_000, 2_000])("contention ends a call of %d ms clearly", async (timeoutMs) => {
  await start(80);
  const results = await burst(60, (i) =>
    commit(`a${i}`, "shared", { timeoutMs }).catch((error) => error),
  );
  const errors = results.filter(({ ok }) => !ok);
  expect(errors.length).toBeGreaterThan(0);
  expect(errors.length).toBeLessThan(60);
  for (const error of errors)
    expect(error).toMatchObject({ status: 503, contended: true, indeterminate: false });
  await nodes.settle(client().get("other"));
  expect(new Set(sent.filter((line) => line !== "0 probe"))).toEqual(new Set(["0 POST", "0 GET"]));
  // The retries stay at the node, and within their budget.
  expect(countOf("0 POST")).toBeLessThan(90);
});

describe.each(["show", "hide"])("with probes that %s the majority", (probes) => {
  test.each(["frozen", "cut off"])("commits leave a node that is %s within 2.5 s", async (how) => {
    await start(20);
    hidesMajority = probes === "hide";
    isFrozen = how === "frozen";
    nodes.silent.add(0);
    const startMs = world.nowMs();
    const results = await burst(30, (i) => commit(`a${i}`, `b${i}`));
    expect(results.filter(({ ok }) => ok)).toHaveLength(30);
    expect(world.nowMs() - startMs).toBeLessThan(2_500);
    expect(countOf("0 probe")).toBeGreaterThan(0);
    expect(countOf("0 probe")).toBeLessThan(4);
    sent = [];
    await nodes.settle(commit("next", "one"));
    expect(sent).toEqual(["1 POST"]);
  });
});

test("/readyz stays 200 on a node that is cut off, and says that its majority is lost", async () => {
  await start(20);
  nodes.silent.add(0);
  await nodes.pass(20_000);
  const responses = await burst(2, (at) => nodes.live.fetch("/readyz", {}, at));
  expect(responses.map(({ status, headers }) => [status, headers.get("gyre-majority")])).toEqual([
    [200, "lost"],
    [200, "reached"],
  ]);
});

test("Gyre-Timeout only shortens the node's timeout, and must be a whole number above 0", async () => {
  await start(20);
  const get = (timeout: string) =>
    nodes.settle(nodes.live.fetch("/v1/kv/site/k", { headers: { "gyre-timeout": timeout } }));
  for (const bad of ["", "0", "-1", "1.5", "1e3", "soon", "1, 2", "9".repeat(16)])
    expect(await (await get(bad)).json()).toMatchObject({ status: 400, code: "bad_request" });
  nodes.silent.add(0);
  for (const [timeout, limitMs] of [
    ["1", 500],
    ["1000", 750],
    ["60000", 5_000],
  ] as const) {
    const startMs = world.nowMs();
    const { status, headers } = await get(timeout);
    expect([status, headers.get("gyre-timeout")]).toEqual([503, "5000"]);
    expect(world.nowMs() - startMs).toBeLessThan(limitMs + 50);
  }
});
