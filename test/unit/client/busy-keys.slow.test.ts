/** Locks, limiters and adapters on a healthy cluster that is busy: each call succeeds, or is refused clearly. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { createSecondaryStorage } from "../../../src/adapters/better-auth.ts";
import { createKVNamespace } from "../../../src/adapters/cloudflare.ts";
import { createRateLimitStore } from "../../../src/adapters/rate-limit-store.ts";
import { createDriver } from "../../../src/adapters/unstorage.ts";
import type { GyreClient } from "../../../src/client/client.ts";
import { coalesce } from "../../../src/client/coalesce/coalesce.ts";
import { acquireLock, LockTimeoutError } from "../../../src/client/coordination/lock.ts";
import { createRateLimiter } from "../../../src/client/coordination/rate-limit.ts";
import { URGENT_MAX } from "../../../src/client/coordination/urgency.ts";
import { retryOn } from "../../../src/client/operations/deletion.ts";
import { ClientCluster, type Intercept } from "../../support/client-cluster.ts";
import { broken, refusal } from "../../support/client-net.ts";
import { reasonOf } from "../../support/client-world.ts";

let cluster: ClientCluster;
beforeAll(async () => {
  cluster = await ClientCluster.start();
});
afterAll(() => cluster.stop());

const claim = (name: string, body: () => Promise<void>) => test(name, () => cluster.run(body));
const nowMs = (): number => cluster.nodes.clock.wallMs();
const terms = (more: object = {}) => ({ clock: cluster.lockClock, ...more });
const times = <T>(length: number, act: (i: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length }, (_, i) => act(i)));
const contended = refusal(503, "quorum_not_reached", { contended: true });
const CLEAR = { contended: true, indeterminate: false };

/** Puts of the key "slow" take 4 s. */
const slowPuts: Intercept = ({ target }, deliver) =>
  target.includes("/slow") ? cluster.sleep(4_000).then(deliver) : deliver();

const QUEUES = {
  connection: { options: {}, view: (client: GyreClient) => client },
  batch: { options: { coalesce }, view: (client: GyreClient) => client },
  session: { options: {}, view: (client: GyreClient) => client.session() },
};
for (const [name, { options, view }] of Object.entries(QUEUES))
  claim(`locks are renewed and released without waiting for a ${name}`, async () => {
    const watched = cluster.client(0, { endpoints: "http://node:1", connections: 1, ...options });
    const client = view(watched);
    const locks = await times(2, (i) => acquireLock(client, name + i, terms({ leaseMs: 900 })));
    let isLost = false;
    // The retry of a lost renewal first looks up the namespace's kind.
    watched.intercept = (request, deliver) => {
      if (isLost || !request.target.includes("touch")) return slowPuts(request, deliver);
      isLost = true;
      return deliver().then(broken);
    };
    const startMs = nowMs();
    const slow = client.put("slow", "v");
    await cluster.sleep(2_000);
    expect(await Promise.all(locks.map((lock) => lock.release()))).toEqual([true, true]);
    expect(nowMs() - startMs).toBeLessThan(2_500);
    await slow;
  });

claim("a burst of releases opens a bounded number of connections", async () => {
  const client = cluster.client(0, { endpoints: "http://node:1", connections: 4 });
  const locks = await times(2 * URGENT_MAX, (i) => acquireLock(client, `many:${i}`, terms()));
  let [open, most] = [0, 0];
  client.intercept = (_, deliver) => {
    most = Math.max(most, ++open);
    return deliver().finally(() => open--);
  };
  expect(await Promise.all(locks.map((lock) => lock.release()))).not.toContain(false);
  expect(most).toBe(URGENT_MAX + 4);
});

claim("a wait for a lock that ends in contention is a timeout, and no outage", async () => {
  const client = cluster.client(0, { retries: 0 });
  client.intercept = ({ method }, deliver) => (method === "GET" ? deliver() : contended());
  const error = await reasonOf(acquireLock(client, "busy", terms({ waitMs: 300 })));
  expect(error).toBeInstanceOf(LockTimeoutError);
});

claim("a reservation that gets no response does not hide who holds the lock", async () => {
  const lock = await acquireLock(cluster.client(), "held", terms({ owner: "Ann" }));
  const client = cluster.client();
  client.intercept = ({ method }, deliver) =>
    method === "PUT" ? new Promise(() => undefined) : deliver();
  const error = await reasonOf(acquireLock(client, "held", terms({ waitMs: 1_000 })));
  expect(error).toMatchObject({ name: "LockTimeoutError", holder: { owner: "Ann" } });
  await lock.release();
});

