/** `getOrSet` on three nodes in virtual time. Each `connect` has a fetch of its own, and so stands for a process. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { CLAIM_MS } from "../../../../src/client/cache/cached-key.ts";
import { HEARTBEAT_LAPSE_MS, LOAD_PATIENCE_MS } from "../../../../src/client/cache/shared-loads.ts";
import { type ClientOptions, createClient } from "../../../../src/client/client.ts";
import type { ClientWorld } from "../../../../src/client/contract/http.ts";
import { ClientCluster, type WatchedClient } from "../../../support/client-cluster.ts";
import { reasonOf } from "../../../support/client-world.ts";

const TTL = { ttl: 60 };
const LOAD_MS = 400;
/** Far more than the requests of a call take. */
const SLACK_MS = 1_000;

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

let keys = 0;
const claim = (name: string, body: (key: string) => Promise<void>) =>
  test(name, () => cluster.run(() => body(`k${++keys}:`)));
const nowMs = (): number => cluster.nodes.clock.monotonicMs();
const all = <T>(length: number, make: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, i) => make(i)));
const never = (): Promise<never> => new Promise(() => undefined);
const worldOf = (client: WatchedClient): ClientWorld => Reflect.get(client, "time");

/** A load that takes a while, and counts its calls. */
function slow<T>(value: T, delayMs = LOAD_MS): { (): Promise<T>; calls: number } {
  const load = async (): Promise<T> => {
    load.calls++;
    await cluster.sleep(delayMs);
    return value;
  };
  load.calls = 0;
  return load;
}

async function timed<T>(call: Promise<T>): Promise<readonly [T, number]> {
  const startMs = nowMs();
  return [await call, nowMs() - startMs];
}

/** Another client in the process of `client`. */
function beside(client: WatchedClient, options: Partial<ClientOptions> = {}) {
  const endpoints = [1, 2, 3].map((port) => `http://node:${port}`);
  const { namespace } = client;
  return createClient({ endpoints, namespace, world: worldOf(client), ...options });
}

function inWorker<T>(make: () => T): T {
  const real = Object.getOwnPropertyDescriptor(globalThis, "navigator") as PropertyDescriptor;
  const value = { userAgent: "Cloudflare-Workers" };
  Object.defineProperty(globalThis, "navigator", { value, configurable: true });
  try {
    return make();
  } finally {
    Object.defineProperty(globalThis, "navigator", real);
  }
}

function refusal(status: number, code: string): Promise<Response> {
  const headers = { "content-type": "application/problem+json" };
  return Promise.resolve(Response.json({ type: `/docs#${code}`, code }, { status, headers }));
}

