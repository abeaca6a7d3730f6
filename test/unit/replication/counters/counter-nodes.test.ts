/** Counters through whole nodes, in three regions that are 80 ms apart. */
import { afterAll, expect, test } from "bun:test";
import { DistantCluster } from "../../../support/distant-cluster.ts";

const ROUND_TRIP_MS = 80;
const cluster = await DistantCluster.start(["eu", "us", "ap", "eu"], ROUND_TRIP_MS);
afterAll(() => cluster.settle(cluster.live.stop()));

function call(at: number, method: string, target: string, init: RequestInit = {}) {
  return cluster.settle(cluster.live.fetch(target, { method, ...init }, at));
}

await call(0, "PUT", "/v1/namespaces/hits", { body: '{"kind":"counters","windowSeconds":86400}' });
await cluster.pass(1_000);

test("an add at consistency=one waits for no other region, through owners and others", async () => {
  for (const at of cluster.live.nodes.keys()) {
    const startMs = cluster.clock.monotonicMs();
    const added = await call(at, "POST", "/v1/kv/hits/near?add=1&consistency=one");
    expect(added.status).toBe(200);
    expect(cluster.clock.monotonicMs() - startMs).toBeLessThan(ROUND_TRIP_MS / 2);
  }
  await cluster.pass(ROUND_TRIP_MS);
  expect(await (await call(1, "GET", "/v1/kv/hits/near?consistency=one")).text()).toBe("4");
  expect(await cluster.total("gyre_counter_adds_total")).toBe(4);
});

test("a session sees its own add and delete in another region at once", async () => {
  const target = "/v1/kv/hits/own?consistency=one";
  let session = "new";
  const inSession = async (at: number, method: string, query = "") => {
    const response = await call(at, method, target + query, {
      headers: { "gyre-session": session },
    });
    session = response.headers.get("gyre-session") ?? session;
    return response.status === 200 ? await response.text() : response.status;
  };
  expect(await inSession(1, "DELETE")).toBe(204);
  expect([await inSession(1, "POST", "&add=3"), await inSession(2, "GET")]).toEqual(["3", "3"]);
  expect([await inSession(2, "DELETE"), await inSession(1, "GET")]).toEqual([204, 404]);
});

test("explain shows the sum, the shares and the reversals of each replica", async () => {
  await call(1, "POST", "/v1/kv/hits/shown?add=5&consistency=all");
  await call(1, "DELETE", "/v1/kv/hits/shown?consistency=all");
  await call(1, "POST", "/v1/kv/hits/shown?add=2&consistency=all");
  const { owners } = (await (await call(0, "GET", "/v1/cluster/explain/hits/shown")).json()) as {
    owners: { counter: { sum: string }; siblings: { amount: string; deleted: boolean }[] }[];
  };
  for (const { counter, siblings } of owners) {
    expect(counter.sum).toBe("2");
    expect(siblings.map(({ amount, deleted }) => `${amount} ${deleted}`).sort()).toEqual([
      "-5 true",
      "7 false",
    ]);
  }
});
