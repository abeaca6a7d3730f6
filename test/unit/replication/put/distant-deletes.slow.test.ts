/** Deletes through each interface, on whole nodes in three regions. All times are virtual. */
import { expect, test } from "bun:test";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 200;
const CLOUDFLARE = "/client/v4/accounts/a/storage/kv/namespaces/default";

function post(body: unknown): RequestInit {
  const headers = { "content-type": "application/json" };
  return { method: "POST", headers, body: JSON.stringify(body) };
}

const WAYS: Record<string, (key: string) => [string, RequestInit]> = {
  native: (key) => [`/v1/kv/default/${key}`, { method: "DELETE" }],
  batch: (key) => ["/v1/batch/default", post({ ops: [{ op: "delete", key }] })],
  cloudflare: (key) => [`${CLOUDFLARE}/values/${key}`, { method: "DELETE" }],
  "cloudflare-bulk": (key) => [`${CLOUDFLARE}/bulk/delete`, post([key])],
};

test("each interface deletes a value that has not reached its node, in two round trips", async () => {
  const cluster = await DistantCluster.start(["eu", "us", "ap"], ROUND_TRIP_MS);
  const call = (at: number, path: string, init: RequestInit = {}) =>
    cluster.settle(cluster.live.fetch(path, init, at));
  for (const [key, way] of Object.entries(WAYS)) {
    const path = `/v1/kv/default/${key}`;
    cluster.cut.add("1>0");
    expect((await call(1, path, { method: "PUT", body: "v" })).status).toBe(204);
    expect((await call(0, `${path}?consistency=one`)).status).toBe(404);
    const beganMs = cluster.clock.monotonicMs();
    expect((await call(0, ...way(key))).ok).toBe(true);
    const trips = Math.round((cluster.clock.monotonicMs() - beganMs) / ROUND_TRIP_MS);
    const { status } = await call(0, `${path}?conflict=siblings&consistency=all`);
    expect({ key, trips, status }).toEqual({ key, trips: 2, status: 404 });
    cluster.cut.clear();
    await cluster.pass(6_000);
  }
});

test("a batch of 1,000 deletes takes two round trips, and none at the level one", async () => {
  const cluster = await DistantCluster.start(["eu", "eu", "us", "us", "ap", "ap"], ROUND_TRIP_MS);
  const ops = Array.from({ length: 1_000 }, (_, index) => ({ op: "delete", key: `key-${index}` }));
  const tripsAt = async (query: string): Promise<number> => {
    const beganMs = cluster.clock.monotonicMs();
    const response = await cluster.settle(
      cluster.live.fetch(`/v1/batch/default${query}`, post({ ops })),
    );
    const { results } = (await response.json()) as { results: { status: number }[] };
    expect(new Set(results.map(({ status }) => status))).toEqual(new Set([204]));
    return Math.round((cluster.clock.monotonicMs() - beganMs) / ROUND_TRIP_MS);
  };
  expect([await tripsAt(""), await tripsAt("?consistency=one")]).toEqual([2, 0]);
  expect(await cluster.total("gyre_blind_deletes_total")).toBe(0);
});
