import { afterAll, beforeAll, expect, test } from "bun:test";
import {
  acquireLock,
  getLockHolder,
  type Lock,
  LockLostError,
  LockTimeoutError,
  tryLock,
  WrongKindError,
  withLock,
} from "../../../src/client/coordination/lock.ts";
import { ClientCluster } from "../../support/client-cluster.ts";
import { broken } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const LEASE_MS = 1_000;
const terms = (more: object = {}) => ({ leaseMs: LEASE_MS, clock: cluster.lockClock, ...more });
const nowMs = () => cluster.lockClock.nowMs();

claim("holders take turns, with rising tokens", async () => {
  const steps: number[] = [];
  const work = async ({ token }: { readonly token: number }) => {
    steps.push(token);
    await cluster.sleep(50);
    steps.push(token);
  };
  await Promise.all(
    [0, 1, 2, 3, 4].map((i) => withLock(cluster.client(i), "turns", work, terms())),
  );
  expect(steps).toEqual(steps.toSorted((a, b) => a - b));
  expect(new Set(steps).size).toBe(5);
});

claim("a lease is renewed until the release, and a waiter times out or aborts", async () => {
  const lock = await acquireLock(cluster.client(), "long", terms());
  const other = cluster.client(1);
  expect(
    await reasonOf(acquireLock(other, "long", terms({ waitMs: 3 * LEASE_MS }))),
  ).toBeInstanceOf(LockTimeoutError);
  const controller = new AbortController();
  const waiting = reasonOf(acquireLock(other, "long", terms({ signal: controller.signal })));
  await cluster.sleep(200);
  controller.abort("enough");
  expect([await waiting, await tryLock(other, "long", terms()), lock.signal.aborted]).toEqual([
    "enough",
    undefined,
    false,
  ]);
  expect([await lock.release(), lock.signal.aborted, await other.getText("long")]).toEqual([
    true,
    true,
    undefined,
  ]);
});

claim(
  "a holder that is cut off is told before the next one acquires, and its release frees nothing",
  async () => {
    const client = cluster.client();
    const lock = await acquireLock(client, "cut", terms());
    let isTold = false;
    lock.signal.addEventListener("abort", () => {
      isTold = true;
    });
    client.intercept = () => new Promise(() => undefined);
    const next = await acquireLock(cluster.client(1), "cut", terms());
    expect([isTold, lock.signal.reason]).toEqual([true, expect.any(LockLostError)]);
    client.intercept = (_request, deliver) => deliver();
    expect([await lock.release(), await tryLock(client, "cut", terms())]).toEqual([
      false,
      undefined,
    ]);
    await next.release();
  },
);

claim("the lease counts from the request, however late its response is", async () => {
  const client = cluster.client();
  client.onNextWrite((deliver) =>
    deliver().then((response) => cluster.sleep(600).then(() => response)),
  );
  const sentMs = nowMs();
  const lock = await acquireLock(client, "slow", terms({ renew: false }));
  await cluster.sleep(sentMs + LEASE_MS - nowMs());
  expect(lock.signal.aborted).toBe(true);
  client.onNextWrite((deliver) =>
    deliver().then((response) => cluster.sleep(2 * LEASE_MS).then(() => response)),
  );
  expect(await tryLock(client, "slower", terms())).toBeUndefined();
});

claim("after a pause the signal has aborted even before any timer fires", async () => {
  let pausedMs = 0;
  const clock = { ...cluster.lockClock, nowMs: () => nowMs() + pausedMs };
  const lock = await acquireLock(cluster.client(), "paused", terms({ clock }));
  pausedMs = LEASE_MS;
  expect(lock.signal.aborted).toBe(true);
});

claim("a lock survives an acquisition and a renewal with an unknown outcome", async () => {
  const client = cluster.client(0, { retries: 0 });
  client.onNextWrite((deliver) => deliver().then(broken));
  const lock = await acquireLock(client, "unsure", terms({ waitMs: LEASE_MS / 2 }));
  client.onNextWrite((deliver) => deliver().then(broken));
  await cluster.sleep(2 * LEASE_MS);
  expect([await lock.release(), await client.getText("unsure")]).toEqual([true, undefined]);
});

claim("a release right after an unnoticed renewal still frees the lock", async () => {
  const client = cluster.client();
  const lock = await acquireLock(client, "racing", terms());
  await cluster.client(1).touch("racing", { ttl: 60 });
  await lock.release();
  expect(await client.getText("racing")).toBeUndefined();
});

