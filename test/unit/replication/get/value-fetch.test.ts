/** Large values take a second request, to a replica that has responded to the first. */
import { describe, expect, test } from "bun:test";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { held, texts } from "../../../support/hint-cluster.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";
import { recordOf } from "../../../support/store-bench.ts";

const LARGE = "x".repeat(2_000);

/** A value at two of three owners; node 0 lacks it, so it asks for heads first. */
async function behind(): Promise<ReplicationCluster> {
  const cluster = new ReplicationCluster(["eu", "us", "ap"]);
  const { id } = cluster.node(0);
  cluster.drop = (_from, to, kind) => (to === id && kind === "write" ? "refuse" : "deliver");
  await cluster.put(1, "k", LARGE, { sloppy: false });
  return cluster;
}

describe("a get that has to fetch the value", () => {
  test("tries another owner when the one that reported it is gone", async () => {
    const cluster = await behind();
    const { id } = cluster.node(1);
    let reads = 0;
    cluster.drop = (_from, to) => (to === id && ++reads > 1 ? "refuse" : "deliver");
    const found = await cluster.get(0, "k", { sloppy: false });
    expect(found).toMatchObject({ status: "ok", chosen: [{ valueBytes: LARGE.length }] });
  });

  test("tries another owner while the one that reported it is silent", async () => {
    const cluster = await behind();
    const { id } = cluster.node(1);
    let reads = 0;
    cluster.drop = (_from, to) => (to === id && ++reads > 1 ? "silence" : "deliver");
    const beganMs = cluster.clock.monotonicMs();
    const found = await cluster.get(0, "k", { sloppy: false });
    expect(cluster.clock.monotonicMs() - beganMs).toBeLessThan(1_000);
    expect(found).toMatchObject({ status: "ok", chosen: [{ valueBytes: LARGE.length }] });
  });

  test("asks again under a layout that was decided in between", async () => {
    const cluster = await behind();
    const { replication } = cluster.node(0);
    const old = replication.membership.layout();
    if (old === undefined) throw new Error("no layout");
    const newer = compileLayout({ ...old.document, version: old.version + 1 });
    const adoptRefusal = (): void => {
      replication.membership.layout = () => newer;
    };
    Object.assign(replication, { adoptRefusal });
    let reads = 0;
    cluster.drop = (_from, _to, kind) => {
      if (kind === "read" && ++reads === 2) {
        for (const at of [1, 2]) cluster.node(at).replication.membership.layout = () => newer;
      }
      return "deliver";
    };
    const found = await cluster.get(0, "k", { sloppy: false });
    expect(found).toMatchObject({ status: "ok", chosen: [{ valueBytes: LARGE.length }] });
  });

  test("does not wait for the value of a sibling that it does not show", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"]);
    const [, loser, winner] = cluster.nodes as [FakeNode, FakeNode, FakeNode];
    cluster.drop = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
    const one = { consistency: { level: "one" }, sloppy: false } as const;
    await cluster.put(1, "k", LARGE, one);
    await cluster.clock.run(cluster.clock.monotonicMs() + 10);
    await cluster.put(2, "k", `${LARGE}newer`, one);
    let reads = 0;
    cluster.drop = (_from, to) => (to === loser.id && ++reads > 1 ? "silence" : "deliver");
    const beganMs = cluster.clock.monotonicMs();
    const found = await cluster.get(0, "k", { consistency: { level: "all" } });
    expect(cluster.clock.monotonicMs() - beganMs).toBeLessThan(1_000);
    expect(found).toMatchObject({ status: "ok", liveSiblings: 2 });
    expect(held(winner, cluster.key("k").id)).toEqual(texts(found));
  });

  test("does not request it from all owners just because the transfer is slow", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "eu"]);
    const value = "x".repeat(2 ** 20);
    await cluster.put(0, "k", "small");
    // Only a value that its row holds inline is sent in the response. Others are named.
    for (const { replication, store } of cluster.nodes.filter(({ store }) => store.rows.size > 0)) {
      store.rows.clear();
      replication.replica.merge(cluster.key("k"), recordOf(replication.env.hasher, 1, value));
      store.commit();
    }
    const gateway = cluster.nodes.find(({ store }) => store.rows.size === 0) as FakeNode;
    let sent = 0;
    for (const { handlers } of cluster.nodes) {
      const read = handlers.read as NonNullable<typeof handlers.read>;
      const slowRead: typeof read = async (fields, context) => {
        const response = await read(fields, context);
        if (Number(fields[3]) < value.length) return response;
        sent++;
        return new Promise((resolve) => cluster.clock.after(700, () => resolve(response)));
      };
      Object.assign(handlers, { read: slowRead });
    }
    const found = await cluster.get(cluster.nodes.indexOf(gateway), "k");
    expect(found).toMatchObject({ status: "ok", chosen: [{ valueBytes: value.length }] });
    expect(sent).toBe(2);
  });
});
