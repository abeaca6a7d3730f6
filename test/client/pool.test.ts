/** The bound on connections: who waits, who shares a batch, and how a wait ends. */
import { beforeEach, describe, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { type ClientOptions, createClient, type GyreClient } from "../../src/client/client.ts";
import { coalesce } from "../../src/client/coalesce/coalesce.ts";
import { BATCHING } from "../../src/client/contract/batching.ts";
import type { ClientWorld } from "../../src/client/contract/http.ts";
import type { TransactionOperations } from "../../src/client/contract/transaction-types.ts";
import { unlessAborted } from "../../src/client/transport/signals.ts";
import { FORCED_BACKLOG } from "../support/client-batching.ts";
import { VirtualClock } from "../support/virtual-clock.ts";

interface Seen {
  readonly url: URL;
  readonly init: RequestInit;
  /** Of a batch. */
  readonly ops: readonly { readonly op: string; readonly key: string }[] | undefined;
  readonly atMs: number;
}

const [A, B, C] = ["http://a", "http://b", "http://c"];

let clock: VirtualClock;
let world: ClientWorld;
let seen: Seen[];
let inFlight: number;
let inFlightMax: number;
let delayOf: (request: Seen) => number;
let respond: (request: Seen) => Response;

function succeed({ init, ops }: Seen): Response {
  if (ops) return Response.json({ results: ops.map(() => ({ status: 204 })) });
  return init.method === "POST" || init.method === "GET"
    ? new Response("1", { headers: { "gyre-siblings": "1" } })
    : new Response(null, { status: 204 });
}

function problem(status: number, code: string, more = {}): Response {
  return Response.json({ type: `/docs#${code}`, code, detail: code, ...more }, { status });
}

beforeEach(() => {
  clock = new VirtualClock();
  [seen, inFlight, inFlightMax, delayOf, respond] = [[], 0, 0, () => 150, succeed];
  const sleep = (ms: number) => new Promise<void>((resolve) => clock.after(ms, resolve));
  world = {
    nowMs: () => clock.monotonicMs(),
    sleep,
    chance: () => 0.5,
    timeout: (ms) => {
      const controller = new AbortController();
      clock.after(ms, () => controller.abort(new DOMException("timed out", "TimeoutError")));
      return controller.signal;
    },
    fetch: async (url, init) => {
      const ops = url.includes("/v1/batch/") ? JSON.parse(String(init.body)).ops : undefined;
      const request = { url: new URL(url), init, ops, atMs: clock.monotonicMs() };
      seen.push(request);
      inFlightMax = Math.max(inFlightMax, ++inFlight);
      await unlessAborted(sleep(delayOf(request)), init.signal ?? undefined).finally(
        () => inFlight--,
      );
      return respond(request);
    },
  };
});

/** Its `fetch` counts as the runtime's own, unless the options say otherwise. */
function clientWith(options: Partial<ClientOptions> & { [BATCHING]?: unknown } = {}): GyreClient {
  const all = { endpoints: A, world, [BATCHING]: "backlog", ...options };
  return createClient(all);
}

/** Batches every call that waits. */
function batching(options: Partial<ClientOptions> = {}): GyreClient {
  return clientWith({ ...FORCED_BACKLOG, ...options });
}

function times<T>(count: number, call: (key: string, index: number) => T): T[] {
  return Array.from({ length: count }, (_, i) => call(`k${i}`, i));
}

/** The errors of the calls, with undefined for a success. */
async function errorsOf(calls: readonly Promise<unknown>[]): Promise<unknown[]> {
  let errors: unknown[] | undefined;
  void Promise.allSettled(calls).then((all) => {
    errors = all.map((each) => (each.status === "rejected" ? each.reason : undefined));
  });
  await clock.runUntil(() => errors !== undefined, 120_000, "the calls");
  return errors ?? [];
}

async function succeeds(calls: readonly Promise<unknown>[]): Promise<void> {
  expect((await errorsOf(calls)).filter(Boolean).slice(0, 1)).toEqual([]);
}

/** Of each request: the number of its operations, or 1. */
const sizes = (): number[] => seen.map(({ ops }) => ops?.length ?? 1);
const NOT_SENT = { name: "GyreConnectionError", maybeSent: false };

describe("the bound", () => {
  test("below it, each call is a request of its own, sent at once", async () => {
    const client = clientWith();
    const calls = times(240, (key) => client.put(key, "v"));
    expect(sizes()).toEqual(times(240, () => 1));
    await succeeds(calls);
  });

  test("it holds over all clients, whose calls go singly if that is in time", async () => {
    await succeeds(times(2_000, (key) => clientWith().put(key, "v")));
    expect([inFlightMax, seen.length]).toEqual([240, 2_000]);
  });

  test.each([
    [3, 3],
    [Number.POSITIVE_INFINITY, 300],
  ])("with connections: %d, %d adds are in flight", async (connections, expected) => {
    const client = clientWith({ connections, timeoutMs: 60_000 });
    await succeeds(times(300, (key) => client.add(key)));
    expect(inFlightMax).toBe(expected);
  });

  test.each([0, -1, 1.5, Number.NaN, "8", null])("connections: %p is refused", (connections) => {
    expect(() => clientWith({ connections: connections as number })).toThrow(TypeError);
  });

  test("many endpoints share the open files of a process", async () => {
    const clients = times(16, (host) => clientWith({ endpoints: `http://${host}` }));
    await succeeds(clients.map((client) => client.add("k")));
    await succeeds(clients.flatMap((client) => times(100, (key) => client.add(key))));
    expect(inFlightMax).toBeLessThanOrEqual(640);
  });

  test("2,000 calls that cannot be batched succeed at 600 ms each", async () => {
    delayOf = () => 600;
    const client = clientWith({ endpoints: [A, B, C] });
    await succeeds(times(2_000, (key) => client.add(key)));
    expect(seen.length).toBe(2_000);
  });

  test.each([
    ["rises for a distant node that would otherwise be too slow", 600, 480],
    ["stays for a node that responds slowly", 1_200, 240],
  ])("it %s", async (_, delayMs, expected) => {
    delayOf = () => delayMs;
    const client = clientWith({ timeoutMs: 60_000 });
    await succeeds(times(2_000, (key) => client.add(key)));
    // Bun has a limit of its own.
    expect(inFlightMax).toBe("Bun" in globalThis ? 240 : expected);
  });

  test("a Worker has none", async () => {
    const before = Object.getOwnPropertyDescriptor(globalThis, "navigator") as PropertyDescriptor;
    const value = { userAgent: "Cloudflare-Workers" };
    Object.defineProperty(globalThis, "navigator", { value, configurable: true });
    try {
      const client = clientWith({ connections: 1 });
      await succeeds(times(300, (key) => client.put(key, "v")));
      expect(inFlightMax).toBe(300);
    } finally {
      Object.defineProperty(globalThis, "navigator", before);
    }
  });

  test("it holds for a client that coalesces", async () => {
    const client = clientWith({ coalesce, connections: 2 });
    const calls = times(2_000, (key) => client.put(key, "v"));
    // A tick ends in real time.
    await new Promise((resolve) => setImmediate(resolve));
    await succeeds(calls);
    expect([inFlightMax, seen.length]).toEqual([2, 10]);
  });

  test("a lock's renewal does not wait", async () => {
    const client = clientWith({ connections: 1 });
    const calls = times(3, (key) => client.add(key));
    calls.push(client.put("lease", "v", { urgent: true } as object) as never);
    expect(seen.map(({ init }) => init.method)).toEqual(["POST", "PUT"]);
    await succeeds(calls);
  });

  test("unread streams and long waits do not use it up", async () => {
    const client = clientWith({ connections: 1 });
    delayOf = ({ url }) => (url.pathname === "/wait" ? 50_000 : 150);
    const wait = { method: "GET", target: "/wait", repeatable: true, accept: [200] } as const;
    await succeeds([client.getStream("a"), client.getStream("b")]);
    await succeeds([client.send({ ...wait, timeoutMs: 60_000 }), client.put("k", "v")]);
  });

  test("the writes of one contended key do not starve another call", async () => {
    const client = clientWith({ connections: 2 });
    delayOf = ({ url }) => (url.pathname.endsWith("hot") ? 2_000 : 10);
    const hot = times(100, () => client.add("hot"));
    expect((await errorsOf([client.add("cold"), ...hot]))[0]).toBeUndefined();
  });
});

describe("batches", () => {
  test("only calls with the same token and headers share one", async () => {
    const variants = [{ token: "a" }, { token: "b" }, { token: "a", headers: { "x-app": "1" } }];
    const calls = times(10, (key, i) => batching(variants[i % 3]).put(`${i % 3}/${key}`, "v"));
    await succeeds(calls);
    const batches = seen.slice(1).map(({ init, ops }) => {
      const headers = new Headers(init.headers);
      return [
        headers.get("authorization"),
        headers.get("x-app"),
        ops?.map(({ key }) => key[0]).join(""),
      ];
    });
    expect(batches).toEqual([
      ["Bearer b", null, "111"],
      ["Bearer a", "1", "222"],
      ["Bearer a", null, "000"],
    ]);
  });

  test("10,000 puts fit into the default timeout at 600 ms a request", async () => {
    delayOf = () => 600;
    const client = clientWith();
    await succeeds(times(10_000, (key) => client.put(key, "v")));
  });

  test("a slow node gets no more of them than it can serve within its own timeout", async () => {
    let freeMs = 0;
    let longestMs = 0;
    delayOf = ({ ops, atMs }) => {
      freeMs = Math.max(freeMs, atMs) + 5 * (ops?.length ?? 1);
      longestMs = Math.max(longestMs, freeMs - atMs);
      return freeMs - atMs;
    };
    const client = clientWith({ timeoutMs: 60_000 });
    await succeeds(times(3_000, (key) => client.put(key, "v")));
    expect(longestMs).toBeLessThan(5_000);
  });

  test("two writes of one key never share one", async () => {
    const client = batching();
    await succeeds(["x", "a", "b", "a"].map((key) => client.put(key, "v")));
    expect(sizes()).toEqual([1, 2, 1]);
  });

  test.each([
    ["a proxy", () => new Response("no", { status: 403 })],
    ["a rate limit", () => problem(429, "rate_limited")],
    ["an overloaded node", () => problem(503, "overloaded")],
  ])("the calls of one that %s refuses go singly, without a retry", async (_, refuse) => {
    respond = (request) => (request.ops ? refuse() : succeed(request));
    const client = batching({ retries: 0 });
    await succeeds(times(4, (key) => client.put(key, "v")));
    expect([sizes(), inFlightMax]).toEqual([[1, 3, 1, 1, 1], 1]);
  });

  test("the calls of one that a proxy cannot forward fail as they would alone", async () => {
    respond = (request) => (request.ops ? new Response("", { status: 521 }) : succeed(request));
    const client = batching({ retries: 0 });
    const errors = await errorsOf(times(3, (key) => client.put(key, "v")));
    const refused = { status: 521, indeterminate: false };
    expect(errors).toMatchObject([undefined, refused, refused]);
    expect(sizes()).toEqual([1, 2]);
  });

  test("the writes of one that may have been executed are not sent again", async () => {
    respond = (request) => (request.ops ? new Response("", { status: 502 }) : succeed(request));
    const client = batching();
    const errors = await errorsOf(times(3, (key) => client.put(key, "v")));
    expect(errors).toMatchObject([undefined, { indeterminate: true }, { indeterminate: true }]);
    expect(sizes()).toEqual([1, 2]);
  });
});

describe("a call that waits", () => {
  test("keeps its bytes when the caller reuses the buffer", async () => {
    const client = clientWith({ connections: 1 });
    const bytes = new Uint8Array(20_000);
    await succeeds(times(3, (key, i) => client.put(key, bytes.fill(i))));
    expect(seen.slice(1).map(({ init }) => (init.body as Uint8Array)[0])).toEqual([1, 2]);
  });

  test("is reported as not sent when too little time is left, and blames no node", async () => {
    delayOf = () => 900;
    const client = clientWith({ endpoints: [A, B], connections: 1 });
    const errors = (await errorsOf(times(20, (key) => client.add(key)))).filter(Boolean);
    expect(errors).toMatchObject(times(10, () => NOT_SENT));
    expect(String(errors[0])).not.toContain("Cannot reach");
    await succeeds([client.get("k")]);
    expect(seen.map(({ url }) => url.origin)).toEqual(times(11, () => A));
  });

  test("ends at its own deadline or abort, and is never sent", async () => {
    delayOf = () => 5_000;
    const client = clientWith({ connections: 1 });
    const controller = new AbortController();
    const first = client.add("first");
    const aborted = client.add("aborted", 1, { signal: controller.signal });
    controller.abort("stop");
    const errors = await errorsOf([aborted, client.put("short", "v", { timeoutMs: 250 })]);
    expect([...errors, clock.monotonicMs()]).toMatchObject(["stop", NOT_SENT, 250]);
    await succeeds([first]);
    expect(seen.length).toBe(1);
  });

  test("stays uncertain if an earlier attempt may have been executed", async () => {
    delayOf = ({ url }) => (url.pathname.endsWith("slow") ? 20_000 : 150);
    respond = (request) =>
      request.init.method === "PUT"
        ? problem(503, "quorum_not_reached", { indeterminate: true })
        : succeed(request);
    const client = clientWith({ connections: 1 });
    const put = client.put("k", "v", { idempotencyKey: "once" });
    const errors = await errorsOf([put, client.get("slow", { timeoutMs: 30_000 })]);
    expect(errors).toMatchObject([{ indeterminate: true }, undefined]);
  });

  test("stays with a node that is slow but responds to a probe", async () => {
    delayOf = ({ url }) => (url.pathname === "/readyz" ? 10 : 4_000);
    respond = (request) =>
      request.url.pathname === "/readyz"
        ? new Response("", { headers: { "gyre-majority": "reached" } })
        : succeed(request);
    const client = clientWith({ endpoints: [A, B], connections: 1, timeoutMs: 60_000 });
    await succeeds(times(3, (key) => client.put(key, "v")));
    expect(seen.filter(({ url }) => url.origin === B)).toEqual([]);
  });

  test("leaves a node that responds to nothing, even if it is a plain write", async () => {
    delayOf = ({ url }) => (url.origin === A ? 60_000 : 150);
    const client = clientWith({ endpoints: [A, B], connections: 2 });
    const errors = await errorsOf(times(50, (key) => client.put(key, "v")));
    expect(errors.filter(Boolean)).toMatchObject([{ maybeSent: true }, { maybeSent: true }]);
  });
});

test.each([60, 100, 150, 250])(
  "of 1,000 transactions on a cluster that serves %d requests a second, fewer than ten end unknown",
  async (perSecond) => {
    let freeMs = 0;
    const isRead = ({ init }: Seen): boolean => String(init.body).includes('"get"');
    // The nodes share their work, and a commit costs three times as much as a read.
    delayOf = (request) => {
      if (request.init.method === "GET") return 200;
      freeMs = Math.max(freeMs, request.atMs) + (isRead(request) ? 500 : 1_500) / perSecond;
      return freeMs - request.atMs;
    };
    respond = (request) => {
      if (request.init.method === "GET") return Response.json({ name: "default", kind: "atomic" });
      return Response.json(isRead(request) ? { results: [{ status: 404 }] } : { etag: '"1"' });
    };
    const client = clientWith({ endpoints: [A, B, C] });
    const calls = times(1_000, (key) => client.transact([key], (_, tx) => tx.put(key, "v")));
    const errors = await errorsOf(calls);
    const unknown = errors.filter((error) => Object(error).maybeSent);
    expect(unknown.length).toBeLessThan(10);
    expect(errors).toContain(undefined);
  },
);

test("a transaction whose read is lost has no unknown outcome", async () => {
  delayOf = () => 60_000;
  const call = clientWith().transact(["k"], (_, tx) => tx.put("k", "v"));
  expect(await errorsOf([call])).toMatchObject([NOT_SENT]);
});

test("a lack of file descriptors is not sent, and is no evidence against a node", async () => {
  const cause = Object.assign(new Error("connect EMFILE"), { code: "EMFILE", syscall: "connect" });
  respond = () => {
    throw new TypeError("fetch failed", { cause });
  };
  const client = clientWith({ endpoints: [A, B], retries: 0 });
  expect(await errorsOf([client.put("k", "v")])).toMatchObject([NOT_SENT]);
  respond = succeed;
  await succeeds([client.put("k", "v")]);
  expect(seen.map(({ url }) => url.origin)).toEqual([A, A]);
});

describe("a call whose slow batch is refused, and which is slow again alone", () => {
  beforeEach(() => {
    delayOf = ({ url }) => (url.pathname === "/readyz" ? 10 : 1_200);
    respond = (request) => {
      if (request.url.pathname === "/readyz")
        return new Response("", { headers: { "gyre-majority": "reached" } });
      return request.ops ? problem(503, "overloaded") : succeed(request);
    };
  });

  test.each([
    ["a plain write", {}],
    ["an atomic write", { atomic: true }],
  ])("sends nothing after it has ended: %s", async (_, options) => {
    const client = batching({ endpoints: [A, B], ...options });
    await succeeds(times(3, (key) => client.put(key, "v")));
    const count = seen.length;
    await succeeds([world.sleep(20_000)]);
    expect(seen.slice(count).map(({ url }) => url.href)).toEqual([]);
  });
});

describe("a node that passes its probe, but loses a race", () => {
  beforeEach(() => {
    const delays: Record<string, number> = {
      [`${A}/readyz`]: 10,
      [`${A}/v1/kv/default/slow`]: 60_000,
    };
    delayOf = ({ url }) => delays[url.href] ?? 100;
    respond = (request) =>
      request.url.pathname === "/readyz"
        ? new Response("", { headers: { "gyre-majority": "reached" } })
        : succeed(request);
  });

  test.each([
    ["keeps its place if it has responded to another call meanwhile", ["slow", "quick"], A],
    ["is avoided if it has responded to none", ["slow"], B],
  ])("%s", async (_, keys, expected) => {
    const client = clientWith({ endpoints: [A, B] });
    await succeeds([client.get("earlier")]);
    await succeeds(keys.map((key) => client.get(key)));
    await succeeds([world.sleep(10)]);
    await succeeds([client.get("next")]);
    expect(seen.at(-1)?.url.origin).toBe(expected);
  });
});

test.each([
  ["times out", 0],
  ["loses a race", 1],
])("the wait of a call that then %s does not count against its node", async (_, retries) => {
  const delays: Record<string, number> = { first: 1_400, second: 60_000, readyz: 60_000 };
  delayOf = ({ url }) => (url.origin === A && delays[url.pathname.split("/").at(-1) ?? ""]) || 10;
  // A raw request leaves no estimate of durations, and its place is free after a second.
  const first = { method: "GET", target: "/first", repeatable: false, accept: [200] } as const;
  const abandoned = new AbortController();
  const client = clientWith({ endpoints: [A, B], connections: 1, retries });
  const ahead = client.send({ ...first, signal: abandoned.signal });
  clock.after(900, () => abandoned.abort());
  const errors = await errorsOf([ahead, client.get("second", { timeoutMs: 1_700 })]);
  expect(errors[1] === undefined).toBe(retries > 0);
  expect(seen.find(({ url }) => url.pathname.endsWith("second"))?.atMs).toBe(900);
  await succeeds([client.get("next")]);
  expect(seen.at(-1)?.url.origin).toBe(A);
});

describe("after a burst", () => {
  test("an add with a short timeout that finds room is sent", async () => {
    const client = clientWith({ connections: 1 });
    await succeeds(times(3, (key) => client.add(key)));
    await succeeds([client.add("k", 1, { timeoutMs: 200 })]);
  });

  test("a commit that finds room is not sent if the wait of its read has left too little time", async () => {
    delayOf = ({ url }) => (url.pathname.endsWith("later") ? 900 : 50);
    respond = (request) =>
      request.url.pathname.includes("transaction")
        ? Response.json({ results: [{ status: 404 }], etag: '"1"' })
        : succeed(request);
    const client = clientWith({ connections: 1 });
    const ahead = client.add("ahead");
    const change = (_: unknown, tx: TransactionOperations) => {
      tx.put("k", "v");
      return world.sleep(8_700);
    };
    const later = world.sleep(7_000).then(() => client.add("later"));
    const errors = await errorsOf([client.transact(["k"], change), ahead, later]);
    expect(errors).toMatchObject([NOT_SENT, undefined, undefined]);
  });
});

describe("the async context of a request", () => {
  const caller = new AsyncLocalStorage<string>();
  let strangers: string[];

  beforeEach(() => {
    strangers = [];
    delayOf = ({ url, ops }) => {
      const keys = ops?.map(({ key }) => key) ?? [url.pathname.split("/").at(-1)];
      if (url.pathname !== "/readyz" && !keys.includes(caller.getStore())) strangers.push(url.href);
      return ops && url.origin === A ? 1_500 : 150;
    };
  });

  test.each<[string, number[], (client: GyreClient, key: string) => Promise<unknown>]>([
    ["alone", [1, 1, 1, 1], (client, key) => client.add(key)],
    ["in a batch, and then alone", [1, 3, 1, 1, 1], (client, key) => client.put(key, "v")],
  ])("is that of its own call, which has waited and travels %s", async (_, expected, call) => {
    respond = (request) => (request.ops ? problem(503, "overloaded") : succeed(request));
    const client = batching();
    await succeeds(times(4, (key) => caller.run(key, () => call(client, key))));
    expect([sizes(), strangers]).toEqual([expected, []]);
  });

  test("is that of its own call for a hedge out of a batch", async () => {
    const client = batching({ endpoints: [A, B] });
    await succeeds(times(3, (key) => caller.run(key, () => client.get(key))));
    expect([seen.filter(({ url }) => url.origin === B).length, strangers]).toEqual([2, []]);
  });
});

test("a burst of plain puts leaves a dead node in batches, each put under the id that it had there", async () => {
  respond = (request) => {
    if (request.url.origin === B) return succeed(request);
    throw Object.assign(new Error("Unable to connect"), { code: "ConnectionRefused" });
  };
  const client = batching({ endpoints: [A, B], connections: undefined });
  await succeeds(times(2_000, (key) => client.put(key, "v")));
  const writes = seen.flatMap(({ url, init, ops }) => {
    if (init.method === "GET") return [];
    const keys = ops?.map(({ key }) => key) ?? [url.pathname.split("/").at(-1)];
    return keys.map((key) => `${key} ${new Headers(init.headers).get("gyre-write-id")}`);
  });
  expect(new Set(writes).size).toBe(2_000);
  expect(seen.filter(({ url }) => url.origin === B).length).toBeLessThan(800);
});