claim("withLock releases after an error, and rejects if the lock was taken away", async () => {
  const client = cluster.client();
  expect(await reasonOf(withLock(client, "work", () => Promise.reject("failed"), terms()))).toBe(
    "failed",
  );
  expect(await client.getText("work")).toBeUndefined();
  const robbed = () => client.put("work", "other").then(() => cluster.sleep(LEASE_MS / 2));
  expect(await reasonOf(withLock(client, "work", robbed, terms()))).toBeInstanceOf(LockLostError);
  expect(await client.getText("work")).toBe("other");
});

claim("another kind of namespace, or a wrong option, is refused and changes nothing", async () => {
  for (const namespace of ["default", "counters"]) {
    const client = cluster.client(0, { namespace });
    expect(await reasonOf(acquireLock(client, "kind"))).toBeInstanceOf(WrongKindError);
    expect(await client.getText("kind")).toBeUndefined();
  }
  const missing = await reasonOf(tryLock(cluster.client(), "kind", { namespace: "missing" }));
  expect(String(missing)).toContain("missing --kind atomic");
  for (const wrong of [{ leaseMs: 30 }, { waitMs: -1 }, { leaseMs: "5s" }])
    expect(await reasonOf(acquireLock(cluster.client(), "kind", terms(wrong)))).toBeInstanceOf(
      RangeError,
    );
});

claim("withLock rejects if only its release finds the lock taken away", async () => {
  const [client, other] = [cluster.client(), cluster.client(1)];
  let second: Lock | undefined;
  const robbed = async () => {
    await other.delete("robbed");
    second = await tryLock(other, "robbed", terms());
  };
  expect(await reasonOf(withLock(client, "robbed", robbed, terms()))).toBeInstanceOf(LockLostError);
  expect(await second?.release()).toBe(true);
  const unreadable = async () => {
    await other.put("robbed", "other");
    client.intercept = async ({ method }, deliver) => (method === "GET" ? broken() : deliver());
  };
  expect(await reasonOf(withLock(client, "robbed", unreadable, terms()))).toBeInstanceOf(
    LockLostError,
  );
});

claim("a release that arrives after the lease reports that the lock was held", async () => {
  const client = cluster.client();
  const lock = await acquireLock(client, "late-release", terms({ leaseMs: 300 }));
  client.onNextWrite((deliver) => cluster.sleep(600).then(deliver));
  expect(await lock.release()).toBe(true);
});

for (const owner of [undefined, "web-1"]) {
  claim(`an aborted acquire leaves the lock free, with the owner ${owner}`, async () => {
    const client = cluster.client();
    // The delays of the request and of its response.
    for (const [beforeMs, afterMs] of [
      [0, 5_000],
      [300, 0],
      [3_000, 0],
    ] as const) {
      const controller = new AbortController();
      const arrived = Promise.withResolvers<void>();
      client.onNextWrite(async (deliver) => {
        if (beforeMs > 0) controller.abort("enough");
        const response = await cluster.sleep(beforeMs).then(deliver);
        controller.abort("enough");
        arrived.resolve();
        return await cluster.sleep(afterMs).then(() => response);
      });
      const key = `aborted-${owner}-${beforeMs}`;
      const options = terms({ signal: controller.signal, leaseMs: 600_000, owner });
      expect(await reasonOf(acquireLock(client, key, options))).toBe("enough");
      await arrived.promise;
      if (beforeMs > 1_000) await cluster.sleep(1_000);
      expect(await client.getText(key)).toBeUndefined();
    }
  });
}

claim("an acquire that fails with an unknown outcome leaves the lock free", async () => {
  const client = cluster.client(0, { retries: 0 });
  client.onNextWrite((deliver) => deliver().then(broken));
  expect(await reasonOf(tryLock(client, "failed", terms()))).toBeInstanceOf(Error);
  expect(await client.getText("failed")).toBeUndefined();
});

claim("a wait that ends with a failed read leaves no other read behind", async () => {
  const client = cluster.client(0, { retries: 0 });
  let underWay = 0;
  client.intercept = async ({ target }) => {
    underWay++;
    if (target.includes("next")) await cluster.sleep(300);
    underWay--;
    return broken();
  };
  const error = await reasonOf(acquireLock(client, "outage", terms({ waitMs: 1_000 })));
  expect([error instanceof Error, underWay]).toEqual([true, 0]);
});

