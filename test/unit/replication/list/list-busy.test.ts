/** Lists of rows that hold the decisions of transactions, and so need a read each. */
import { expect, test } from "bun:test";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const NAMES = Array.from({ length: 40 }, (_, i) => `record${String(i).padStart(2, "0")}`);

// Regression: the rows were read one after another, which took a round trip each.
test("a list confirms busy rows in parallel, and keeps its order, limit and cursor", async () => {
  const c = await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS);
  const send = (method: string, path: string, body: object) => {
    const headers = { "content-type": "application/json" };
    return c.live.fetch(`/v1/${path}`, { method, headers, body: JSON.stringify(body) }, 0);
  };
  // Every third record is deleted, and every fifth is at rest and needs no read.
  const isLive = (_: unknown, i: number): boolean => i % 3 !== 0;
  const write = (key: string, i: number) => {
    const record = isLive(key, i) ? { op: "put", key, value: "" } : { op: "delete", key };
    return send("POST", "transaction/app", { ops: [record, { op: "delete", key: `z${key}` }] });
  };
  await c.settle(send("PUT", "namespaces/app", { kind: "atomic", transactions: true }));
  await c.pass(3_000);
  await c.settle(Promise.all(NAMES.map(write)));
  let isOver = false;
  const writers = NAMES.map(async (name, i) => {
    while (!isOver && i % 5 !== 0) await write(name, i);
  });
  await c.pass(1_000);

  const list = async (query: string) => {
    const startMs = c.clock.monotonicMs();
    const response = await c.settle(c.live.fetch(`/v1/keys/app?prefix=record&${query}`, {}, 1));
    const page = (await response.json()) as { keys: { name: string }[]; cursor?: string };
    const trips = (c.clock.monotonicMs() - startMs) / ROUND_TRIP_MS;
    return { names: page.keys.map(({ name }) => name), cursor: page.cursor, trips };
  };
  const live = NAMES.filter(isLive);
  const reads = await c.total("gyre_atomic_read_rounds_total");
  const whole = await list("limit=100");
  expect(whole.names).toEqual(live);
  expect(await c.total("gyre_atomic_read_rounds_total")).toBeGreaterThan(reads + 10);
  expect(whole.trips).toBeLessThanOrEqual(6);
  const first = await list("limit=10");
  const second = await list(`limit=10&cursor=${first.cursor}`);
  expect([first.names, second.names]).toEqual([live.slice(0, 10), live.slice(10, 20)]);
  expect((await list("limit=10&reverse=true")).names).toEqual(live.toReversed().slice(0, 10));
  isOver = true;
  await c.settle(Promise.all(writers));
  await c.settle(c.live.stop());
});