for (const namespace of ["default", "atomic"]) {
  const connect = (node = 0): WatchedClient => cluster.client(node, { namespace });

  describe(`in the namespace ${namespace}`, () => {
    claim("a miss stores JSON with the TTL, and a hit is one get", async (key) => {
      const client = connect();
      const load = slow({ at: new Date(0) });
      const options = { ttl: 5 };
      const json: unknown = { at: "1970-01-01T00:00:00.000Z" };
      expect<unknown>(await client.getOrSet(key, load, options)).toEqual(json);
      client.sent.length = 0;
      expect<unknown>(await client.getOrSet(key, load, options)).toEqual(json);
      expect([load.calls, client.sent.map(({ method }) => method)]).toEqual([1, ["GET"]]);
      expect((await client.listPage({ prefix: key })).keys).toMatchObject([{ name: key }]);
      await cluster.sleep(5_500);
      await client.getOrSet(key, load, options);
      expect([load.calls, await client.getJson(key)]).toEqual([2, json]);
    });

    claim("processes wait for one load, with at most five requests each", async (key) => {
      const clients = [0, 1, 2, 0, 1].map(connect);
      const load = slow("v");
      const [values, tookMs] = await timed(
        Promise.all(clients.map((client) => client.getOrSet(key, load, TTL))),
      );
      expect([values, load.calls]).toEqual([Array(5).fill("v"), 1]);
      expect(Math.max(...clients.map(({ sent }) => sent.length))).toBeLessThanOrEqual(5);
      expect(tookMs).toBeLessThan(LOAD_MS + SLACK_MS);
    });

    claim("the key has no value while it is loaded", async (key) => {
      const client = connect();
      const seen = await client.getOrSet(key, async () => (await client.get(key)).status, TTL);
      expect(seen).toBe("missing");
    });

    for (const past of ["new", "deleted", "unreadable"]) {
      const prepare = async (key: string): Promise<void> => {
        if (past !== "new") await connect().put(key, "{");
        if (past === "deleted") await connect().delete(key);
      };

      claim(`a key that is ${past} gets the loaded value`, async (key) => {
        await prepare(key);
        expect(await connect().getOrSet(key, () => 1, TTL)).toBe(1);
        expect(await connect(1).getJson<number>(key)).toBe(1);
      });

      claim(`a slow load of a key that is ${past} spares a newer value`, async (key) => {
        await prepare(key);
        const load = () => connect(1).putJson(key, "new").then(slow("old"));
        expect(await connect().getOrSet(key, load, TTL)).toBe("old");
        expect(await connect(2).getJson<string>(key)).toBe("new");
      });

      claim(`a slow load of a key that is ${past} does not undo a delete`, async (key) => {
        await prepare(key);
        const load = () => connect(1).delete(key).then(slow("old"));
        expect(await connect().getOrSet(key, load, TTL)).toBe("old");
        expect((await connect(2).get(key)).status).toBe("missing");
      });
    }

    claim("a caller who comes after a delete does not share the load before it", async (key) => {
      const client = connect();
      const early = client.getOrSet(key, slow("old", 1_500), TTL);
      await cluster.sleep(LOAD_MS);
      await connect(1).delete(key);
      expect([await client.getOrSet(key, slow("new"), TTL), await early]).toEqual(["new", "old"]);
      expect(await client.getJson<string>(key)).toBe("new");
    });

    claim("a process that dies in its load delays another by one claim", async (key) => {
      void connect().getOrSet(key, never, TTL);
      await cluster.sleep(LOAD_MS);
      const client = connect(1);
      const [value, tookMs] = await timed(client.getOrSet(key, () => 1, TTL));
      expect([value, client.sent.length, await client.getJson(key)]).toEqual([1, 5, 1]);
      expect(tookMs).toBeLessThan(CLAIM_MS + SLACK_MS);
    });

    claim("a namespace at its quota fails no call, and delays none", async (key) => {
      const full = `full-${namespace}`;
      const client = cluster.client(0, { namespace: full });
      const kind = namespace === "atomic" ? "atomic" : "plain";
      await client.createNamespace(full, { kind, bytesMax: 1_000 });
      await cluster.sleep(3_000);
      await client.put("ballast", "x".repeat(5_000));
      await client.delete(key);
      while (await client.put(`more${++keys}`, "x").catch(() => false)) await cluster.sleep(2_000);
      for (const value of [1, 2]) {
        const [got, tookMs] = await timed(client.getOrSet(key, () => value, TTL));
        expect([got, tookMs < SLACK_MS]).toEqual([value, true]);
      }
    });
  });
}

