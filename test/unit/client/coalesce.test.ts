/** Which calls share a batch, their order, and how they stay independent. */
import { beforeEach, describe, expect, test } from "bun:test";
import {
  type ClientOptions,
  createClient,
  type GyreClient,
  GyreConnectionError,
} from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import {
  type CoalescingOptions,
  CoalescingRequester,
} from "../../../src/client/coalesce/requester.ts";
import { tickEndOf } from "../../../src/client/coalesce/tick.ts";
import { reasonOf } from "../../support/client-world.ts";
import { createHttpWorld, type HttpWorld, ORIGIN } from "../../support/http-world.ts";

type Deliver = () => Promise<Response>;

let world: HttpWorld;
let client: GyreClient;
/** Each request: its method, or the number of its operations. */
let sent: (string | number)[];
let intercept: (deliver: Deliver, init: RequestInit) => Promise<Response>;
let timeouts: Map<number, AbortController>;

function clientWith(options: Partial<ClientOptions> = {}): GyreClient {
  const fetch = (url: string, init: RequestInit): Promise<Response> => {
    sent.push(typeof init.body === "string" ? JSON.parse(init.body).ops.length : init.method);
    return intercept(async () => world.app.fetch(new Request(url, init)), init);
  };
  const timeout = (delayMs: number): AbortSignal => {
    timeouts.set(delayMs, timeouts.get(delayMs) ?? new AbortController());
    return (timeouts.get(delayMs) as AbortController).signal;
  };
  const sleep = () => Promise.resolve();
  const fake = { fetch, timeout, sleep, nowMs: () => 0 };
  return createClient({ endpoints: ORIGIN, coalesce, world: fake, ...options });
}

beforeEach(async () => {
  world = await createHttpWorld();
  sent = [];
  timeouts = new Map();
  intercept = (deliver) => deliver();
  client = clientWith();
});

const keys = (count: number): string[] => Array.from({ length: count }, (_, i) => `k${i}`);

async function turns(): Promise<void> {
  for (let i = 0; i < 5; i++) await new Promise((resolve) => setImmediate(resolve));
}

function onNextRequest(act: typeof intercept): void {
  intercept = (deliver, init) => {
    intercept = (later) => later();
    return act(deliver, init);
  };
}

/** Keeps the next request from the server until `release`. */
function holdNextRequest(): { release(): void; signal?: AbortSignal | null | undefined } {
  const { promise, resolve } = Promise.withResolvers<void>();
  const held: ReturnType<typeof holdNextRequest> = { release: resolve };
  onNextRequest((deliver, { signal }) => {
    held.signal = signal;
    return promise.then(deliver);
  });
  return held;
}

describe("one batch", () => {
  test("carries the gets, puts and deletes of a tick, but never a lone call", async () => {
    await client.put("a", "1");
    const calls = [client.getText("a"), client.putJson("b", 2), client.delete("c")];
    expect(await Promise.all(calls)).toMatchObject(["1", { siblings: 1 }, { etag: null }]);
    expect(sent).toEqual(["PUT", 3]);
  });

  test("starts small, then holds 256 operations, and stays below 256 KiB", async () => {
    await Promise.all(keys(600).map((key) => client.get(key)));
    await Promise.all(keys(10).map((key) => client.put(key, new Uint8Array(16 * 1024))));
    expect(sent).toEqual([8, 8, 8, 8, 8, 8, 8, 8, 256, 256, 24, 8, 2]);
  });

  test("has one set of options", async () => {
    await Promise.all(keys(5).map((key, i) => client.get(key, { r: i % 2 ? 1 : undefined })));
    expect(sent).toEqual([3, 2]);
  });

  test("leaves out a get with an option that it does not have", async () => {
    await Promise.all(keys(4).map((key, i) => client.get(key, i < 2 ? { stale: 5 } : {})));
    expect(sent).toEqual(["GET", "GET", 2]);
  });

  test("reads a key once for all its callers, who each get their own bytes", async () => {
    await client.put("a", "1");
    const [first, second] = await Promise.all([client.get("a"), client.get("a")]);
    if (first.status === "found") first.value.bytes.fill(0);
    expect(second.status === "found" && second.value.text()).toBe("1");
    expect(sent).toEqual(["PUT", 1]);
  });

  test("is not used if the client's own headers would mean something else there", async () => {
    const creating = clientWith({ headers: { "If-None-Match": "*" } });
    await Promise.all(keys(2).map((key) => creating.put(key, "v")));
    expect(sent).toEqual(["PUT", "PUT"]);
  });
});

test("the option refuses true, and names the import", () => {
  expect(() => clientWith({ coalesce: true as never })).toThrow("gyre-client/coalesce");
});

test("a get in a batch keeps every digit of its metadata", async () => {
  const headers = { "gyre-metadata": "0.1000000000000000000001" };
  await world.call("PUT", "/v1/kv/default/a", { headers, body: "1" });
  const [got] = await Promise.all([client.get("a"), client.get("b")]);
  expect(got.status === "found" && String(got.value.metadata)).toBe(headers["gyre-metadata"]);
  expect(sent).toEqual([2]);
});

test("a caller may reuse its buffer as soon as put returns", async () => {
  const bytes = Uint8Array.of(49);
  const calls = [
    client.put("a", bytes),
    client.put("b", "first"),
    client.put("b", bytes, { w: 1 }),
  ];
  bytes.fill(0);
  await Promise.all(calls);
  expect([await client.getText("a"), await client.getText("b")]).toEqual(["1", "1"]);
});

test("the source of a stream may read the key that it replaces", async () => {
  await client.put("a", "old");
  async function* source(): AsyncGenerator<string> {
    yield `${await client.getText("a")} and new`;
  }
  await client.put("a", source());
  expect(await client.getText("a")).toBe("old and new");
});

