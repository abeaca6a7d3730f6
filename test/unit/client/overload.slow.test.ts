/** Counts the requests that a client sends to servers that are overloaded, slow or down, on a virtual clock. */
import { describe, expect, test } from "bun:test";
import { type ClientOptions, createClient, type GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { acquireLock } from "../../../src/client/coordination/lock.ts";
import { connectionRefused } from "../../support/cli-platform.ts";
import { broken, refusal, stored, value } from "../../support/client-net.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

interface Sent {
  readonly host: string;
  readonly method: string;
  readonly atMs: number;
  /** The keys of a batch, or 1. */
  readonly operations: number;
  readonly signal: AbortSignal;
}
type Respond = () => Promise<Response>;
type Server = (request: Sent) => readonly [delayMs: number, respond: Respond];

const NEVER_MS = 1e9;
const overloaded = refusal(503, "overloaded", {}, { "retry-after": "1" });
const down: Respond = () => Promise.reject(connectionRefused("http://down:1"));
const items = (count: number, item: object): Respond => {
  return () => Promise.resolve(Response.json({ results: new Array(count).fill(item) }));
};
const served = ({ method, operations }: Sent): Respond => {
  if (operations > 1) return items(operations, { status: 200, value: "", contentType: "a/b" });
  return method === "GET" ? value : stored;
};
const healthy: Server = (request) => [20, served(request)];
const refusing: Server = () => [200, overloaded];

class Scene {
  readonly clock = new VirtualClock();
  readonly sent: Sent[] = [];
  readonly probes: Sent[] = [];
  readonly client: GyreClient;
  readonly lockClock = {
    nowMs: () => this.clock.monotonicMs(),
    after: (delayMs: number, act: () => void) => this.clock.after(delayMs, act).cancel,
  };
  server: Server;

  constructor(server: Server, options: Partial<ClientOptions> = {}) {
    const { clock } = this;
    let draws = 0;
    this.server = server;
    this.client = createClient({
      endpoints: ["http://a:1", "http://b:1", "http://c:1"],
      // The budgets are counted in requests, so each call must be one.
      connections: Number.POSITIVE_INFINITY,
      world: {
        fetch: (url, init) => this.#fetch(url, init),
        sendsOnce: true,
        nowMs: () => clock.monotonicMs(),
        sleep: (delayMs) => new Promise((resolve) => clock.after(delayMs, resolve)),
        timeout: (delayMs) => {
          const timer = new AbortController();
          clock.after(delayMs, () => timer.abort(new DOMException("", "TimeoutError")));
          return timer.signal;
        },
        // Evenly spread, and the same in every run.
        chance: () => (++draws * 0.618) % 1,
      },
      ...options,
    });
  }

  /** Starts a call every `gapMs`, or all in one tick. Returns how many succeed. */
  async run(
    count: number,
    gapMs: number,
    call: (key: string) => Promise<unknown>,
  ): Promise<number> {
    const calls = Array.from({ length: count }, async (_, i) => {
      if (gapMs > 0) await new Promise<void>((resolve) => this.clock.after(i * gapMs, resolve));
      await call(`k${i}`);
    });
    const outcomes = Promise.allSettled(calls);
    // Coalescing sends at the end of a turn of the real event loop, which may come after the clock's last event.
    let isOver = false;
    void outcomes.then(() => {
      isOver = true;
    });
    await this.clock.runUntil(() => isOver, 600_000, "the calls end");
    return (await outcomes).filter(({ status }) => status === "fulfilled").length;
  }

  gets(count: number, gapMs = 0): Promise<number> {
    return this.run(count, gapMs, (key) => this.client.get(key));
  }

  get operations(): number {
    return this.sent.reduce((sum, { operations }) => sum + operations, 0);
  }

  async #fetch(url: string, { method = "GET", body, ...init }: RequestInit): Promise<Response> {
    const signal = init.signal as AbortSignal;
    const operations = url.includes("/v1/batch/") ? JSON.parse(body as string).ops.length : 1;
    const atMs = this.clock.monotonicMs();
    const request = { host: new URL(url).hostname, method, atMs, operations, signal };
    (url.endsWith("/readyz") ? this.probes : this.sent).push(request);
    const [delayMs, respond] = this.server(request);
    await new Promise<void>((resolve, reject) => {
      this.clock.after(delayMs, resolve);
      signal.addEventListener("abort", () => reject(signal.reason));
    });
    return await respond();
  }
}

