/** Usage, quotas and limits on whole nodes, in virtual time. */
import { afterEach, expect, test } from "bun:test";
import { tryLock } from "../../../../src/client/coordination/lock.ts";
import { counterOf } from "../../../../src/cluster/usage/usage-poll.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { NamespaceEntry } from "../../../../src/core/layout/layout.ts";
import type { Api } from "../../../../src/http/openapi/api.ts";
import { ClientCluster } from "../../../support/client-cluster.ts";
import { DistantCluster } from "../../../support/distant-cluster.ts";
import { layoutOf, NODE_A, NODE_B } from "../../../support/http-world.ts";

let nodes: DistantCluster;
afterEach(() => nodes?.settle(nodes.live.stop()));

function send(method: string, target: string, body?: unknown, at = 0): Promise<Response> {
  const headers = { "content-type": "application/json" };
  const init = { method, headers, ...(body !== undefined && { body: JSON.stringify(body) }) };
  return nodes.settle(nodes.live.fetch(target, init, at));
}

async function usageOf(name: string, at = 0): Promise<Api<"NamespaceUsage">> {
  return (await (await send("GET", `/v1/namespaces/${name}/usage`, undefined, at)).json()) as never;
}

/** Each key has 4 bytes, and each value 6. */
async function fill(count: number, name = "default"): Promise<void> {
  const ops = Array.from({ length: count }, (_, at) => ({
    op: "put",
    key: `k${100 + at}`,
    value: btoa("abcdef"),
  }));
  expect((await send("POST", `/v1/batch/${name}?consistency=all`, { ops })).status).toBe(200);
}

test("a shard is counted by its first owner that is not excluded", () => {
  const layout = compileLayout(layoutOf([]));
  const entry = { policy: "default" } as NamespaceEntry;
  const counters = [[], [NODE_A], [NODE_A, NODE_B]].map((excluded) =>
    counterOf(layout, entry, 3, excluded),
  );
  expect(counters).toEqual([NODE_A, NODE_B, undefined]);
});

test("each key counts once, also while a member is silent, which is named", async () => {
  nodes = await DistantCluster.start(["eu", "eu", "us", "us", "ap"], 10);
  await send("PUT", "/v1/namespaces/single", { policy: { n: 1 } });
  await fill(200);
  await fill(200, "single");
  const exact = { keys: 200, bytes: 2_000, complete: true };
  expect(await usageOf("default", 3)).toMatchObject({ ...exact, missing: [] });
  expect((await usageOf("default")).requestsPerSecond.writes).toBeGreaterThan(10);
  expect(await nodes.total(String.raw`gyre_namespace_keys\{namespace="default"\}`)).toBe(200);
  nodes.silent.add(4);
  const missing = [{ id: nodes.live.nodes[4]?.nodeId, reason: "unreachable" }];
  // First the silence is a surprise, and later the member is known to be down.
  for (const waitMs of [0, 30_000]) {
    await nodes.pass(waitMs);
    expect(await usageOf("default")).toMatchObject({ ...exact, missing });
    const single = await usageOf("single");
    expect([single.complete, single.keys < 200]).toEqual([false, true]);
  }
});

test("a quota takes effect on every node within 10 s, and lifts as fast after deletes and after expiry", async () => {
  nodes = await DistantCluster.start(["eu", "us", "ap"], 100);
  const statuses = async (): Promise<number[]> => {
    const all = [];
    for (const at of [0, 1, 2]) {
      all.push((await send("PUT", "/v1/kv/default/probe", "", at)).status);
      await send("DELETE", "/v1/kv/default/probe", undefined, at);
    }
    return all;
  };
  await send("PUT", "/v1/namespaces/default", { bytesMax: 95 });
  await fill(10);
  await nodes.pass(5_000);
  expect(await statuses()).toEqual([409, 409, 409]);
  for (const key of ["k100", "k101"])
    expect((await send("DELETE", `/v1/kv/default/${key}`)).status).toBe(204);
  await nodes.pass(5_000);
  expect(await statuses()).toEqual([204, 204, 204]);
  await send("PUT", "/v1/kv/default/brief?ttl=20", "x".repeat(50));
  await nodes.pass(5_000);
  expect(await statuses()).toEqual([409, 409, 409]);
  await nodes.pass(20_000);
  expect(await statuses()).toEqual([204, 204, 204]);
  expect(await usageOf("default")).toMatchObject({ keys: 8, expiredBytes: 57 });
  expect(await nodes.total(String.raw`gyre_namespace_expired_bytes\{namespace="default"\}`)).toBe(
    57,
  );
});

test("above its quota, an atomic namespace renews and releases locks, and takes, but adds nothing", async () => {
  const cluster = await ClientCluster.start();
  ({ nodes } = cluster);
  const client = cluster.client();
  await cluster.run(() => client.put("big", "x".repeat(100)));
  await cluster.run(() => client.put("brief", "x", { ttl: 4 }));
  const lock = await cluster.run(() =>
    tryLock(client, "lock", { leaseMs: 3_000, clock: cluster.lockClock }),
  );
  await send("PUT", "/v1/namespaces/atomic", { bytesMax: 10 });
  await nodes.pass(10_000);
  expect(await usageOf("atomic")).toMatchObject({ keys: 2 });
  const refusal = await cluster.run(() => client.add("n", 1).catch((error: unknown) => error));
  expect(refusal).toMatchObject({ code: "quota_exceeded", indeterminate: false });
  expect(await cluster.run(async () => await lock?.release())).toBe(true);
  await cluster.run(() => client.take("big"));
  await nodes.pass(1_000);
  expect(await usageOf("atomic")).toMatchObject({ keys: 0, bytes: 0 });
});

test("a client waits at its node as it is told, and so gets no more than the limit of one node", async () => {
  const cluster = await ClientCluster.start();
  ({ nodes } = cluster);
  await send("PUT", "/v1/namespaces/default", { requestsPerSecondPerNode: 10 });
  const client = cluster.client(0, { namespace: "default", timeoutMs: 30_000 });
  const startMs = nodes.clock.monotonicMs();
  await cluster.run(() =>
    Promise.all(Array.from({ length: 80 }, (_, at) => client.put(`k${at}`, "v"))),
  );
  expect(nodes.clock.monotonicMs() - startMs).toBeGreaterThan(6_900);
  const second = await (await send("GET", "/metrics", undefined, 1)).text();
  expect(second).toContain('gyre_namespace_operations_total{namespace="default",kind="write"} 0');
  expect(second).toContain(
    'gyre_namespace_refused_total{namespace="default",reason="rate_limited"} 0',
  );
});

test("a node that has missed `protected` does not delete the namespace", async () => {
  nodes = await DistantCluster.start(["eu", "us", "ap"], 10, { gossipIntervalMs: 20_000 });
  await send("PUT", "/v1/namespaces/shop", {});
  nodes.live.away.add(2);
  await send("PUT", "/v1/namespaces/shop", { protected: true });
  nodes.live.away.clear();
  expect(await (await send("GET", "/v1/namespaces/shop", undefined, 2)).json()).toMatchObject({
    protected: false,
  });
  const refused = await send("DELETE", "/v1/namespaces/shop", undefined, 2);
  expect(await refused.json()).toMatchObject({ status: 409, code: "namespace_protected" });
});
