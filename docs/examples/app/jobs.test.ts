/** Tests the queue against a store in memory. Run `node --test`. */
import assert from "node:assert/strict";
import { afterEach, beforeEach, test } from "node:test";
import { createTestStore, type TestStore } from "gyre/testing";
import { createClient, type GyreClient } from "gyre-client";
import { createQueue, drain, type Job, type Queue } from "./jobs.ts";

const LEASE_MS = 60_000;

let store: TestStore;
let client: GyreClient;
let queue: Queue<number>;

beforeEach(async () => {
  store = await createTestStore({ namespaces: { jobs: { kind: "atomic" } } });
  client = store.client({ namespace: "jobs" });
  queue = createQueue(client, { attemptsMax: 2 });
});
afterEach(() => store.close());

async function claimed(): Promise<Job<number>> {
  const job = await queue.claim();
  assert.ok(job);
  return job;
}

test("eight workers run each job once", async () => {
  const numbers = Array.from({ length: 40 }, (_, index) => index);
  for (const number of numbers) await queue.add(number);
  const done: number[] = [];
  const worker = () =>
    drain(createQueue<number>(store.client({ namespace: "jobs" })), async (n) => done.push(n));
  await Promise.all(Array.from({ length: 8 }, worker));
  assert.deepEqual(
    done.toSorted((a, b) => a - b),
    numbers,
  );
  assert.equal(await client.count({ prefix: "queue:" }), 0);
});

test("a job is held until its lease ends, and the late worker cannot complete it", async () => {
  await queue.add(7);
  const late = await claimed();
  await store.advance(LEASE_MS - 10_000);
  assert.equal(await queue.claim(), undefined);
  await store.advance(20_000);
  assert.equal(await late.complete(), false);
  const next = await claimed();
  assert.equal(await late.complete(), false);
  assert.equal(await late.retry(1), false);
  assert.deepEqual([next.payload, next.attempt, await next.complete()], [7, 2, true]);
});

test("a worker whose list lacks the lease cannot take a held job", async () => {
  await queue.add(7);
  await claimed();
  const fetch = (url: string, init: RequestInit) => store.fetch(url.replace("lease", "none"), init);
  const outdated = createQueue(createClient({ endpoints: store.url, fetch, namespace: "jobs" }));
  assert.equal(await outdated.claim(), undefined);
});

test("a job that arrives out of order is not skipped", async (t) => {
  await queue.add(1);
  await (await claimed()).complete();
  const earlier = Date.now() - 1_000;
  t.mock.method(Date, "now", () => earlier, { times: 1 });
  await queue.add(2);
  assert.equal((await claimed()).payload, 2);
});

test("a job that fails is retried after a delay, and set aside after its last attempt", async (t) => {
  t.mock.method(console, "error", () => undefined);
  const id = await queue.add(7);
  const work = t.mock.fn(() => Promise.reject(new Error("no")));
  await drain(queue, work);
  assert.equal(work.mock.callCount(), 1);
  for (let round = 0; round < 3; round++) {
    await store.advance(10_000);
    await drain(queue, work);
  }
  assert.equal(work.mock.callCount(), 2);
  assert.equal(await client.getJson(`queue:failed:${id}`), 7);
  assert.equal(await client.count({ prefix: "queue:job:" }), 0);
});

test("a claim whose response is lost still belongs to its worker", async () => {
  await queue.add(7);
  store.loseNextResponse();
  const job = await claimed();
  assert.deepEqual([job.attempt, await job.complete()], [1, true]);
});