for (const runtime of ["a server", "a Worker"]) {
  /** A client for each caller, as for each request of a Worker. */
  const callerIn = (process: WatchedClient, options?: Partial<ClientOptions>) =>
    runtime === "a Worker" ? inWorker(() => beside(process, options)) : beside(process, options);

  describe(`callers in ${runtime}`, () => {
    claim("share a load that outlasts its claim, and each get a copy", async (key) => {
      const process = cluster.client();
      const load = slow({ list: [1] }, 2 * CLAIM_MS);
      const values = await all(10, async () => {
        const value = await callerIn(process).getOrSet(key, load, TTL);
        return value.list.push(2);
      });
      expect([values, load.calls]).toEqual([Array(10).fill(2), 1]);
      expect(process.sent.length).toBe(10 + 3);
    });

    claim("share a load that ends during their get", async (key) => {
      const process = cluster.client();
      const load = slow(1);
      const first = callerIn(process).getOrSet(key, load, TTL);
      await cluster.sleep(LOAD_MS / 2);
      process.intercept = async ({ isRead }, deliver) => {
        const response = await deliver();
        if (isRead) await first;
        return response;
      };
      expect([await callerIn(process).getOrSet(key, load, TTL), load.calls]).toEqual([1, 1]);
    });

    claim("share a failure, which is not stored and leaves no claim", async (key) => {
      const process = cluster.client();
      const failure = new Error("down");
      const wait = slow(0);
      const load = () => wait().then(() => Promise.reject(failure));
      const errors = await all(3, () => reasonOf(callerIn(process).getOrSet(key, load, TTL)));
      expect([errors, wait.calls]).toEqual([Array(3).fill(failure), 1]);
      expect((await process.listPage({ prefix: key })).keys).toEqual([]);
      expect(await callerIn(process).getOrSet(key, () => 1, TTL)).toBe(1);
    });

    for (const usesSignal of [false, true]) {
      const what = usesSignal ? "ends its load" : "leaves its load running";
      claim(`are not failed by an abort that ${what}`, async (key) => {
        const process = cluster.client();
        const stop = new AbortController();
        const options = { ...TTL, signal: stop.signal };
        const load = async (): Promise<string> => {
          await cluster.sleep(2 * LOAD_MS);
          if (usesSignal) stop.signal.throwIfAborted();
          return "first";
        };
        const leader = reasonOf(callerIn(process).getOrSet(key, load, options));
        await cluster.sleep(LOAD_MS / 2);
        const waiter = reasonOf(callerIn(process).getOrSet(key, load, options));
        const other = timed(callerIn(process).getOrSet(key, () => "second", TTL));
        await cluster.sleep(LOAD_MS / 2);
        stop.abort("gone");
        expect(await timed(Promise.all([leader, waiter]))).toEqual([["gone", "gone"], 0]);
        const [value, tookMs] = await other;
        expect([value, tookMs < 2 * SLACK_MS]).toEqual([usesSignal ? "second" : "first", true]);
      });
    }

    claim("start one more load if the first hangs", async (key) => {
      const process = cluster.client();
      void callerIn(process).getOrSet(key, never, TTL);
      await cluster.sleep(LOAD_MS);
      const load = slow(1);
      const [values, tookMs] = await timed(
        all(3, () => callerIn(process).getOrSet(key, load, TTL)),
      );
      expect([values, load.calls]).toEqual([[1, 1, 1], 1]);
      expect(tookMs).toBeLessThan(LOAD_PATIENCE_MS + SLACK_MS);
    });

    claim("share nothing across tokens, headers, namespaces or clusters", async (key) => {
      const process = cluster.client();
      // Without the store, nothing but the client keeps them apart.
      process.intercept = () => refusal(503, "unavailable");
      const differences = [
        {},
        { token: "a" },
        { token: "b" },
        { headers: { "x-tenant": "a" } },
        { namespace: "default" },
        { endpoints: "http://other:1" },
      ];
      const values = await all(2 * differences.length, (i) =>
        callerIn(process, differences[i >> 1]).getOrSet(key, slow(i >> 1, 5_000), TTL),
      );
      expect(values).toEqual([0, 0, 1, 1, 2, 2, 3, 3, 4, 4, 5, 5]);
    });
  });
}

claim("in a Worker, a request that is cancelled in its load is soon replaced", async (key) => {
  const process = cluster.client();
  let isCancelled = false;
  const after: ClientWorld["after"] = (delayMs, act) =>
    cluster.lockClock.after(delayMs, () => isCancelled || act());
  const world = { ...worldOf(process), after };
  void inWorker(() => beside(process, { world })).getOrSet(key, never, TTL);
  await cluster.sleep(CLAIM_MS);
  isCancelled = true;
  const [value, tookMs] = await timed(inWorker(() => beside(process)).getOrSet(key, () => 1, TTL));
  expect([value, tookMs < HEARTBEAT_LAPSE_MS + SLACK_MS]).toEqual([1, true]);
});

describe("clients from with()", () => {
  claim("share a load only within their prefix, also without the store", async (key) => {
    const process = cluster.client();
    const callers = (name: string) =>
      all(4, (i) => process.with({ prefix: `${key}${i >> 1}:` }).getOrSet(name, slow(i >> 1), TTL));
    expect(await callers("a")).toEqual([0, 0, 1, 1]);
    expect([await process.getJson(`${key}1:a`), process.sent.length]).toEqual([1, 4 + 2 * 3 + 1]);
    process.intercept = () => refusal(503, "unavailable");
    expect(await callers("b")).toEqual([0, 0, 1, 1]);
  });

  claim("get no load of another namespace while the store is skipped", async (key) => {
    const process = cluster.client();
    process.intercept = never;
    const options = { ...TTL, namespace: "default" };
    await process.getOrSet(key, () => 0, options);
    const other = process.getOrSet(key, slow("secret"), options);
    const confined = process.with({ namespace: "atomic" }).getOrSet(key, () => "own", options);
    expect(await confined.catch((error) => error)).toBeInstanceOf(TypeError);
    await other;
  });
});