claim("workers in a loop let a waiter have its turn", async () => {
  for (const workers of [1, 3]) {
    const key = `loop-${workers}`;
    let [runs, rounds] = [true, 0];
    const loop = async (node: number) => {
      const client = cluster.client(node);
      for (; runs; rounds++) await withLock(client, key, () => cluster.sleep(1_500), long());
    };
    const long = () => terms({ leaseMs: 15_000 });
    const loops = Array.from({ length: workers }, (_, node) => loop(node));
    for (let turn = 0; turn < 2; turn++) {
      await cluster.sleep(500);
      const before = rounds;
      const passed = await withLock(cluster.client(2), key, () => rounds - before, long());
      expect(passed).toBeLessThanOrEqual(workers + 1);
    }
    runs = false;
    await Promise.all(loops);
    expect(await cluster.client().getText(`${key}#next`)).toBeUndefined();
  }
});

claim("a waiter that gives up frees its turn at once, and one that crashes soon", async () => {
  const [client, waiter] = [cluster.client(), cluster.client(1)];
  const first = await acquireLock(client, "turn", terms());
  await reasonOf(acquireLock(waiter, "turn", terms({ waitMs: 500 })));
  await first.release();
  const second = await tryLock(client, "turn", terms());
  const crashed = reasonOf(acquireLock(waiter, "turn", terms({ waitMs: 1_000 })));
  await cluster.sleep(500);
  waiter.intercept = async () => broken();
  expect([await second?.release(), await tryLock(client, "turn", terms())]).toEqual([
    true,
    undefined,
  ]);
  await withLock(client, "turn", () => crashed, terms({ waitMs: 4_000 }));
});

claim("a lock works without its side key, if that is too long or in use", async () => {
  const client = cluster.client();
  await client.put("used#next", "data");
  for (const key of ["used", "k".repeat(512)])
    await Promise.all([0, 1].map(() => withLock(client, key, () => cluster.sleep(500), terms())));
  expect(await client.getText("used#next")).toBe("data");
});

claim("a lock tells who holds it and until when", async () => {
  const other = cluster.client(1);
  const lock = await acquireLock(cluster.client(), "who", terms({ owner: "web-1" }));
  await cluster.sleep(LEASE_MS / 2);
  expect(await getLockHolder(other, "who")).toEqual(lock.holder);
  expect(lock.holder.expiresMs).toBeGreaterThan(cluster.nodes.clock.wallMs() + LEASE_MS / 2);
  for (const waitMs of [0, 200])
    expect(await reasonOf(acquireLock(other, "who", terms({ waitMs })))).toMatchObject({
      message: expect.stringContaining('"web-1"'),
      holder: { id: lock.holder.id, owner: "web-1" },
    });
  await lock.release();
  expect(await getLockHolder(other, "who")).toBeUndefined();
  const plain = cluster.client(0, { namespace: "default" });
  for (const refused of [
    getLockHolder(plain, "who"),
    tryLock(plain, "who", { owner: "web-1" }),
  ].map(reasonOf))
    expect(await refused).toBeInstanceOf(WrongKindError);
});

claim("await using releases a lock, and throws if it was lost", async () => {
  const client = cluster.client();
  const use = async (work: () => Promise<unknown>) => {
    await using _lock = await acquireLock(client, "using", terms());
    await work();
  };
  await use(async () => expect(await client.getText("using")).toBeDefined());
  expect(await client.getText("using")).toBeUndefined();
  expect(await reasonOf(use(() => client.delete("using")))).toBeInstanceOf(LockLostError);
});

claim("leaseMs wins over ttl, and a wrong option is refused", async () => {
  const client = cluster.client();
  const leaseOf = async (options: object) => {
    const inherited = Object.create({ ...options, clock: cluster.lockClock });
    const expiresMs = await withLock(client, "ttl", ({ holder }) => holder.expiresMs, inherited);
    return Math.round((expiresMs - cluster.nodes.clock.wallMs()) / 1000);
  };
  expect(await leaseOf({ ttl: 3600 })).toBe(3600);
  expect(await leaseOf({ ttl: 9, leaseMs: 2_000 })).toBe(2);
  client.sent.length = 0;
  for (const wrong of [
    { ttl: "1h" },
    { ttl: 0 },
    { ttl: 3_600_000, leaseMs: 2_000 },
    { retryCount: 3 },
    { owner: {} },
    { owner: "o".repeat(151) },
  ])
    expect(String(await reasonOf(leaseOf(wrong)))).toContain(String(Object.keys(wrong)[0]));
  expect(client.sent).toEqual([]);
});