for (const algorithm of ["fixed", "sliding"] as const) {
  const limiterOf = (client: GyreClient) =>
    createRateLimiter(client, {
      algorithm,
      prefix: "limit:",
      limit: 9,
      windowSeconds: 60,
      timeoutMs: 1_000,
      nowMs,
    });

  claim(`a ${algorithm} limiter sends no repeat that its timeout would cut off`, async () => {
    const client = cluster.client();
    const limiter = limiterOf(client);
    await times(2, () => limiter.limit(`${algorithm}:crowd`));
    await limiter.limit(`${algorithm}:crowd`);
    const crowded = refusal(409, "receipt_dropped", { horizonMs: nowMs() });
    client.intercept = ({ isRead }, deliver) =>
      isRead ? deliver() : cluster.sleep(130).then(crowded);
    expect(await reasonOf(limiter.limit(`${algorithm}:crowd`))).toMatchObject(CLEAR);
  });

  claim(
    `a ${algorithm} limiter does not write after a read that has used up its time`,
    async () => {
      const client = cluster.client();
      const key = `${algorithm}:late`;
      await limiterOf(cluster.client()).limit(key);
      const startMs = nowMs();
      client.intercept = ({ isRead }, deliver) =>
        deliver().finally(() => cluster.sleep(isRead ? startMs + 990 - nowMs() : 50));
      expect(await reasonOf(limiterOf(client).refund(key))).toMatchObject(CLEAR);
      expect(await limiterOf(cluster.client()).peek(key)).toMatchObject({ remaining: 8 });
    },
  );
}

const UNKNOWN = { indeterminate: true, contended: false };
/** Its timeout runs by the client's clock. */
const slidingOf = (client: GyreClient, limit = 9) =>
  createRateLimiter(client, {
    algorithm: "sliding",
    prefix: "limit:",
    limit,
    windowSeconds: 60,
    timeoutMs: 1_000,
  });
const later = <T>(delayMs: number, act: () => Promise<T>) => cluster.sleep(delayMs).then(act);

claim("a sliding call that times out before any write of its own is contended", async () => {
  const client = cluster.client();
  const limiter = slidingOf(client);
  client.intercept = (_, deliver) => later(400, deliver);
  const first = limiter.limit("waits");
  // The second waits for the write of the first. Then it shares a slow read with the third.
  await cluster.sleep(500);
  client.intercept = ({ isRead }, deliver) => later(isRead ? 700 : 0, deliver);
  const startMs = nowMs();
  const third = later(290, () => limiter.limit("waits"));
  expect(await reasonOf(limiter.limit("waits"))).toMatchObject(CLEAR);
  expect(nowMs() - startMs).toBeLessThanOrEqual(1_001);
  expect(await Promise.all([first, third])).toMatchObject([{ remaining: 8 }, { remaining: 7 }]);
});

for (const write of ["add", "swap"]) {
  const connect = async () => {
    const client = cluster.client();
    const limiter = slidingOf(client);
    if (write === "swap") client.onNextWrite(refusal(409, "members_too_old"));
    await limiter.limit("warm");
    const delay = (readMs: number, writeMs: number): void => {
      client.intercept = ({ isRead }, deliver) => later(isRead ? readMs : writeMs, deliver);
    };
    return { limiter, delay };
  };

  claim(`a sliding call that times out in a shared ${write} may have counted`, async () => {
    const { limiter, delay } = await connect();
    delay(0, 400);
    const first = limiter.limit(write);
    await cluster.sleep(100);
    delay(100, 650);
    const early = [limiter.limit(write), limiter.peek(write)].map(reasonOf);
    const late = later(290, () => limiter.limit(write));
    expect(await Promise.all(early)).toMatchObject([UNKNOWN, CLEAR]);
    expect(await Promise.all([first, late])).toMatchObject([{ remaining: 8 }, { remaining: 6 }]);
  });

  claim(`a sliding call's ${write} does not get the timeout of an earlier call`, async () => {
    const { limiter, delay } = await connect();
    delay(450, 560);
    const early = reasonOf(limiter.limit(`${write}:joined`));
    const late = later(440, () => limiter.limit(`${write}:joined`));
    await cluster.sleep(900);
    delay(0, 0);
    await early;
    expect(await late).toMatchObject({ allowed: true });
  });
}