describe("a loaded value", () => {
  claim("of null is stored, and of undefined is not", async (key) => {
    const client = cluster.client();
    expect(await client.getOrSet(key, () => undefined, TTL)).toBeUndefined();
    expect(await client.getOrSet(key, () => null, TTL)).toBeNull();
    expect(await client.getOrSet<number | null>(key, () => 1, TTL)).toBeNull();
  });

  claim("that JSON cannot hold is refused", async (key) => {
    const call = cluster.client().getOrSet(key, () => new Map(), TTL);
    expect(await reasonOf(call)).toBeInstanceOf(TypeError);
  });

  claim("that is too large is returned", async (key) => {
    const client = cluster.client();
    const large = "x".repeat(2 ** 21);
    expect((await client.getOrSet(key, () => large, TTL)).length).toBe(large.length);
    expect((await client.listPage({ prefix: key })).keys).toEqual([]);
  });

  claim("is stored under a key that has no room for a claim", async (key) => {
    const client = cluster.client();
    const long = key.padEnd(512, "x");
    await client.getOrSet(long, () => 1, TTL);
    expect(await client.getJson<number>(long)).toBe(1);
  });
});

describe("a store that hangs", () => {
  claim("delays one call by 2 s, the next not at all, and is tried again later", async (key) => {
    const client = cluster.client();
    await client.putJson(key, "stored");
    const { intercept } = client;
    client.intercept = never;
    const call = () => timed(client.getOrSet(key, () => "loaded", TTL));
    expect([await call(), await call()]).toEqual([
      ["loaded", 2_000],
      ["loaded", 0],
    ]);
    await cluster.sleep(8_000);
    const times = await all(3, async () => (await call())[1]);
    expect(times).toEqual([2_000, 0, 0]);
    client.intercept = intercept;
    await cluster.sleep(8_000);
    expect((await call())[0]).toBe("stored");
  });

  claim("for writes still serves hits", async (key) => {
    const client = cluster.client();
    await client.putJson(key, "stored");
    client.intercept = ({ isRead }, deliver) => (isRead ? deliver() : never());
    await client.getOrSet(`${key}a`, () => 1, TTL);
    const [value, tookMs] = await timed(client.getOrSet(`${key}b`, () => 2, TTL));
    expect([value, tookMs < SLACK_MS]).toEqual([2, true]);
    expect(await client.getOrSet(key, () => "loaded", TTL)).toBe("stored");
  });

  claim("for one key still serves the others", async (key) => {
    const client = cluster.client();
    await client.putJson(key, "stored");
    client.intercept = ({ target }, deliver) => (target.includes("stuck") ? never() : deliver());
    const stuck = client.getOrSet("stuck", () => 1, TTL);
    await client.getOrSet(key, () => "loaded", TTL);
    await stuck;
    expect(await client.getOrSet(key, () => "loaded", TTL)).toBe("stored");
  });
});

describe("a mistake is thrown", () => {
  claim("for a bad argument, before anything is sent", async (key) => {
    const client = cluster.client();
    const wrong = [undefined, 60, {}, { ttl: -1 }, { ttl: "1" }, { ttl: NaN }, { ...TTL, tll: 1 }];
    const calls = [
      ...wrong.map((options) => client.getOrSet(key, () => 1, options as never)),
      client.getOrSet(key, 1 as never, TTL),
      client.getOrSet(1 as never, () => 1, TTL),
    ];
    for (const error of await Promise.all(calls.map(reasonOf)))
      expect(error).toBeInstanceOf(TypeError);
    expect(client.sent).toEqual([]);
  });

  claim("for a key that is too long", async (key) => {
    const call = cluster.client().getOrSet(key.padEnd(513, "x"), () => 1, TTL);
    expect(await reasonOf(call)).toMatchObject({ code: "uri_too_long" });
  });

  claim("for a missing namespace, a bad token, and one that may not write", async (key) => {
    const client = cluster.client();
    const call = (namespace?: string) =>
      reasonOf(client.getOrSet(key, () => 1, { ...TTL, namespace }));
    expect(await call("none")).toMatchObject({ code: "namespace_not_found" });
    client.intercept = () => refusal(401, "unauthorized");
    expect(await call()).toMatchObject({ code: "unauthorized" });
    client.intercept = ({ isRead }, deliver) => (isRead ? deliver() : refusal(403, "forbidden"));
    expect(await call()).toMatchObject({ code: "forbidden" });
  });
});
