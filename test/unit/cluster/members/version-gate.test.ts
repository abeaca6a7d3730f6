import { describe, expect, test } from "bun:test";
import { JOIN } from "../../../../src/cluster/layout/joining.ts";
import { GOSSIP } from "../../../../src/cluster/members/gossip.ts";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { VERSION } from "../../../../src/config/node-config.ts";
import {
  CLUSTER_VERSION,
  clusterVersionOf,
  firstReleaseOf,
  PREVIOUS_CLUSTER_VERSION,
} from "../../../../src/core/layout/cluster-version.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { MESSAGES } from "../../../support/peer-messages.ts";

const OLD = firstReleaseOf(PREVIOUS_CLUSTER_VERSION - 1);
const PREVIOUS = firstReleaseOf(PREVIOUS_CLUSTER_VERSION);
const REQUEST = { timeoutMs: 1_000, queue: "direct" } as const;

async function threeNodes() {
  const world = await formedWorld(3, 1, { holdsClusterVersion: true });
  const [a, b, c] = world.nodes as [TestNode, TestNode, TestNode];
  await world.runFor(2_000);
  return { world, a, b, c };
}

function restartAs(world: ClusterWorld, node: TestNode, release: string): void {
  world.releases.set(node.index, release);
  world.restart(node);
}

/** Starts the current release on a database that it has never served with. */
function upgrade(world: ClusterWorld, node: TestNode): void {
  world.kill(node);
  node.meta.delete("layout/served-version");
  restartAs(world, node, VERSION);
}

function seenBy(observer: TestNode, { id }: TestNode) {
  return observer.cluster.members().find((status) => status.id === id);
}

test("the cluster version is that of the package's release", () => {
  expect(clusterVersionOf(VERSION)).toBe(CLUSTER_VERSION);
  const releases = ["0.8.3", "0.10.0-rc.1", "1.0.0", "main", undefined];
  expect(releases.map(clusterVersionOf)).toEqual([8, 10, 1_000, 0, 0]);
  expect([9, 1_003].map(firstReleaseOf)).toEqual(["0.9.0", "1.3.0"]);
});

