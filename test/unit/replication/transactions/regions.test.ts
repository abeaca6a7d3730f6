import { expect, test } from "bun:test";
import { seededRandom } from "../../../support/cluster-world.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const CLIENTS = 12;
const KEYS = 10;
/** Longer than a request's timeout, and than the time for which a key counts as contended. */
const LOAD_MS = 8_000;

test("whole nodes in three regions take two or three round trips, and ten contended keys time out nobody", async () => {
  const c = await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS);
  const send = async (method: string, path: string, body?: object, at = 0) => {
    const startMs = c.clock.monotonicMs();
    const headers = { "content-type": "application/json" };
    const init = body === undefined ? { method } : { method, headers, body: JSON.stringify(body) };
    const { status } = await c.live.fetch(`/v1/${path}`, init, at);
    return { status, trips: Math.round((c.clock.monotonicMs() - startMs) / ROUND_TRIP_MS) };
  };
  const addTo = (keys: readonly string[], at = 0) =>
    send("POST", "transaction/app", { ops: keys.map((key) => ({ op: "add", key, by: 1 })) }, at);
  await c.settle(send("PUT", "namespaces/app", { kind: "atomic", transactions: true }));
  await c.pass(3_000);

  const many = Array.from({ length: 32 }, (_, i) => `many${i}`);
  const single = () => send("POST", "kv/app/single?add=1");
  const requests = [() => addTo(["a", "b"]), () => addTo(["a", "b"]), () => addTo(many)];
  const results = [];
  for (const request of [...requests, single, single, () => send("GET", "kv/app/single")]) {
    results.push(await c.settle(request()));
  }
  expect(results).toEqual([3, 3, 3, 1, 1, 1].map((trips) => ({ status: 200, trips })));

  const checked = (key: string) => {
    const ops = [
      { op: "add", key, by: 1 },
      { op: "check", key: "absent", ifNoneMatch: "*" },
    ];
    return c.settle(send("POST", "transaction/app", { ops }));
  };
  expect(await checked("c")).toEqual({ status: 200, trips: 2 });
  // This one waits for the finish of the first.
  expect(await checked("d")).toEqual({ status: 200, trips: 3 });

  const random = seededRandom(7);
  const endMs = c.clock.monotonicMs() + LOAD_MS;
  const statuses: number[] = [];
  const client = async (_: unknown, index: number): Promise<void> => {
    while (c.clock.monotonicMs() < endMs) {
      const from = random.below(KEYS);
      const to = (from + 1 + random.below(KEYS - 1)) % KEYS;
      statuses.push((await addTo([`k${from}`, `k${to}`], index % 3)).status);
    }
  };
  await c.settle(Promise.all(Array.from({ length: CLIENTS }, client)));
  expect(new Set(statuses)).toEqual(new Set([200]));
  expect(statuses.length / (LOAD_MS / 1_000)).toBeGreaterThan(8);
});