describe("a rate limit", () => {
  const limited = refusal(429, "rate_limited", {}, { "retry-after": "1" });

  test("is waited for at the same server, however many calls it has refused", async () => {
    const scene = new Scene((request) => (request.atMs < 5_000 ? [1, limited] : healthy(request)), {
      timeoutMs: 10_000,
    });
    expect(await scene.gets(50)).toBe(50);
    expect(new Set(scene.sent.map(({ host }) => host))).toEqual(new Set(["a"]));
    expect(scene.sent.length).toBeLessThanOrEqual(50 * 6);
  });

  test("fails a call that it would hold beyond its timeout", async () => {
    const scene = new Scene(() => [1, limited], { timeoutMs: 500 });
    expect([await scene.gets(1), scene.sent.length]).toEqual([0, 1]);
  });
});

describe("if all servers are overloaded", () => {
  test.each([
    ["at once", 0],
    ["in a steady stream", 10],
  ])("500 calls %s cause at most 560 requests", async (_, gapMs) => {
    const scene = new Scene(refusing);
    expect(await scene.gets(500, gapMs)).toBe(0);
    expect(scene.sent.length).toBeLessThanOrEqual(560);
  });

  test("the bound holds for callers that give up by a signal", async () => {
    const scene = new Scene(refusing);
    await scene.run(500, 10, (key) => {
      const controller = new AbortController();
      scene.clock.after(300, () => controller.abort());
      return scene.client.put(key, "v", { signal: controller.signal });
    });
    expect(scene.sent.length).toBeLessThanOrEqual(560);
  });

  const error = { code: "overloaded", detail: "The batch timed out" };
  test.each<[string, Server]>([
    ["batches", refusing],
    [
      "items",
      ({ operations }) => [
        200,
        operations > 1 ? items(operations, { status: 503, error }) : overloaded,
      ],
    ],
  ])("the bound holds for coalesced calls whose %s are refused", async (_, server) => {
    const scene = new Scene(server, { coalesce });
    expect(await scene.gets(500)).toBe(0);
    expect(scene.operations).toBeLessThanOrEqual(560);
  });

  test("retries spread out after Retry-After", async () => {
    const scene = new Scene(refusing, { endpoints: "http://a:1", retries: 1 });
    await scene.gets(10);
    const waits = scene.sent.slice(10).map(({ atMs }) => atMs - 200);
    expect(new Set(waits).size).toBe(10);
    expect(waits.filter((waitMs) => waitMs < 1_000 || waitMs > 1_500)).toEqual([]);
  });
});

describe("if all servers are slow", () => {
  test("hedges and timeouts add a bounded load, and every request is aborted", async () => {
    const scene = new Scene(() => [NEVER_MS, value]);
    await scene.gets(500, 500);
    // A tenth for hedges, a tenth for failover, and the calls that were open before the first one failed.
    expect(scene.sent.length).toBeLessThanOrEqual(620);
    // Each server gets one probe at a time, and then a pause.
    expect(scene.probes.length).toBeLessThanOrEqual((3 * scene.clock.monotonicMs()) / 1_250);
    expect(scene.sent.filter(({ signal }) => !signal.aborted)).toEqual([]);
  });

  test("hedges that overtake a queue are not free", async () => {
    // Like a node that serves the newest first: some requests are quick, and the others starve.
    let count = 0;
    const scene = new Scene(() => [++count % 2 === 0 ? 20 : 3_000, value]);
    expect(await scene.gets(500, 50)).toBe(500);
    expect(scene.sent.length).toBeLessThanOrEqual(570);
    expect(scene.probes.length).toBeLessThanOrEqual((3 * scene.clock.monotonicMs()) / 500);
  });
});

