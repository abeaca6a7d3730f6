import { expect, test } from "bun:test";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const BATCH_KEYS = 300;

test("whole nodes in three regions take the round trips that the rules say", async () => {
  const c = await DistantCluster.start(["eu", "us", "ap", "eu"], ROUND_TRIP_MS);
  const send = async (method: string, path: string, body?: object) => {
    const startMs = c.clock.monotonicMs();
    const headers = { "content-type": "application/json" };
    const init = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) };
    const response = await c.live.fetch(`/v1/${path}`, init);
    const trips = Math.round((c.clock.monotonicMs() - startMs) / ROUND_TRIP_MS);
    return { text: await response.text(), trips };
  };
  await c.settle(send("PUT", "namespaces/locks", { kind: "atomic" }));
  await c.pass(3_000);
  // The first node owns some of these keys, and passes the others to its neighbour.
  for (const key of "abcdef") {
    const add = () => c.settle(send("POST", `kv/locks/${key}?add=1`));
    expect([await add(), await add(), await c.settle(send("GET", `kv/locks/${key}`))]).toEqual([
      { text: "1", trips: 1 },
      { text: "2", trips: 1 },
      { text: "2", trips: 1 },
    ]);
  }
  expect(await c.total("gyre_atomic_passes_total")).toBeGreaterThan(0);
  const ops = Array.from({ length: BATCH_KEYS }, (_, i) => ({ op: "add", key: `k${i}`, by: 1 }));
  const { text, trips } = await c.settle(send("POST", "batch/locks", { ops }));
  expect(text.match(/"number":1\b/g)).toHaveLength(BATCH_KEYS);
  expect(trips).toBeLessThanOrEqual(2);
  expect(await c.total("gyre_atomic_rounds_lost_total")).toBe(0);
});
