import { describe, expect, test } from "bun:test";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { done, HintCluster } from "../../../support/hint-cluster.ts";
import { type FakeNode, ReplicationCluster } from "../../../support/replication-cluster.ts";

describe("explain", () => {
  test("shows what each owner holds, which are unreachable, and their fallbacks", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap", "eu"]);
    const silent = cluster.node(2).id;
    await cluster.put(0, "k", "v", { consistency: { level: "all" } });
    cluster.drop = (_from, to) => (to === silent ? "refuse" : "deliver");
    cluster.node(1).store.unreadable.add(cluster.key("k").id);
    const explained = await cluster.settle(
      cluster.node(3).coordinator.explain(cluster.key("k"), 1_000),
    );
    const layout = cluster.node(0).replication.membership.layout();
    const owners = layout?.owners("default", explained.partition as never).all ?? [];
    expect(explained.owners.map((owner) => owner.id)).toEqual([...owners]);
    expect(explained.fallbacks).toHaveLength(1);
    for (const owner of explained.owners) {
      if (owner.id === silent) expect(owner.error).toMatch(/^unreachable: /);
      else if (owner.id === cluster.node(1).id) expect(owner.error).toMatch(/^unknown: /);
      else {
        expect(owner.siblings).toMatchObject([{ bytes: 1, deleted: false }]);
        expect(owner.context).toBe(owner.siblings?.[0]?.dot);
      }
    }
  });
});

describe("explain of a key with hints", () => {
  test("shows which fallback keeps a write for which owner", async () => {
    const world = new HintCluster();
    const { owners, others } = world.positions("k");
    const [a, b, c] = owners as [FakeNode, FakeNode, FakeNode];
    const [f, g, h] = others as [FakeNode, FakeNode, FakeNode];
    world.leave(b, c);
    done(await world.putAt(a, "k", "v", { consistency: { count: 3 } }));
    for (const at of [a, f, h]) {
      const explained = await world.settle(at.coordinator.explain(world.key("k"), 1_000));
      expect(explained.fallbacks).toEqual(others.map(({ id }) => id));
      const pairs = explained.hints.map((hint) => `${hint.at} for ${hint.for}`);
      expect(pairs.sort()).toEqual([`${f.id} for ${b.id}`, `${g.id} for ${c.id}`].sort());
    }
  });
});

test("explain shows the hints of each region in which owners are pinned, however many members the first one has", async () => {
  const eu = Array.from({ length: 12 }, () => "eu");
  const world = new HintCluster([...eu, "us", "us"], { policy: { regions: { eu: 1, us: 1 } } });
  const [atEu, atUs] = world.positions("k").owners as [FakeNode, FakeNode];
  world.leave(atUs);
  done(await world.putAt(atEu, "k", "v"));
  const explained = await world.settle(atEu.coordinator.explain(world.key("k"), 1_000));
  expect(explained.hints).toMatchObject([{ for: atUs.id }]);
});

describe("local-quorum", () => {
  test("asks the majority of the coordinator's region, or of the nearest that has owners", async () => {
    const cluster = new ReplicationCluster(["eu", "us", "ap"]);
    await cluster.put(0, "k", "v", { consistency: { level: "all" } });
    const others = new Set([cluster.node(1).id, cluster.node(2).id]);
    cluster.drop = (_from, to) => (others.has(to) ? "refuse" : "deliver");
    const local = { consistency: { level: "local-quorum" } } as const;
    expect(await cluster.get(0, "k", local)).toMatchObject({ status: "ok", acks: { primary: 1 } });
    // Round trips rise with the node's number in this fake: us is nearer than ap.
    const outside = new ReplicationCluster(["ap", "us", "eu"], 2);
    let text = "k0";
    const owned = (key: string) =>
      outside
        .node(2)
        .replication.membership.layout()
        ?.owners("default", (outside.key(key).hash.hi >>> 28) as never)
        .all.includes(outside.node(2).id);
    for (let i = 0; owned(text) !== false; i++) text = `k${i}`;
    await outside.put(2, text, "v", { consistency: { level: "all" } });
    const far = outside.node(1).id;
    outside.drop = (_from, to) => (to === far ? "refuse" : "deliver");
    expect(await outside.get(2, text, local)).toMatchObject({ status: "ok", acks: { primary: 1 } });
  });
});

test("explain shows an atomic key's value, ballot, promise and receipts at each owner", async () => {
  const cluster = new AtomicCluster(4);
  const [first, , , other] = cluster.order;
  const added = await cluster.change(first);
  await cluster.pass(10);
  const { coordinator } = cluster.node(other as number);
  const { owners, fallbacks } = await cluster.settle(coordinator.explain(cluster.key(KEY), 1_000));
  expect(fallbacks).toEqual([]);
  const revision = "revision" in added ? added.revision : 0;
  const promise = owners[0]?.atomic?.promise ?? 0;
  expect(Math.abs(promise - revision / 1000)).toBeLessThan(10);
  const atomic = { promise, ballot: promise * 1000, revision, receipts: 1 };
  const owner = { siblings: [{ bytes: 1, deleted: false, stamp: revision }], atomic };
  expect(owners).toMatchObject([owner, owner, owner]);
});
