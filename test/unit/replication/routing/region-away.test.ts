/** A region that hangs or is gone, as test/e2e/region-down.alone.test.ts met it with real processes. */
import { describe, expect, test } from "bun:test";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";

const TWO_EACH = ["eu", "us", "ap", "eu", "us", "ap"];
const THREE = ["eu", "us", "ap"];
const ALL = { consistency: { level: "all" } } as const;

function ownersOf(cluster: ReplicationCluster, text: string): readonly string[] {
  const layout = cluster.node(0).replication.membership.layout();
  return layout?.owners("default", (cluster.key(text).hash.hi >>> 28) as never).all ?? [];
}

describe("a node that is no owner", () => {
  test("forwards a put to the owner in its own region, however fast another one responds", async () => {
    const cluster = new ReplicationCluster(TWO_EACH);
    const outsider = cluster.node(5);
    // The fake's round-trip times grow with the node's number: the owners in eu and us are nearer by time.
    let text = "k0";
    for (let i = 0; ownersOf(cluster, text).includes(outsider.id); i++) text = `k${i}`;
    expect((await cluster.put(5, text, "v")).status).toBe("ok");
    const forwards = outsider.sent.filter(({ kind }) => kind === "forward");
    expect(forwards.map(({ to }) => to)).toEqual([cluster.node(2).id]);
  });
});

describe("consistency=all with one owner down", () => {
  test("counts the owner that is about to respond, when another is known to be down", async () => {
    const cluster = new ReplicationCluster(THREE);
    const dead = cluster.node(2).id;
    cluster.down.add(dead);
    cluster.drop = (_from, to) => (to === dead ? "silence" : "deliver");
    const put = await cluster.put(0, "k", "v", ALL);
    expect(put).toMatchObject({
      status: "quorum-not-reached",
      indeterminate: true,
      acks: { primary: 2, fallback: 0, of: 3 },
    });
  });

  test("counts the owner that is about to respond, when another refuses the connection first", async () => {
    const cluster = new ReplicationCluster(THREE);
    const dead = cluster.node(1).id;
    cluster.drop = (_from, to) => (to === dead ? "refuse" : "deliver");
    const acks = { primary: 2, fallback: 0, of: 3 };
    expect(await cluster.put(0, "k", "v", ALL)).toMatchObject({
      status: "quorum-not-reached",
      acks,
    });
    expect(await cluster.get(0, "k", ALL)).toMatchObject({ status: "quorum-not-reached", acks });
  });

  test("waits for an owner that hangs no longer than patience, once the outcome is certain", async () => {
    const cluster = new ReplicationCluster(THREE);
    const [, refusing, hanging] = cluster.nodes.map((node) => node.id);
    cluster.drop = (_from, to) => {
      if (to === refusing) return "refuse";
      return to === hanging ? "silence" : "deliver";
    };
    const acks = { primary: 1, fallback: 0, of: 3 };
    for (const ask of [() => cluster.put(0, "k", "v", ALL), () => cluster.get(0, "k", ALL)]) {
      const beforeMs = cluster.clock.monotonicMs();
      expect(await ask()).toMatchObject({ status: "quorum-not-reached", acks });
      expect(cluster.clock.monotonicMs() - beforeMs).toBeLessThan(500);
    }
  });
});

describe("a list", () => {
  test("asks other owners when a region hangs that is not known to be down", async () => {
    const cluster = new ReplicationCluster(TWO_EACH);
    const names = Array.from({ length: 30 }, (_, index) => `k${String(index).padStart(2, "0")}`);
    for (const name of names) await cluster.put(0, name, "v", ALL);
    const hanging = [cluster.node(1).id, cluster.node(4).id];
    cluster.drop = (_from, to) => (hanging.includes(to) ? "silence" : "deliver");
    const beforeMs = cluster.clock.monotonicMs();
    const outcome = await cluster.settle(
      cluster.node(0).coordinator.list({
        namespace: cluster.namespace,
        start: new Uint8Array(0),
        end: null,
        reverse: false,
        limit: 100,
        conflict: "majority",
        timeoutMs: 5_000,
        session: null,
      }),
    );
    if (outcome.status !== "ok") throw new Error(JSON.stringify(outcome));
    expect(outcome.keys.map((key) => key.name)).toEqual(names);
    expect(cluster.clock.monotonicMs() - beforeMs).toBeLessThan(1_000);
  });
});

test("local-quorum in a region without owners uses the nearest one whose owners are up", async () => {
  const cluster = new ReplicationCluster([...THREE, "edge", "eu"]);
  const edge = cluster.node(3);
  const others = [edge.id, cluster.node(4).id];
  let text = "k0";
  for (let i = 0; ownersOf(cluster, text).some((owner) => others.includes(owner as never)); i++) {
    text = `k${i}`;
  }
  expect((await cluster.put(0, text, "v", ALL)).status).toBe("ok");
  const nearest = cluster.node(0).id;
  cluster.down.add(nearest);
  cluster.drop = (_from, to) => (to === nearest ? "refuse" : "deliver");
  for (const sloppy of [true, false]) {
    const read = await cluster.get(3, text, { consistency: { level: "local-quorum" }, sloppy });
    expect(read).toMatchObject({ status: "ok", acks: { primary: 1 } });
  }
});

test("local-quorum in a region without owners skips one in which too few are up", async () => {
  const cluster = new ReplicationCluster(["eu", "eu", "us", "us", "edge"], 4, {
    policy: { regions: { eu: 2, us: 2 } },
  });
  expect((await cluster.put(0, "k", "v", ALL)).status).toBe("ok");
  const dead = cluster.node(0).id;
  cluster.down.add(dead);
  cluster.drop = (_from, to) => (to === dead ? "refuse" : "deliver");
  const read = await cluster.get(4, "k", { consistency: { level: "local-quorum" } });
  expect(read).toMatchObject({ status: "ok", acks: { primary: 2 } });
});

test("local-quorum in a region without owners prefers one with an owner and a fallback to one that is down", async () => {
  const cluster = new ReplicationCluster(["ap", "ap", "eu", "eu", "eu", "edge"], 4, {
    policy: { regions: { ap: 2, eu: 2 } },
  });
  const layout = cluster.node(0).replication.membership.layout();
  const [owner] = ownersOf(cluster, "k").filter((id) => layout?.regionOf(id as never) === "eu");
  const away = [cluster.node(0).id, cluster.node(1).id, owner as never];
  for (const id of away) cluster.down.add(id);
  cluster.drop = (_from, to) => (away.includes(to) ? "refuse" : "deliver");
  const local = { consistency: { level: "local-quorum" } } as const;
  expect(await cluster.put(5, "k", "v", local)).toMatchObject({ status: "ok" });
  expect(await cluster.get(5, "k", local)).toMatchObject({ status: "ok", liveSiblings: 1 });
});