describe("a node that is too old", () => {
  test("is down and named at every member, stops none, and serves once it is upgraded", async () => {
    const { world, a, b, c } = await threeNodes();
    restartAs(world, c, OLD);
    await world.runFor(5_000);
    world.restart(b);
    await world.runFor(30_000);
    for (const node of [a, b]) {
      expect(seenBy(node, c)).toMatchObject({ state: "down", version: OLD, inLayout: true });
      expect(seenBy(node, c)?.refused).toContain(`runs ${OLD}`);
      expect(node.cluster.liveness(c.id)).toBe("down");
      expect([node.cluster.trouble(), node.clusterTooOld]).toEqual([null, null]);
    }
    expect(world.logged("peer-too-old").filter(({ node }) => node === a.index)).toHaveLength(1);
    expect(c.cluster.trouble()).toContain("This node is too old");

    upgrade(world, c);
    await world.runFor(3_000);
    expect([seenBy(a, c)?.state, seenBy(a, c)?.refused]).toEqual(["up", undefined]);
    expect([c.cluster.trouble(), c.clusterTooOld]).toEqual([null, null]);
  });

  test("exchanges only gossip, joins and probes", async () => {
    const { world, a, c } = await threeNodes();
    restartAs(world, c, OLD);
    await world.runFor(5_000);
    const send = (from: TestNode, to: TestNode) =>
      world.settle(
        from.channel.send(to.id, MESSAGES.platform, [], REQUEST).catch((error) => error),
      );
    expect(await send(c, a)).toMatchObject({ outcome: "refused", code: "cluster_holds_data" });
    expect(await send(a, c)).toMatchObject({ outcome: "unreachable", code: "peer_too_old" });
  });

  test("is refused neither its first requests after the upgrade, nor later ones", async () => {
    const { world, c } = await threeNodes();
    restartAs(world, c, OLD);
    await world.runFor(5_000);
    world.interfere = (_from, _to, kind) =>
      kind === "gossip" || kind === "join" ? null : undefined;
    restartAs(world, c, VERSION);
    expect(await world.settle(c.cluster.syncAll())).toEqual([]);
  });

  test("stays down although a member that has not judged it relays its heartbeats", async () => {
    const { world, a, b, c } = await threeNodes();
    restartAs(world, c, OLD);
    await world.runFor(5_000);
    // The previous release does not refuse it.
    const gossip = b.handlers.gossip;
    let counter = 1_000_000;
    let relayed: ReturnType<typeof JOIN.request.decode> | undefined;
    world.onMessage = (from, _to, kind, fields) => {
      if (from === c.index && kind === "join") relayed = JOIN.request.decode(fields);
    };
    await world.until(() => relayed !== undefined, 20_000, "it asks again");
    b.handlers = {
      ...b.handlers,
      gossip: async (fields, context) => {
        const request = GOSSIP.request.decode(fields);
        const own = GOSSIP.response.decode((await gossip?.(fields, context)) ?? [], request);
        const entries = [...own.entries, ...(relayed ? [{ ...relayed, counter: counter++ }] : [])];
        return GOSSIP.response.encode({ ...own, entries });
      },
    };
    world.kill(c);
    await world.until(() => counter > 1_000_003, 10_000, "heartbeats are relayed");
    expect([a.cluster.liveness(c.id), seenBy(a, c)?.refused !== undefined]).toEqual(["down", true]);
  });

  test("cannot join, and is shown only while it asks", async () => {
    const { world, a } = await threeNodes();
    const before = a.cluster.layout()?.version;
    world.releases.set(3, OLD);
    const old = world.add();
    await world.runFor(20_000);
    expect(world.logged("join-refused")[0]?.fields["reason"]).toContain(`runs ${OLD}`);
    expect(seenBy(a, old)).toMatchObject({ state: "down", inLayout: false, version: OLD });
    expect([a.cluster.layout()?.version, a.cluster.addressOf(old.id)]).toEqual([before, undefined]);
    world.kill(old);
    await world.runFor(50_000);
    expect(seenBy(a, old)).toBeUndefined();

    restartAs(world, old, VERSION);
    await world.until(() => seenBy(a, old)?.inLayout === true, 20_000, "it joins");
  });
});

test("a waiting node that only the address book tells of is not called too old", async () => {
  const world = await formedWorld(1);
  const [member] = world.nodes as [TestNode];
  const waiting = world.add({ autoJoin: false });
  await world.runFor(10_000);
  world.kill(waiting);
  world.restart(member);
  expect(seenBy(member, waiting)?.notAdmitted).toBe("Its release is not known until it asks again");
});