claim("each part of a sliding limiter's group gets the error of its own write", async () => {
  const client = cluster.client(0, { retries: 0 });
  const limiter = slidingOf(client);
  const responses = [
    refusal(412, "precondition_failed", { reason: "out_of_range", value: 7, expiresAtMs: 1 }),
    contended,
    refusal(403, "forbidden", { indeterminate: true }),
  ];
  client.intercept = ({ isRead }, deliver) => (isRead ? deliver : (responses.shift() ?? deliver))();
  const errors = await times(3, () => reasonOf(limiter.limit("parts")));
  expect(errors.slice(0, 2)).toMatchObject([CLEAR, UNKNOWN]);
});

claim("a sliding call that is nearly out of time is left out of the parts", async () => {
  const client = cluster.client();
  const limiter = slidingOf(client);
  const full = refusal(412, "precondition_failed", {
    reason: "out_of_range",
    value: 7,
    expiresAtMs: 1,
  });
  const endMs = nowMs() + 1_000;
  let writes = 0;
  client.intercept = ({ isRead }, deliver) => {
    if (isRead) return later(300, deliver);
    return writes++ === 0 ? later(endMs - 20 - nowMs(), full) : later(50, deliver);
  };
  const early = reasonOf(limiter.limit("late-part"));
  const late = later(290, () => limiter.limit("late-part"));
  expect(await Promise.all([early, late])).toMatchObject([CLEAR, { remaining: 8 }]);
});

claim("a fixed limiter whose read fails beside its add says that it may have counted", async () => {
  // No other test uses this window, because the process remembers each one that has met another on a key.
  const options = {
    algorithm: "fixed",
    prefix: "limit:",
    limit: 9,
    windowSeconds: 67,
    nowMs,
  } as const;
  await createRateLimiter(cluster.client(), options).limit("beside");
  const client = cluster.client(0, { retries: 0 });
  client.intercept = ({ isRead }, deliver) => (isRead ? contended() : deliver());
  const error = await reasonOf(createRateLimiter(client, options).limit("beside"));
  expect([error, await cluster.client().getText("limit:beside")]).toMatchObject([
    { indeterminate: true },
    "2",
  ]);
});

claim("a batch is not dated again without time for the response", async () => {
  const client = cluster.client();
  const error = { code: "receipt_dropped", horizonMs: nowMs() };
  client.intercept = () =>
    cluster.sleep(280).then(() => Response.json({ results: [{ status: 409, error }] }));
  const [result] = await client.batch([{ op: "delete", key: "k" }], { timeoutMs: 1_000 });
  expect([result?.error, client.sent.length]).toEqual([error, 2]);
});

test("a bulk deletion waits out contention for longer than an outage", async () => {
  const retry = retryOn({ nowMs: () => 0, sleep: () => Promise.resolve() });
  const mayRetry = (isBusy: boolean) =>
    retry({ status: 503, error: { code: "quorum_not_reached", contended: isBusy } }, 5);
  expect([await mayRetry(true), await mayRetry(false)]).toEqual([true, false]);
});

const CALLERS = 200;
const ADAPTERS: Readonly<Record<string, (client: GyreClient, key: string) => Promise<unknown>>> = {
  unstorage: (client, key) => {
    const driver = createDriver({ client });
    return driver.setItem(key, "v", {}).then(() => driver.getItem(key, {}));
  },
  cloudflare: (client, key) => createKVNamespace({ client }).put(key, "v"),
  "better-auth": (client, key) => createSecondaryStorage({ client }).increment(key, 60),
  "rate-limit-store": (client, key) => {
    const store = createRateLimitStore({ client, prefix: "busy:" });
    store.init({ windowMs: 60_000 });
    return store.increment(key);
  },
};
for (const [name, call] of Object.entries(ADAPTERS))
  claim(`${name} serves ${CALLERS} callers of one key, each with its own client`, async () => {
    expect(await times(CALLERS, (i) => call(cluster.client(i), name))).toHaveLength(CALLERS);
  });

claim("unstorage writes 2,000 keys, and reads them together and as a snapshot does", async () => {
  const client = cluster.client(0, { namespace: "default" });
  client.intercept = (_, deliver) => later(300, deliver);
  const driver = createDriver({ client });
  const items = Array.from({ length: 2_000 }, (_, i) => ({ key: `${10_000 + i}`, value: `${i}` }));
  await driver.setItems(items);
  expect(await driver.getItems(items)).toEqual(items);
  const snapshot = (await driver.getKeys()).map(async (key) => ({
    key,
    value: await driver.getItem(key),
  }));
  expect(await Promise.all(snapshot)).toEqual(items);
});
