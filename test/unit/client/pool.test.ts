/** The bound on connections: who waits, who shares a batch, and how a wait ends. */
import { beforeEach, describe, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import type { GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import type { TransactionOperations } from "../../../src/client/contract/transaction-types.ts";
import {
  A,
  B,
  C,
  NOT_SENT,
  problem,
  type Seen,
  succeed,
  TimedNet,
  times,
} from "../../support/client-timed.ts";

let net: TimedNet;

beforeEach(() => {
  net = new TimedNet();
});

describe("the bound", () => {
  test("below it, each call is a request of its own, sent at once", async () => {
    const client = net.client();
    const calls = times(240, (key) => client.put(key, "v"));
    expect(net.sizes()).toEqual(times(240, () => 1));
    await net.succeeds(calls);
  });

  test("it holds over all clients, whose calls go singly if that is in time", async () => {
    await net.succeeds(times(2_000, (key) => net.client().put(key, "v")));
    expect([net.inFlightMax, net.seen.length]).toEqual([240, 2_000]);
  });

  test.each([
    [3, 3],
    [Number.POSITIVE_INFINITY, 300],
  ])("with connections: %d, %d adds are in flight", async (connections, expected) => {
    const client = net.client({ connections, timeoutMs: 60_000 });
    await net.succeeds(times(300, (key) => client.add(key)));
    expect(net.inFlightMax).toBe(expected);
  });

  test.each([0, -1, 1.5, Number.NaN, "8", null])("connections: %p is refused", (connections) => {
    expect(() => net.client({ connections: connections as number })).toThrow(TypeError);
  });

  test("many endpoints share the open files of a process", async () => {
    const clients = times(16, (host) => net.client({ endpoints: `http://${host}` }));
    await net.succeeds(clients.map((client) => client.add("k")));
    await net.succeeds(clients.flatMap((client) => times(100, (key) => client.add(key))));
    expect(net.inFlightMax).toBeLessThanOrEqual(640);
  });

  test("2,000 calls that cannot be batched succeed at 600 ms each", async () => {
    net.delayOf = () => 600;
    const client = net.client({ endpoints: [A, B, C] });
    await net.succeeds(times(2_000, (key) => client.add(key)));
    expect(net.seen.length).toBe(2_000);
  });

  test.each([
    ["rises for a distant node that would otherwise be too slow", 600, 480],
    ["stays for a node that responds slowly", 1_200, 240],
  ])("it %s", async (_, delayMs, expected) => {
    net.delayOf = () => delayMs;
    const client = net.client({ timeoutMs: 60_000 });
    await net.succeeds(times(2_000, (key) => client.add(key)));
    // Bun has a limit of its own.
    expect(net.inFlightMax).toBe("Bun" in globalThis ? 240 : expected);
  });

  test("a Worker has none", async () => {
    const before = Object.getOwnPropertyDescriptor(globalThis, "navigator") as PropertyDescriptor;
    const value = { userAgent: "Cloudflare-Workers" };
    Object.defineProperty(globalThis, "navigator", { value, configurable: true });
    try {
      const client = net.client({ connections: 1 });
      await net.succeeds(times(300, (key) => client.put(key, "v")));
      expect(net.inFlightMax).toBe(300);
    } finally {
      Object.defineProperty(globalThis, "navigator", before);
    }
  });

  test("it holds for a client that coalesces", async () => {
    const client = net.client({ coalesce, connections: 2 });
    const calls = times(2_000, (key) => client.put(key, "v"));
    // A tick ends in real time.
    await new Promise((resolve) => setImmediate(resolve));
    await net.succeeds(calls);
    expect([net.inFlightMax, net.seen.length]).toEqual([2, 10]);
  });

  test("a lock's renewal does not wait", async () => {
    const client = net.client({ connections: 1 });
    const calls = times(3, (key) => client.add(key));
    calls.push(client.put("lease", "v", { urgent: true } as object) as never);
    expect(net.seen.map(({ init }) => init.method)).toEqual(["POST", "PUT"]);
    await net.succeeds(calls);
  });

  test("unread streams and long waits do not use it up", async () => {
    const client = net.client({ connections: 1 });
    net.delayOf = ({ url }) => (url.pathname === "/wait" ? 50_000 : 150);
    const wait = { method: "GET", target: "/wait", repeatable: true, accept: [200] } as const;
    await net.succeeds([client.getStream("a"), client.getStream("b")]);
    await net.succeeds([client.send({ ...wait, timeoutMs: 60_000 }), client.put("k", "v")]);
  });

  test("the writes of one contended key do not starve another call", async () => {
    const client = net.client({ connections: 2 });
    net.delayOf = ({ url }) => (url.pathname.endsWith("hot") ? 2_000 : 10);
    const hot = times(100, () => client.add("hot"));
    expect((await net.errorsOf([client.add("cold"), ...hot]))[0]).toBeUndefined();
  });
});

describe("batches", () => {
  test("only calls with the same token and headers share one", async () => {
    const variants = [{ token: "a" }, { token: "b" }, { token: "a", headers: { "x-app": "1" } }];
    const calls = times(10, (key, i) =>
      net.batchingClient(variants[i % 3]).put(`${i % 3}/${key}`, "v"),
    );
    await net.succeeds(calls);
    const batches = net.seen.slice(1).map(({ init, ops }) => {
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
    net.delayOf = () => 600;
    const client = net.client();
    await net.succeeds(times(10_000, (key) => client.put(key, "v")));
  });

  test("a slow node gets no more of them than it can serve within its own timeout", async () => {
    let freeMs = 0;
    let longestMs = 0;
    net.delayOf = ({ ops, atMs }) => {
      freeMs = Math.max(freeMs, atMs) + 5 * (ops?.length ?? 1);
      longestMs = Math.max(longestMs, freeMs - atMs);
      return freeMs - atMs;
    };
    const client = net.client({ timeoutMs: 60_000 });
    await net.succeeds(times(3_000, (key) => client.put(key, "v")));
    expect(longestMs).toBeLessThan(5_000);
  });

  test("two writes of one key never share one", async () => {
    const client = net.batchingClient();
    await net.succeeds(["x", "a", "b", "a"].map((key) => client.put(key, "v")));
    expect(net.sizes()).toEqual([1, 2, 1]);
  });

  test.each([
    ["a proxy", () => new Response("no", { status: 403 })],
    ["a rate limit", () => problem(429, "rate_limited")],
    ["an overloaded node", () => problem(503, "overloaded")],
  ])("the calls of one that %s refuses go singly, without a retry", async (_, refuse) => {
    net.respond = (request) => (request.ops ? refuse() : succeed(request));
    const client = net.batchingClient({ retries: 0 });
    await net.succeeds(times(4, (key) => client.put(key, "v")));
    expect([net.sizes(), net.inFlightMax]).toEqual([[1, 3, 1, 1, 1], 1]);
  });

  test("the calls of one that a proxy cannot forward fail as they would alone", async () => {
    net.respond = (request) => (request.ops ? new Response("", { status: 521 }) : succeed(request));
    const client = net.batchingClient({ retries: 0 });
    const errors = await net.errorsOf(times(3, (key) => client.put(key, "v")));
    const refused = { status: 521, indeterminate: false };
    expect(errors).toMatchObject([undefined, refused, refused]);
    expect(net.sizes()).toEqual([1, 2]);
  });

  test("the writes of one that may have been executed are not sent again", async () => {
    net.respond = (request) => (request.ops ? new Response("", { status: 502 }) : succeed(request));
    const client = net.batchingClient();
    const errors = await net.errorsOf(times(3, (key) => client.put(key, "v")));
    expect(errors).toMatchObject([undefined, { indeterminate: true }, { indeterminate: true }]);
    expect(net.sizes()).toEqual([1, 2]);
  });
});

describe("a call that waits", () => {
  test("keeps its bytes when the caller reuses the buffer", async () => {
    const client = net.client({ connections: 1 });
    const bytes = new Uint8Array(20_000);
    await net.succeeds(times(3, (key, i) => client.put(key, bytes.fill(i))));
    expect(net.seen.slice(1).map(({ init }) => (init.body as Uint8Array)[0])).toEqual([1, 2]);
  });

  test("is reported as not sent when too little time is left, and blames no node", async () => {
    net.delayOf = () => 900;
    const client = net.client({ endpoints: [A, B], connections: 1 });
    const errors = (await net.errorsOf(times(20, (key) => client.add(key)))).filter(Boolean);
    expect(errors).toMatchObject(times(10, () => NOT_SENT));
    expect(String(errors[0])).not.toContain("Cannot reach");
    await net.succeeds([client.get("k")]);
    expect(net.seen.map(({ url }) => url.origin)).toEqual(times(11, () => A));
  });

  test("ends at its own deadline or abort, and is never sent", async () => {
    net.delayOf = () => 5_000;
    const client = net.client({ connections: 1 });
    const controller = new AbortController();
    const first = client.add("first");
    const aborted = client.add("aborted", 1, { signal: controller.signal });
    controller.abort("stop");
    const errors = await net.errorsOf([aborted, client.put("short", "v", { timeoutMs: 250 })]);
    expect([...errors, net.clock.monotonicMs()]).toMatchObject(["stop", NOT_SENT, 250]);
    await net.succeeds([first]);
    expect(net.seen.length).toBe(1);
  });

  test("stays uncertain if an earlier attempt may have been executed", async () => {
    net.delayOf = ({ url }) => (url.pathname.endsWith("slow") ? 20_000 : 150);
    net.respond = (request) =>
      request.init.method === "PUT"
        ? problem(503, "quorum_not_reached", { indeterminate: true })
        : succeed(request);
    const client = net.client({ connections: 1 });
    const put = client.put("k", "v", { idempotencyKey: "once" });
    const errors = await net.errorsOf([put, client.get("slow", { timeoutMs: 30_000 })]);
    expect(errors).toMatchObject([{ indeterminate: true }, undefined]);
  });

  test("stays with a node that is slow but responds to a probe", async () => {
    net.delayOf = ({ url }) => (url.pathname === "/readyz" ? 10 : 4_000);
    net.respond = (request) =>
      request.url.pathname === "/readyz"
        ? new Response("", { headers: { "gyre-majority": "reached" } })
        : succeed(request);
    const client = net.client({ endpoints: [A, B], connections: 1, timeoutMs: 60_000 });
    await net.succeeds(times(3, (key) => client.put(key, "v")));
    expect(net.seen.filter(({ url }) => url.origin === B)).toEqual([]);
  });

  test("leaves a node that responds to nothing, even if it is a plain write", async () => {
    net.delayOf = ({ url }) => (url.origin === A ? 60_000 : 150);
    const client = net.client({ endpoints: [A, B], connections: 2 });
    const errors = await net.errorsOf(times(50, (key) => client.put(key, "v")));
    expect(errors.filter(Boolean)).toMatchObject([{ maybeSent: true }, { maybeSent: true }]);
  });
});

test.each([60, 100, 150, 250])(
  "of 1,000 transactions on a cluster that serves %d requests a second, fewer than ten end unknown",
  async (perSecond) => {
    let freeMs = 0;
    const isRead = ({ init }: Seen): boolean => String(init.body).includes('"get"');
    // The nodes share their work, and a commit costs three times as much as a read.
    net.delayOf = (request) => {
      if (request.init.method === "GET") return 200;
      freeMs = Math.max(freeMs, request.atMs) + (isRead(request) ? 500 : 1_500) / perSecond;
      return freeMs - request.atMs;
    };
    net.respond = (request) => {
      if (request.init.method === "GET") return Response.json({ name: "default", kind: "atomic" });
      return Response.json(isRead(request) ? { results: [{ status: 404 }] } : { etag: '"1"' });
    };
    const client = net.client({ endpoints: [A, B, C] });
    const calls = times(1_000, (key) => client.transact([key], (_, tx) => tx.put(key, "v")));
    const errors = await net.errorsOf(calls);
    const unknown = errors.filter((error) => Object(error).maybeSent);
    expect(unknown.length).toBeLessThan(10);
    expect(errors).toContain(undefined);
  },
);

test("a transaction whose read is lost has no unknown outcome", async () => {
  net.delayOf = () => 60_000;
  const call = net.client().transact(["k"], (_, tx) => tx.put("k", "v"));
  expect(await net.errorsOf([call])).toMatchObject([NOT_SENT]);
});

test("a lack of file descriptors is not sent, and is no evidence against a node", async () => {
  const cause = Object.assign(new Error("connect EMFILE"), { code: "EMFILE", syscall: "connect" });
  net.respond = () => {
    throw new TypeError("fetch failed", { cause });
  };
  const client = net.client({ endpoints: [A, B], retries: 0 });
  expect(await net.errorsOf([client.put("k", "v")])).toMatchObject([NOT_SENT]);
  net.respond = succeed;
  await net.succeeds([client.put("k", "v")]);
  expect(net.seen.map(({ url }) => url.origin)).toEqual([A, A]);
});

test("nor is that of a watch", async () => {
  const stop = new AbortController();
  const cause = Object.assign(new Error("connect EMFILE"), { code: "EMFILE", syscall: "connect" });
  net.respond = (request) => {
    if (request.url.origin === A) throw new TypeError("fetch failed", { cause });
    stop.abort();
    return succeed(request);
  };
  const client = net.client({ endpoints: [A, B] });
  await net.errorsOf([Array.fromAsync(client.watch({ key: "k", signal: stop.signal }))]);
  net.respond = succeed;
  await net.succeeds([client.put("k", "v")]);
  expect(net.seen.map(({ url }) => url.origin)).toEqual([A, B, A]);
});

describe("a call whose slow batch is refused, and which is slow again alone", () => {
  beforeEach(() => {
    net.delayOf = ({ url }) => (url.pathname === "/readyz" ? 10 : 1_200);
    net.respond = (request) => {
      if (request.url.pathname === "/readyz")
        return new Response("", { headers: { "gyre-majority": "reached" } });
      return request.ops ? problem(503, "overloaded") : succeed(request);
    };
  });

  test.each([
    ["a plain write", {}],
    ["an atomic write", { atomic: true }],
  ])("sends nothing after it has ended: %s", async (_, options) => {
    const client = net.batchingClient({ endpoints: [A, B], ...options });
    await net.succeeds(times(3, (key) => client.put(key, "v")));
    const count = net.seen.length;
    await net.succeeds([net.world.sleep(20_000)]);
    expect(net.seen.slice(count).map(({ url }) => url.href)).toEqual([]);
  });
});

describe("a node that passes its probe, but loses a race", () => {
  beforeEach(() => {
    const delays: Record<string, number> = {
      [`${A}/readyz`]: 10,
      [`${A}/v1/kv/default/slow`]: 60_000,
    };
    net.delayOf = ({ url }) => delays[url.href] ?? 100;
    net.respond = (request) =>
      request.url.pathname === "/readyz"
        ? new Response("", { headers: { "gyre-majority": "reached" } })
        : succeed(request);
  });

  test.each([
    ["keeps its place if it has responded to another call meanwhile", ["slow", "quick"], A],
    ["is avoided if it has responded to none", ["slow"], B],
  ])("%s", async (_, keys, expected) => {
    const client = net.client({ endpoints: [A, B] });
    await net.succeeds([client.get("earlier")]);
    await net.succeeds(keys.map((key) => client.get(key)));
    await net.succeeds([net.world.sleep(10)]);
    await net.succeeds([client.get("next")]);
    expect(net.seen.at(-1)?.url.origin).toBe(expected);
  });
});

test.each([
  ["times out", 0],
  ["loses a race", 1],
])("the wait of a call that then %s does not count against its node", async (_, retries) => {
  const delays: Record<string, number> = { first: 1_400, second: 60_000, readyz: 60_000 };
  net.delayOf = ({ url }) =>
    (url.origin === A && delays[url.pathname.split("/").at(-1) ?? ""]) || 10;
  // A raw request leaves no estimate of durations, and its place is free after a second.
  const first = { method: "GET", target: "/first", repeatable: false, accept: [200] } as const;
  const abandoned = new AbortController();
  const client = net.client({ endpoints: [A, B], connections: 1, retries });
  const ahead = client.send({ ...first, signal: abandoned.signal });
  net.clock.after(900, () => abandoned.abort());
  const errors = await net.errorsOf([ahead, client.get("second", { timeoutMs: 1_700 })]);
  expect(errors[1] === undefined).toBe(retries > 0);
  expect(net.seen.find(({ url }) => url.pathname.endsWith("second"))?.atMs).toBe(900);
  await net.succeeds([client.get("next")]);
  expect(net.seen.at(-1)?.url.origin).toBe(A);
});

describe("after a burst", () => {
  test("an add with a short timeout that finds room is sent", async () => {
    const client = net.client({ connections: 1 });
    await net.succeeds(times(3, (key) => client.add(key)));
    await net.succeeds([client.add("k", 1, { timeoutMs: 200 })]);
  });

  test("a commit that finds room is not sent if the wait of its read has left too little time", async () => {
    net.delayOf = ({ url }) => (url.pathname.endsWith("later") ? 900 : 50);
    net.respond = (request) =>
      request.url.pathname.includes("transaction")
        ? Response.json({ results: [{ status: 404 }], etag: '"1"' })
        : succeed(request);
    const client = net.client({ connections: 1 });
    const ahead = client.add("ahead");
    const change = (_: unknown, tx: TransactionOperations) => {
      tx.put("k", "v");
      return net.world.sleep(8_700);
    };
    const later = net.world.sleep(7_000).then(() => client.add("later"));
    const errors = await net.errorsOf([client.transact(["k"], change), ahead, later]);
    expect(errors).toMatchObject([NOT_SENT, undefined, undefined]);
  });
});

describe("the async context of a request", () => {
  const caller = new AsyncLocalStorage<string>();
  let strangers: string[];

  beforeEach(() => {
    strangers = [];
    net.delayOf = ({ url, ops }) => {
      const keys = ops?.map(({ key }) => key) ?? [url.pathname.split("/").at(-1)];
      if (url.pathname !== "/readyz" && !keys.includes(caller.getStore())) strangers.push(url.href);
      return ops && url.origin === A ? 1_500 : 150;
    };
  });

  test.each<[string, number[], (client: GyreClient, key: string) => Promise<unknown>]>([
    ["alone", [1, 1, 1, 1], (client, key) => client.add(key)],
    ["in a batch, and then alone", [1, 3, 1, 1, 1], (client, key) => client.put(key, "v")],
  ])("is that of its own call, which has waited and travels %s", async (_, expected, call) => {
    net.respond = (request) => (request.ops ? problem(503, "overloaded") : succeed(request));
    const client = net.batchingClient();
    await net.succeeds(times(4, (key) => caller.run(key, () => call(client, key))));
    expect([net.sizes(), strangers]).toEqual([expected, []]);
  });

  test("is that of its own call for a hedge out of a batch", async () => {
    const client = net.batchingClient({ endpoints: [A, B] });
    await net.succeeds(times(3, (key) => caller.run(key, () => client.get(key))));
    expect([net.seen.filter(({ url }) => url.origin === B).length, strangers]).toEqual([2, []]);
  });
});

test("a burst of plain puts leaves a dead node in batches, each put under the id that it had there", async () => {
  net.respond = (request) => {
    if (request.url.origin === B) return succeed(request);
    throw Object.assign(new Error("Unable to connect"), { code: "ConnectionRefused" });
  };
  const client = net.batchingClient({ endpoints: [A, B], connections: undefined });
  await net.succeeds(times(2_000, (key) => client.put(key, "v")));
  const writes = net.seen.flatMap(({ url, init, ops }) => {
    if (init.method === "GET") return [];
    const keys = ops?.map(({ key }) => key) ?? [url.pathname.split("/").at(-1)];
    return keys.map((key) => `${key} ${new Headers(init.headers).get("gyre-write-id")}`);
  });
  expect(new Set(writes).size).toBe(2_000);
  expect(net.seen.filter(({ url }) => url.origin === B).length).toBeLessThan(800);
});