describe("the first start of a release", () => {
  test("beside a member that is too old is never ready, and ends with advice", async () => {
    const { world, a, b, c } = await threeNodes();
    for (const node of [b, c]) restartAs(world, node, OLD);
    for (let attempt = 0; attempt < 2; attempt++) {
      if (attempt === 0) upgrade(world, a);
      else world.restart(a);
      const hasEnded = (): boolean => {
        expect(a.cluster.trouble()).not.toBeNull();
        return a.clusterTooOld !== null;
      };
      await world.until(hasEnded, 5_000, "it gives up");
      expect(a.clusterTooOld).toContain(
        `which runs ${OLD}. Upgrade every node to ${PREVIOUS} first`,
      );
      await world.runFor(15_000);
      expect(a.cluster.trouble()).toBe(a.clusterTooOld);
      expect(a.cluster.supervised.whyNotAddMembers()).toBe(a.clusterTooOld);
    }
  });

  test("waits for an old member that is slow to respond", async () => {
    const { world, a, b, c } = await threeNodes();
    for (const node of [b, c]) restartAs(world, node, OLD);
    world.interfere = () => null;
    upgrade(world, a);
    await world.runFor(5_000);
    world.interfere = () => undefined;
    await world.until(() => a.clusterTooOld !== null, 5_000, "it gives up");
  });

  test.each([
    ["refuse connections", undefined, 1_000],
    ["never respond", null, 15_000],
  ])("serves if the old members %s, and goes on when they return", async (_, fate, limitMs) => {
    const { world, a, b, c } = await threeNodes();
    for (const node of [b, c]) world.kill(node);
    world.interfere = () => fate;
    upgrade(world, a);
    await world.until(() => a.cluster.trouble() === null, limitMs, "it serves");
    world.interfere = () => undefined;
    restartAs(world, b, OLD);
    await world.runFor(10_000);
    expect(seenBy(a, b)?.refused).toContain(OLD);
    expect(a.clusterTooOld).toBeNull();
  });

  test("is not stopped by an old node that only asks to join", async () => {
    const { world, a, b } = await threeNodes();
    world.interfere = (from, to) => (from === b.index || to === b.index ? null : undefined);
    upgrade(world, a);
    world.releases.set(3, OLD);
    const old = world.add();
    await world.until(() => seenBy(a, old)?.refused !== undefined, 5_000, "it is refused");
    await world.until(() => a.cluster.trouble() === null, 15_000, "it serves");
  });

  test("calls founders that have lost their disks, while it waits for a silent member", async () => {
    const world = new ClusterWorld();
    const founders = [0, 1, 2].map((index) => `http://node-${index}:7071`);
    const config = { join: [], founders, bootstrapExpect: 5, holdsClusterVersion: true };
    const nodes = Array.from({ length: 5 }, () => world.add(config));
    const [survivor, silent] = nodes.slice(3) as [TestNode, TestNode];
    await world.until(() => nodes.every((n) => !n.cluster.refusesWrites()), 60_000, "formed");
    await world.runFor(2_000);
    for (const node of nodes) world.kill(node);
    world.interfere = (_from, to) => (to === silent.index ? null : undefined);
    upgrade(world, survivor);
    const successors = founders.map((peerUrl) => world.add({ ...config, peerUrl }));
    await world.runFor(30_000);
    expect(world.logged("cluster-created")).toHaveLength(1);
    for (const { clusterId } of successors) expect(clusterId).toBe(survivor.clusterId);
  });

  test("in an empty directory tells an old cluster nothing of itself", async () => {
    const { world, a, b, c } = await threeNodes();
    for (const node of [a, b, c]) restartAs(world, node, OLD);
    const fresh = world.add();
    await world.until(() => fresh.clusterTooOld !== null, 5_000, "it gives up");
    expect([fresh.clusterId, a.cluster.addressOf(fresh.id)]).toEqual([undefined, undefined]);
  });

  test("in an empty directory joins if another address welcomes it", async () => {
    const { world, a, c } = await threeNodes();
    restartAs(world, c, OLD);
    world.interfere = (from, to) => (from === 3 && to === a.index ? 50 : undefined);
    const fresh = world.add({ role: "gateway", join: [c.config.peerUrl, a.config.peerUrl] });
    await world.until(() => seenBy(a, fresh)?.inLayout === true, 20_000, "it joins");
    expect(fresh.clusterTooOld).toBeNull();
  });
});

describe("a much later release", () => {
  /** It judges for itself, and refuses what this release sends. */
  function becomeLater(world: ClusterWorld, node: TestNode): void {
    restartAs(world, node, firstReleaseOf(CLUSTER_VERSION + 2));
    const refuse = (): never => {
      throw new PeerError("refused", "cluster_holds_data", "This node is too old");
    };
    node.handlers = { ...node.handlers, gossip: refuse, join: refuse };
  }

  test("is shown with its refusal, and makes this node unready only if most members run it", async () => {
    const { world, a, b, c } = await threeNodes();
    becomeLater(world, c);
    await world.runFor(5_000);
    expect(seenBy(a, c)?.refused).toContain("This node is too old");
    expect(a.cluster.trouble()).toBeNull();
    becomeLater(world, b);
    await world.runFor(5_000);
    expect([a.cluster.trouble(), a.clusterTooOld]).toEqual(["This node is too old", null]);

    for (const node of [b, c]) restartAs(world, node, VERSION);
    await world.runFor(3_000);
    expect([a.cluster.trouble(), seenBy(a, c)?.refused]).toEqual([null, undefined]);
  });
});
