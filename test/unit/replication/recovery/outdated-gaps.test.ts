/** The rebuild of outdated databases whose shards have several owners, and the backups of such a database. */
import { expect, test } from "bun:test";
import { encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../../../../src/cluster/layout/layout-store.ts";
import { holdingsMeta, holdingsOf } from "../../../../src/offline/holdings.ts";
import { outdatedGapsWorker } from "../../../../src/replication/recovery/outdated-gaps.ts";
import { recoveryWorker } from "../../../../src/replication/recovery/recovery.ts";
import { giveWayTo } from "../../../../src/replication/recovery/set-apart.ts";
import { OUTDATED_META, OutdatedMark } from "../../../../src/replication/replica/outdated-mark.ts";
import { CHECKING_META, RestoreGaps } from "../../../../src/replication/replica/restore-gaps.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const OTHER = { incarnation: 2, nonce: 1, counter: 0, peerUrl: "http://later:7071" };

/** Three owners rebuild in turns. Reads must never count an outdated one that has no intact co-owner. */
async function rebuilt(rebuilding: number[], outdated = rebuilding): Promise<ReplicationCluster> {
  const cluster = new ReplicationCluster(["eu", "us", "ap"], 3, { rebuilding });
  for (const at of outdated) cluster.node(at).replication.rebuild.outdated.set(OTHER);
  for (let turn = 0; turn < 4; turn++) {
    for (const { replication } of cluster.nodes) {
      await cluster.settle(recoveryWorker(replication).step());
      await outdatedGapsWorker(replication).step();
    }
  }
  expect(cluster.nodes.some(({ replication }) => replication.rebuild.any)).toBe(false);
  return cluster;
}

test("a shard whose owners are all outdated is a gap at each of them", async () => {
  const cluster = await rebuilt([0, 1, 2]);
  const one = { consistency: { level: "one" } } as const;
  for (const at of [0, 1, 2]) {
    expect((await cluster.get(at, "k", one)).status).toBe("quorum-not-reached");
  }
  // An owner whose gaps were accepted gets no ack from the others.
  cluster.node(0).replication.rebuild.outdated.clear();
  const put = await cluster.put(0, "k", "v", { sloppy: false });
  expect(put).toMatchObject({ status: "quorum-not-reached", acks: { primary: 1 } });
});

test("outdated owners that rebuild from an intact one have no gaps", async () => {
  const cluster = await rebuilt([0, 1]);
  expect((await cluster.get(0, "k", { consistency: { level: "all" } })).status).toBe("ok");
  expect(cluster.node(0).store.meta.get(OUTDATED_META)).toBeUndefined();
});

test("owners that have all lost their disks have no later state to wait for", async () => {
  const cluster = await rebuilt([0, 1, 2], []);
  expect((await cluster.get(0, "k")).status).toBe("ok");
});

test("an outdated database that owns nothing keeps its mark until a peer confirms its layout", async () => {
  const cluster = new ReplicationCluster(["eu", "eu"], 1, { rebuilding: [0] });
  new RebalancingRing(cluster).give([1]);
  const { replication } = cluster.node(0);
  replication.rebuild.outdated.set(OTHER);
  cluster.drop = () => "refuse";
  await cluster.settle(recoveryWorker(replication).step());
  await outdatedGapsWorker(replication).step();
  expect(replication.rebuild.outdated.isSet).toBe(true);
  cluster.drop = () => "deliver";
  await cluster.settle(recoveryWorker(replication).step());
  expect(replication.rebuild.outdated.isSet).toBe(false);
});

test("a member of the same machine, which may be as outdated, does not confirm the layout", async () => {
  const options = { rebuilding: [0], machines: ["a", "a", "b"] };
  const cluster = new ReplicationCluster(["eu", "eu", "eu"], 1, options);
  new RebalancingRing(cluster).give([2]);
  const { replication } = cluster.node(0);
  replication.rebuild.outdated.set(OTHER);
  cluster.drop = (_from, to) => (to === cluster.node(2).id ? "refuse" : "deliver");
  await cluster.settle(recoveryWorker(replication).step());
  expect(replication.rebuild.outdated.isSet).toBe(true);
  cluster.drop = () => "deliver";
  await cluster.settle(recoveryWorker(replication).step());
  expect(replication.rebuild.outdated.isSet).toBe(false);
});

test("the older of two directories stays the older when it meets the other again", () => {
  const { store, id } = new ReplicationCluster(["eu"], 1).node(0);
  new OutdatedMark(store.meta, id).set(OTHER);
  const mark = new OutdatedMark(store.meta, id);
  mark.set({ ...OTHER, isOutdated: true });
  expect(mark.report(undefined)).toMatchObject({ wasOtherOutdated: false });
});

test("a backup does not hold the gaps, and only a restore into the running cluster keeps the mark", async () => {
  const cluster = await rebuilt([0, 1, 2]);
  const { store, id } = cluster.node(0);
  store.meta.set(DOCUMENT, encodeLayout(new RebalancingRing(cluster).document));
  expect(holdingsOf(store.meta, id)?.held.count).toBe(0);
  expect(holdingsMeta(store.meta, id, "running").has(OUTDATED_META)).toBe(false);
  expect(holdingsMeta(store.meta, id, "restored").get(OUTDATED_META)).toBeNull();
});

test.each([false, true])(
  "a later process sets the mark unless the whole cluster is being restored: %p",
  (isRestored) => {
    const { replication, store, id } = new ReplicationCluster(["eu"], 1).node(0);
    if (isRestored) store.meta.set(CHECKING_META, new Uint8Array([1]));
    giveWayTo({ ...replication, gaps: new RestoreGaps(store.meta, id) }, OTHER);
    expect(replication.rebuild.outdated.isSet).toBe(!isRestored);
  },
);
