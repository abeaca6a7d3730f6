import { expect, test } from "bun:test";
import type { ConsistencyLevel } from "../../../../src/core/layout/consistency.ts";
import { afterWrite, NEW_SESSION, type Session } from "../../../../src/core/records/session.ts";
import { done } from "../../../support/hint-cluster.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const REGIONS = ["eu", "eu", "us", "us", "ap", "ap"];
const NAMES = Array.from({ length: 30 }, (_, index) => `k${String(index).padStart(2, "0")}`);

async function filled(): Promise<ReplicationCluster> {
  const cluster = new ReplicationCluster(REGIONS);
  for (const name of NAMES) await cluster.put(0, name, "v", { consistency: { level: "all" } });
  return cluster;
}

/** Lists at a node in eu. Returns the names or the failure, and the other regions that got any message. */
async function list(
  cluster: ReplicationCluster,
  level: ConsistencyLevel,
  session: Session | null = null,
) {
  const { coordinator, sent } = cluster.node(0);
  const before = sent.length;
  const range = { start: new Uint8Array(0), end: null, reverse: false, limit: 100 };
  const terms = { level, conflict: "majority", timeoutMs: 5_000, session } as const;
  const page = await cluster.settle(
    coordinator.list({ namespace: cluster.namespace, ...range, ...terms }),
  );
  const asked = sent.slice(before).map(({ to }) => cluster.nodes.findIndex(({ id }) => id === to));
  return {
    names: page.status === "ok" ? page.keys.map(({ name }) => name) : page.status,
    regions: new Set(asked.map((at) => REGIONS[at]).filter((region) => region !== "eu")).size,
  };
}

function cutOff(cluster: ReplicationCluster, ...nodes: number[]): void {
  const ids = nodes.map((at) => cluster.node(at).id);
  cluster.drop = (_from, to) => (ids.includes(to) ? "refuse" : "deliver");
}

test.each([
  ["one", 0],
  ["local-quorum", 0],
  ["quorum", 1],
  ["each-quorum", 2],
  ["all", 2],
] as const)("a list at %s asks %d other regions", async (level, regions) => {
  expect(await list(await filled(), level)).toEqual({ names: NAMES, regions });
});

test.each([
  ["the other regions", [2, 3, 4, 5], ["one", "local-quorum"]],
  ["a node of its region", [1], ["one", "quorum"]],
  ["a node of another region", [4], ["one", "local-quorum", "quorum"]],
  ["all other nodes", [1, 2, 3, 4, 5], []],
] as const)("without %s, a list is whole or fails", async (_name, away, working) => {
  const cluster = await filled();
  cutOff(cluster, ...away);
  for (const level of ["one", "local-quorum", "quorum", "each-quorum", "all"] as const) {
    const works = working.some((one) => one === level);
    const { names } = await list(cluster, level);
    expect([level, names]).toEqual([level, works ? NAMES : "quorum-not-reached"]);
  }
});

test("a list at one may miss a key that a quorum has, but not in the session that wrote it", async () => {
  const cluster = new ReplicationCluster(REGIONS);
  cutOff(cluster, 0, 1);
  const { dot, stamp } = done(await cluster.put(2, "k", "v", { sloppy: false }));
  cutOff(cluster);
  const written = { dot, stamp, deleted: false, expiresAtMs: 0, context: null };
  const session = afterWrite(NEW_SESSION, cluster.key("k").hash, written, cluster.clock.wallMs());
  expect(await list(cluster, "one", NEW_SESSION)).toEqual({ names: [], regions: 0 });
  expect(await list(cluster, "one", session)).toEqual({ names: ["k"], regions: 1 });
});