describe("no call fails", () => {
  test.each<[string, Server]>([
    ["healthy", healthy],
    ["down", () => [1, down]],
  ])("if one server is overloaded, the next is %s and the last healthy", async (_, next) => {
    const servers: Record<string, Server> = { a: refusing, b: next, c: healthy };
    const scene = new Scene((request) => (servers[request.host] as Server)(request));
    expect(await scene.gets(300)).toBe(300);
    expect(scene.sent.filter(({ host }) => host === "a")).toHaveLength(300);
  });

  test("or waits, if a server dies while the budget is spent", async () => {
    const scene = new Scene(refusing);
    await scene.gets(100);
    scene.sent.length = 0;
    scene.server = (request) => (request.host === "c" ? healthy(request) : [0, down]);
    expect(await scene.gets(100)).toBe(100);
    expect(new Set(scene.sent.map(({ atMs }) => atMs)).size).toBe(1);
  });

  test("if a server refuses two thirds of a burst of 3,000 puts", async () => {
    const scene = new Scene(healthy, { endpoints: "http://a:1" });
    scene.server = (request) =>
      (request.atMs === 0 && scene.sent.length > 1_000 ? refusing : healthy)(request);
    expect(await scene.run(3_000, 0, (key) => scene.client.put(key, "v"))).toBe(3_000);
    expect(scene.sent).toHaveLength(5_000);
  });

  test("if the connection of a coalesced batch breaks", async () => {
    const scene = new Scene(healthy, { endpoints: "http://a:1", coalesce });
    scene.server = (request) => (scene.sent.length === 1 ? [1, broken] : healthy(request));
    expect(await scene.gets(250)).toBe(250);
  });
});

describe("a lock", () => {
  const headers = { etag: '"1"', "gyre-revision": "1" };
  const granted: Respond = () => Promise.resolve(new Response("1", { headers }));
  const renewed: Respond = () => Promise.resolve(new Response(null, { status: 204, headers }));
  const missing = refusal(404, "not_found", { type: "/docs#not_found" });

  /** Whether a lease of 2 s survives 4 s of `server`, while the client's other calls use up its budget. */
  async function survives(server: Server, options?: Partial<ClientOptions>): Promise<boolean> {
    const scene = new Scene(({ method }) => [1, method === "GET" ? missing : granted], options);
    const acquired = acquireLock(scene.client, "lock", { leaseMs: 2_000, clock: scene.lockClock });
    await scene.run(1, 0, () => acquired);
    scene.server = (request) => (request.method === "GET" ? [1, overloaded] : server(request));
    await scene.gets(40, 100);
    return !(await acquired).signal.aborted;
  }

  test("is renewed by failover although the budget is spent", async () => {
    let count = 0;
    // Only the third attempt in a row gets through.
    let lastMs = -1;
    const server: Server = ({ atMs }) => {
      count = atMs - lastMs <= 1 ? count + 1 : 0;
      lastMs = atMs;
      return [1, count === 2 ? renewed : overloaded];
    };
    expect(await survives(server)).toBe(true);
  });

  test("is renewed without waiting out Retry-After", async () => {
    let count = 0;
    const server: Server = () => [1, ++count % 4 === 0 ? renewed : overloaded];
    const attempts: number[] = [];
    const recorded: Server = (request) => {
      attempts.push(request.atMs);
      return server(request);
    };
    expect(await survives(recorded, { endpoints: "http://a:1" })).toBe(true);
    // Each pause is a quarter of what is left of the lease, which is less each time.
    const [first = 0, second = 0, third = 0] = attempts;
    expect(third - second).toBeLessThan(second - first);
  });

  test("is polled no sooner than Retry-After says", async () => {
    const scene = new Scene(() => [1, overloaded], { retries: 0 });
    const options = { waitMs: 5_000, clock: scene.lockClock };
    expect(await scene.run(1, 0, () => acquireLock(scene.client, "lock", options))).toBe(0);
    // Six polls, of two reads each.
    expect(scene.sent.length).toBeLessThanOrEqual(12);
  });
});
