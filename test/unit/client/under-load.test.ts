/** Waiting and batching may change when a call ends, but never what it does or reports. */
import { beforeEach, describe, expect, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { createClient, type GyreClient, GyreConnectionError } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { BATCHING } from "../../../src/client/contract/batching.ts";
import { BATCHING_WAYS } from "../../support/client-batching.ts";
import {
  A,
  B,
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

const keysOf = ({ ops, url }: Seen): string[] =>
  ops?.map(({ key }) => key) ?? [url.pathname.split("/").at(-1) as string];

describe("a backlog", () => {
  test.each([
    ["goes singly if that is in time", 3_000, 10_000, false],
    ["is batched if single requests would be late", 20_000, 10_000, true],
    ["is batched in time for a short timeout", 4_000, 700, true],
  ])("%s", async (_, count, timeoutMs, isBatched) => {
    const client = net.client({ timeoutMs });
    await net.succeeds(times(count, (key) => client.put(key, "v")));
    expect(net.batches.length > 0).toBe(isBatched);
  });

  test("is not batched for the sake of one call with a short timeout", async () => {
    const client = net.client();
    const calls = times(2_000, (key) => client.get(key));
    await net.succeeds([...calls, client.get("short", { timeoutMs: 500 })]);
    expect(net.batches).toEqual([]);
  });

  test("of a client for each call is batched too", async () => {
    await net.succeeds(times(20_000, (key) => net.client().put(key, "v")));
    expect(net.inFlightMax).toBe(240);
  });
});

test("coalesced calls that have time for one round trip all leave at once", async () => {
  const client = net.client({ coalesce, timeoutMs: 250 });
  await net.succeeds(times(500, (key) => client.get(key)));
});

describe("a fetch that takes its credentials from the async context", () => {
  const user = new AsyncLocalStorage<string>();
  let strangers: string[];

  beforeEach(() => {
    strangers = [];
    net.delayOf = (request) => {
      strangers.push(...keysOf(request).filter((key) => !key.startsWith(`${user.getStore()}-`)));
      return 150;
    };
  });

  /** Single requests take three quarters of the timeout, so the runtime's own fetch would get batches. */
  async function sendsEachAsItsUser(client: GyreClient): Promise<void> {
    await net.succeeds(times(100, (name) => user.run(name, () => client.put(`${name}-note`, "v"))));
    expect([strangers, net.batches]).toEqual([[], []]);
  }

  test("sees each call of a late backlog by itself, if it is the option", () => {
    const { fetch, ...time } = net.world;
    return sendsEachAsItsUser(createClient({ endpoints: A, connections: 2, fetch, world: time }));
  });

  test("also if it is part of world", () =>
    sendsEachAsItsUser(createClient({ endpoints: A, connections: 2, world: net.world })));

  test("also if it has replaced the global one", async () => {
    const { fetch, ...time } = net.world;
    const client = createClient({ endpoints: A, connections: 2, world: time });
    const before = globalThis.fetch;
    globalThis.fetch = fetch as typeof before;
    try {
      await sendsEachAsItsUser(client);
    } finally {
      globalThis.fetch = before;
    }
  });

  test("whereas the runtime's own gets that backlog in batches", async () => {
    const client = net.client({ connections: 2 });
    await net.succeeds(times(100, (key) => client.put(key, "v")));
    expect(net.batches).not.toEqual([]);
  });

  test("gets no batch of two coalescing clients, even if they wait together", async () => {
    const calls = times(5, (name) => {
      const client = net.client({ coalesce, connections: 1, [BATCHING]: undefined });
      return user.run(name, () => times(3, (key) => client.put(`${name}-${key}`, "v")));
    });
    await net.succeeds(calls.flat());
    expect([strangers, net.sizes()]).toEqual([[], [3, 3, 3, 3, 3]]);
  });
});

describe("writes that wait for an endpoint", () => {
  test.each([
    ["singly", { [BATCHING]: undefined }, 240],
    ["without retries", { retries: 0 }, 240],
    ["for batches", { [BATCHING]: "waiting" }, 240],
    ["with coalesce", { coalesce }, 64],
  ] as const)("%s leave it at its first failure", async (_, options, inFlight) => {
    net.respond = (request) =>
      request.url.origin === A ? new Response("no upstream", { status: 502 }) : succeed(request);
    const client = net.client({ endpoints: [A, B], ...options });
    const errors = await net.errorsOf(times(2_000, (key) => client.put(key, "v")));
    expect(errors.filter(Boolean)).toMatchObject(times(inFlight, () => ({ indeterminate: true })));
    expect(net.seen.filter(({ url }) => url.origin === A).flatMap(keysOf)).toHaveLength(inFlight);
  });

  test("stay if every other endpoint has failed too", async () => {
    net.respond = () => new Response("no upstream", { status: 502 });
    await net.errorsOf([net.client({ endpoints: B }).put("k", "v")]);
    net.respond = (request) =>
      keysOf(request)[0] === "k0" ? problem(503, "overloaded") : succeed(request);
    const client = net.client({ endpoints: [A, B], connections: 1, retries: 0 });
    const errors = await net.errorsOf(times(3, (key) => client.put(key, "v")));
    expect(errors).toMatchObject([{ code: "overloaded" }, undefined, undefined]);
    expect(net.seen.slice(1).map(({ url }) => url.origin)).toEqual([A, A, A]);
  });

  test("fail unsent if every endpoint is down, as a new write does", async () => {
    net.respond = () => new Response("no upstream", { status: 502 });
    await net.errorsOf([net.client({ endpoints: B }).put("k", "v")]);
    const client = net.client({ endpoints: [A, B], connections: 2 });
    const errors = await net.errorsOf(times(10, (key) => client.put(key, "v")));
    expect(errors.slice(2)).toMatchObject(times(8, () => NOT_SENT));
    expect(net.seen.filter(({ init }) => init.method === "PUT")).toHaveLength(3);
  });

  test("may still fail over to it, like a write that never waited there", async () => {
    net.respond = (request) =>
      request.url.origin === B || keysOf(request)[0] === "k0"
        ? problem(503, "not_ready")
        : succeed(request);
    const client = net.client({ endpoints: [A, B], connections: 1, retries: 1 });
    expect(await net.errorsOf(times(20, (key) => client.put(key, "v")))).toMatchObject([
      { code: "not_ready" },
      ...times(19, () => undefined),
    ]);
  });

  test("leave a frozen one, although the requests ahead have no other", async () => {
    net.delayOf = ({ url }) => (url.origin === A ? 60_000 : 150);
    const stuck = net.client({ connections: 1 }).put("stuck", "v");
    const waiting = net.client({ endpoints: [A, B], connections: 1 }).put("k", "v");
    expect(await net.errorsOf([stuck, waiting])).toMatchObject([{ maybeSent: true }, undefined]);
  });
});

test("a coalescing client returns to an endpoint after its cool-down", async () => {
  const client = net.client({ endpoints: [A, B], coalesce });
  net.respond = (request) =>
    request.url.origin === A ? problem(503, "not_ready") : succeed(request);
  await net.succeeds([client.get("k")]);
  net.respond = succeed;
  await net.succeeds([net.world.sleep(5_000).then(() => client.get("k"))]);
  expect(net.seen.map(({ url }) => url.origin)).toEqual([A, B, A]);
});

describe.each(BATCHING_WAYS)("%s", (_, options) => {
  /** The errors of the puts that have travelled in a batch. */
  async function batchedErrors(): Promise<unknown[]> {
    const client = net.client(options);
    const errors = await net.errorsOf(times(6, (key) => client.put(key, "v")));
    const batched = net.batches.flatMap(keysOf);
    expect(batched.length).toBeGreaterThanOrEqual(5);
    // None may be sent again.
    expect(net.seen.flatMap(keysOf)).toHaveLength(6);
    return errors.filter((_, i) => batched.includes(`k${i}`));
  }

  test.each<[string, object, (ops: readonly object[]) => Response]>([
    [
      "a 500 for its item that does not say so",
      { status: 500, indeterminate: true },
      (ops) =>
        Response.json({
          results: ops.map(() => ({ status: 500, error: { code: "internal", detail: "A bug" } })),
        }),
    ],
    ["a 500 for the batch", { status: 500, indeterminate: true }, () => problem(500, "internal")],
    [
      "a response that is cut",
      { name: "GyreConnectionError", maybeSent: true },
      () => new Response('{"results":[{"sta', { headers: { "content-type": "application/json" } }),
    ],
    ["a success that is not Gyre's", { indeterminate: true }, () => new Response("<p>Thanks")],
  ])("a write has an unknown outcome after %s", async (_, expected, respond) => {
    net.respond = (request) => (request.ops ? respond(request.ops) : succeed(request));
    for (const error of await batchedErrors()) expect(error).toMatchObject(expected);
  });

  test("each call of a lost batch has an error of its own", async () => {
    net.respond = (request) => {
      if (request.ops) throw new TypeError("fetch failed", { cause: new Error("reset") });
      return succeed(request);
    };
    const errors = await batchedErrors();
    expect(new Set(errors).size).toBe(errors.length);
  });

  test("gets of large values make no large response", async () => {
    const valueBytes = 200_000;
    const item = { status: 200, value: btoa("x".repeat(valueBytes)), contentType: "a/b" };
    net.delayOf = () => 20;
    net.respond = ({ ops }) =>
      ops
        ? Response.json({ results: ops.map(() => item) })
        : new Response(new Uint8Array(valueBytes), { headers: { "gyre-siblings": "1" } });
    const client = net.client(options);
    await net.succeeds(times(100, (key) => client.get(key)));
    expect(net.batches).not.toEqual([]);
    expect(Math.max(...net.sizes())).toBeLessThanOrEqual(8);
    // Once the sizes are known, a batch has a megabyte.
    expect(Math.max(...net.sizes().slice(8))).toBe(3);
  });

  test("an abort for another call's error leaves that alone, and counts against no node", async () => {
    const reason = Object.freeze(new GyreConnectionError("http://elsewhere", { cause: "reset" }));
    const controller = new AbortController();
    const client = net.client({ endpoints: [A, B], ...options });
    const calls = times(6, (key) => client.put(key, "v", { signal: controller.signal }));
    net.clock.after(10, () => controller.abort(reason));
    for (const error of await net.errorsOf(calls)) expect(error).toBe(reason);
    await net.succeeds([client.put("next", "v")]);
    expect(net.seen.at(-1)?.url.origin).toBe(A);
  });
});

test("a single write has an unknown outcome after a success that is not Gyre's, as in a batch", async () => {
  net.respond = () => new Response("<p>Thanks");
  const errors = await net.errorsOf([net.client().put("k", "v"), net.client().delete("k")]);
  expect(errors).toMatchObject(times(2, () => ({ wrongAddress: true, indeterminate: true })));
});

test("a coalesced write that times out behind another one of its key was not sent", async () => {
  const client = net.client({ coalesce });
  const calls = [client.put("k", "1"), client.put("k", "2", { timeoutMs: 100 })];
  expect(await net.errorsOf(calls)).toMatchObject([undefined, NOT_SENT]);
  expect(net.seen).toHaveLength(1);
});

test("a retry sends the bytes that the caller has given, although it has reused the buffer", async () => {
  net.respond = (request) =>
    request.url.origin === A ? problem(503, "not_ready") : succeed(request);
  const bytes = Uint8Array.of(1);
  const put = net.client({ endpoints: [A, B] }).put("k", bytes);
  bytes.fill(2);
  await net.succeeds([put]);
  expect(net.seen.at(-1)?.init.body).toEqual(Uint8Array.of(1));
});

describe("clients count together only if they have the same connections", () => {
  test("one with a low bound does not wait for the requests of another", async () => {
    const busy = times(12, (key) => net.client().get(key));
    const polite = net.client({ connections: 4 }).get("job");
    expect(net.seen).toHaveLength(13);
    await net.succeeds([...busy, polite]);
  });

  test("a client for each call stays bounded", async () => {
    await net.succeeds(times(20, (key) => net.client({ connections: 4 }).add(key)));
    expect(net.inFlightMax).toBe(4);
  });
});

test("adds that have hardly waited are sent, although a download has been slow", async () => {
  net.delayOf = ({ url }) => (url.pathname.endsWith("video") ? 1_600 : 5);
  const client = net.client({ connections: 2 });
  await net.succeeds([client.get("video")]);
  await net.succeeds(times(5, (key) => client.add(key, 1, { timeoutMs: 2_000 })));
});

describe("a refused call is retried", () => {
  const refusedOnce = (key: string): typeof net.respond => {
    let isRefused = false;
    return (request) => {
      if (isRefused || !keysOf(request).includes(key)) return succeed(request);
      isRefused = true;
      return problem(503, "overloaded");
    };
  };

  test("although it has waited for most of its time", async () => {
    net.respond = refusedOnce("k39");
    const client = net.client({ connections: 1, [BATCHING]: undefined });
    await net.succeeds(times(40, (key) => client.put(key, "v")));
  });

  test("although it has no timeout", async () => {
    net.respond = refusedOnce("k");
    await net.succeeds([net.client({ timeoutMs: Number.POSITIVE_INFINITY }).put("k", "v")]);
  });
});

test("a coalesced call with a short timeout does not wait behind a burst with longer ones", async () => {
  const client = net.client({ coalesce });
  const calls = times(2_000, (key) => client.get(key));
  await net.succeeds([...calls, client.get("short", { timeoutMs: 250 })]);
});

test("a result that cannot be read fails only its own call, and frees the connection", async () => {
  const results = [{ status: 503, error: { code: "overloaded" } }, { status: 204 }];
  net.respond = (request) => (request.ops ? Response.json({ results }) : succeed(request));
  const client = net.client({ coalesce, connections: 1, retries: 0 });
  const errors = await net.errorsOf(times(2, (key) => client.put(key, "v")));
  expect(errors).toMatchObject([{ maybeSent: true }, undefined]);
  await net.succeeds([client.put("next", "v")]);
});

describe("writes whose endpoints were all down", () => {
  let client: GyreClient;
  const probes = (): Seen[] => net.seen.filter(({ url }) => url.pathname === "/readyz");

  beforeEach(async () => {
    client = net.client({ endpoints: [A, B], retries: 0 });
    net.respond = () => new Response("no upstream", { status: 502 });
    await net.errorsOf([A, B].map((endpoints) => net.client({ endpoints, retries: 0 }).get("k")));
    net.respond = succeed;
  });

  test("share one probe, and so keep to the bound", async () => {
    await net.succeeds(times(2_000, (key) => client.put(key, "v")));
    expect([probes().length, net.inFlightMax]).toEqual([1, 240]);
  });

  test("fail unsent if it fails", async () => {
    net.respond = () => new Response("no upstream", { status: 502 });
    const errors = await net.errorsOf(times(2, (key) => client.put(key, "v")));
    expect(errors).toMatchObject([NOT_SENT, NOT_SENT]);
    expect(errors[0]).not.toBe(errors[1]);
  });

  test("are not failed by the abort or the short timeout of another", async () => {
    const controller = new AbortController();
    const calls = [
      client.put("short", "v", { timeoutMs: 100 }),
      client.put("aborted", "v", { signal: controller.signal }),
      client.put("k", "v"),
    ];
    net.clock.after(50, () => controller.abort("enough"));
    expect(await net.errorsOf(calls)).toMatchObject([NOT_SENT, "enough", undefined]);
  });
});