test("an update keeps an expiry without asking for the namespace's settings", async () => {
  await Promise.all(keys(2).map((key) => client.put(key, "1", { ttl: 60 })));
  onNextRequest(async (deliver) => {
    const response = await deliver();
    intercept = async (later) => {
      const each = await later();
      expect(await each.clone().text()).not.toContain("defaultTtlSeconds");
      return each;
    };
    return response;
  });
  await Promise.all(keys(2).map((key) => client.updateJson(key, () => 2)));
  expect(await client.get("k0")).toMatchObject({ value: { expires: expect.any(Number) } });
});

test("an update does not overtake a get before it", async () => {
  await client.put("a", "1");
  const held = holdNextRequest();
  const calls = Promise.all([client.getText("a", { r: 1 }), client.updateJson("a", () => 2)]);
  await turns();
  held.release();
  expect(await calls).toMatchObject(["1", { value: 2 }]);
});

describe("a caller that gives up", () => {
  test("leaves the others in the batch, which is aborted when the last one leaves", async () => {
    const held = holdNextRequest();
    const [first, second] = [new AbortController(), new AbortController()];
    const aborted = reasonOf(client.put("a", "1", { signal: first.signal, timeoutMs: 4_000 }));
    const late = reasonOf(client.put("b", "1", { timeoutMs: 50 }));
    const last = reasonOf(client.get("c", { signal: second.signal, timeoutMs: 4_000 }));
    await turns();
    expect(sent).toEqual([3]);
    first.abort("first");
    timeouts.get(50)?.abort(new DOMException("", "TimeoutError"));
    expect([await aborted, await late]).toEqual(["first", expect.any(GyreConnectionError)]);
    expect(held.signal?.aborted).toBe(false);
    second.abort("second");
    expect([await last, held.signal?.aborted]).toEqual(["second", true]);
  });

  test("before the tick ends is not sent", async () => {
    const controller = new AbortController();
    const aborted = reasonOf(client.put("a", "1", { signal: controller.signal }));
    const others = Promise.all([client.get("b"), client.get("c")]);
    controller.abort();
    await Promise.all([aborted, others]);
    expect([sent, world.store.puts]).toEqual([[2], []]);
  });

  test("lets no later call overtake its write, or the writes before it", async () => {
    const held = holdNextRequest();
    const controller = new AbortController();
    const inFlight = reasonOf(client.put("a", "1", { signal: controller.signal }));
    const waiting = reasonOf(client.put("a", "2", { timeoutMs: 50 }));
    const others = Promise.all([client.put("a", "3"), client.get("b")]);
    await turns();
    controller.abort();
    timeouts.get(50)?.abort(new DOMException("", "TimeoutError"));
    await inFlight;
    expect(await waiting).toBeInstanceOf(GyreConnectionError);
    await turns();
    expect(sent).toEqual([2]);
    held.release();
    await others;
    expect([await client.getText("a"), world.store.puts.length]).toEqual(["3", 2]);
  });
});

describe("a batch that fails", () => {
  test("has its gets retried, and its writes are not repeated", async () => {
    onNextRequest((deliver) => deliver().then(() => Promise.reject(new Error("Reset"))));
    const write = reasonOf(client.put("a", "1"));
    await Promise.all(keys(6).map((key) => client.get(key)));
    expect(await write).toMatchObject({ maybeSent: true });
    expect([sent, world.store.puts.length]).toEqual([[7, 6], 1]);
  });

  test("because a proxy refuses it is replaced by single requests", async () => {
    onNextRequest(() => Promise.resolve(new Response("", { status: 405 })));
    await Promise.all([client.put("a", "1"), client.get("b")]);
    expect(sent).toEqual([2, "PUT", "GET"]);
  });

  test("with a response that is not Gyre's does not count as stored", async () => {
    onNextRequest(() => Promise.resolve(Response.json({ results: [] })));
    const [error] = await Promise.all([reasonOf(client.put("a", "1")), client.get("b")]);
    expect([error, sent]).toMatchObject([{ wrongAddress: true }, [2, "GET"]]);
  });

  test("to start an operation in time leaves it to a single request", async () => {
    const error = { code: "overloaded", detail: "The batch timed out", indeterminate: false };
    const results = [{ status: 204 }, { status: 503, error }];
    onNextRequest(() => Promise.resolve(Response.json({ results })));
    const once = clientWith({ retries: 0 });
    await Promise.all([once.put("a", "1"), once.put("b", "1")]);
    expect(sent).toEqual([2, "PUT"]);
  });
});

describe("in a Worker", () => {
  beforeEach(() => {
    const tickEnd = tickEndOf({ navigator: { userAgent: "Cloudflare-Workers" }, setImmediate });
    client = clientWith({
      coalesce: (options: CoalescingOptions) => new CoalescingRequester(options, tickEnd),
    });
  });

  test("calls share a batch at any small depth of promises", async () => {
    const after = async (depth: number): Promise<unknown> => {
      for (let i = 0; i < depth * 20; i++) await undefined;
      return await client.get(`k${depth}`);
    };
    await Promise.all([0, 1, 2, 3, 4, 5].map(after));
    expect(sent).toEqual([6]);
  });

  test("a call never waits for one of another callback, even on the same key", async () => {
    holdNextRequest();
    const inCallback = (act: () => Promise<unknown>): Promise<unknown> =>
      new Promise((resolve) => setImmediate(() => resolve(act())));
    void inCallback(() => Promise.all([client.put("a", "1"), client.put("b", "1")]));
    await inCallback(() => Promise.all([client.put("a", "2"), client.get("b"), client.get("c")]));
    expect(sent).toEqual([2, 3]);
  });
});
