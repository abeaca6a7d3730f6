import { afterAll, beforeAll, expect, test } from "bun:test";
import {
  acquireLock,
  LockLostError,
  LockTimeoutError,
  tryLock,
  WrongKindError,
  withLock,
} from "../../src/client/coordination/lock.ts";
import { ClientCluster } from "../support/client-cluster.ts";
import { broken } from "../support/client-net.ts";
import { reasonOf } from "../support/client-world.ts";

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
  for (const wrong of [{ leaseMs: 30 }, { waitMs: -1 }, { leaseMs: "5s" }])
    expect(await reasonOf(acquireLock(cluster.client(), "kind", terms(wrong)))).toBeInstanceOf(
      RangeError,
    );
});
