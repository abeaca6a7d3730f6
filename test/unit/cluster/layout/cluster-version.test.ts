import { describe, expect, test } from "bun:test";
import { decode, encode } from "@msgpack/msgpack";
import { decodeLayout, encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import {
  clusterVersionWait,
  hasClusterVersion,
  whyMembersTooOld,
} from "../../../../src/cluster/members/new-features.ts";
import { NO_ORDER, type RebalanceOrder } from "../../../../src/cluster/rebalance/control.ts";
import { VERSION } from "../../../../src/config/node-config.ts";
import {
  CLUSTER_VERSION,
  firstReleaseOf,
  PREVIOUS_CLUSTER_VERSION,
} from "../../../../src/core/layout/cluster-version.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { CLUSTER_VERSION_META } from "../../../../src/env/meta-store.ts";
import { ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf } from "../../../support/ring-world.ts";

const PREVIOUS = firstReleaseOf(PREVIOUS_CLUSTER_VERSION);

const hasRisen = ({ cluster }: TestNode): boolean => hasClusterVersion(cluster, CLUSTER_VERSION);
const isLockedIn = ({ meta }: TestNode): boolean => meta.get(CLUSTER_VERSION_META) !== undefined;

const order = (world: ClusterWorld, node: TestNode, what: Partial<RebalanceOrder>) =>
  world.settle(node.cluster.rebalancer.order({ ...NO_ORDER, ...what }, null));

function run(world: ClusterWorld, node: TestNode, release: string): void {
  world.releases.set(node.index, release);
  node.config = { ...node.config, holdsClusterVersion: release === PREVIOUS };
  world.restart(node);
}

/** Four nodes of the previous release, all but `last` upgraded. `last` is no voter. */
async function almostUpgraded() {
  const world = new ClusterWorld();
  for (let index = 0; index < 4; index++) {
    world.releases.set(index, PREVIOUS);
    world.add({ bootstrapExpect: 4, holdsClusterVersion: true });
  }
  await world.until(() => world.nodes.every((n) => !n.cluster.refusesWrites()), 30_000, "formed");
  const { voters } = layoutOf(world.nodes[0] as TestNode);
  const upgraded = world.nodes.filter(({ id }) => voters.includes(id));
  const first = world.nodes.find(({ id }) => id === voters[0]) as TestNode;
  const last = world.nodes.find(({ id }) => !voters.includes(id)) as TestNode;
  for (const node of upgraded) run(world, node, VERSION);
  await world.runFor(30_000);
  return { world, upgraded, first, last };
}

test("a new cluster has the current version from its first layout on", async () => {
  const world = await formedWorld(3);
  const { version } = layoutOf(world.nodes[0] as TestNode);
  await world.runFor(30_000);
  for (const node of world.nodes) {
    expect([hasRisen(node), isLockedIn(node), layoutOf(node).version]).toEqual([
      true,
      true,
      version,
    ]);
    expect(clusterVersionWait(node.cluster)).toBeNull();
    expect(whyMembersTooOld(node.cluster, CLUSTER_VERSION, "An index")).toBeNull();
  }
  expect(world.logged("cluster-version-raised")).toEqual([]);
});

describe("the cluster version", () => {
  test("waits for the last member, names it, and rises with one layout", async () => {
    const { world, first, last } = await almostUpgraded();
    const { version } = layoutOf(first);
    expect([world.nodes.some(hasRisen), world.nodes.some(isLockedIn)]).toEqual([false, false]);
    expect((decode(encodeLayout(layoutOf(first))) as number[])[0]).toBe(1);
    expect(whyMembersTooOld(first.cluster, CLUSTER_VERSION, "An index")).toMatch(
      new RegExp(`^An index needs cluster version ${CLUSTER_VERSION}.*: ${last.id.slice(0, 8)}$`),
    );
    run(world, last, VERSION);
    await world.until(() => world.nodes.every(hasRisen), 4_000, "it rises");
    await world.runFor(30_000);
    expect([layoutOf(first).version, world.nodes.every(isLockedIn)]).toEqual([version + 1, true]);
  });

  test("waits for a member that is down, until that is removed", async () => {
    const { world, upgraded, first, last } = await almostUpgraded();
    world.kill(last);
    await world.runFor(60_000);
    expect(hasRisen(first)).toBe(false);
    for (const node of upgraded) node.work = { copied: 0 };
    expect(await order(world, first, { remove: [last.id] })).toMatchObject({ status: "ordered" });
    await world.until(() => upgraded.every(hasRisen), 10_000, "it rises");
    expect(layoutOf(first).change?.leaving).toMatchObject([{ id: last.id, isLost: true }]);
  });

  test("does not rise on the word of a process that has since gone back", async () => {
    const { world, first, last } = await almostUpgraded();
    run(world, last, VERSION);
    const isHeard = () =>
      first.cluster.members().some(({ id, version }) => id === last.id && version === VERSION);
    await world.until(isHeard, 5_000, "its upgrade is heard");
    // Nothing tells of the step back, unless the member is asked.
    world.interfere = (from, to) => (from === last.index || to === last.index ? null : undefined);
    run(world, last, PREVIOUS);
    await world.runFor(2_500);
    world.interfere = () => undefined;
    await world.runFor(30_000);
    expect([world.nodes.some(hasRisen), world.nodes.some(isLockedIn)]).toEqual([false, false]);
  });

  test("does not rise past a node of the previous release that joins while the members are asked", async () => {
    const { world, first, last } = await almostUpgraded();
    // The first voter hears every response late, so another admits the node meanwhile.
    world.interfere = (from, to, kind, isResponse) =>
      kind === "gossip" && isResponse && from === last.index && to === first.index
        ? 1_900
        : undefined;
    run(world, last, VERSION);
    let isAsked = false;
    world.onMessage = (from, to, kind, fields) => {
      // Unlike the rounds, the question has no compressed entries.
      if (kind === "gossip" && from === first.index && to === last.index)
        isAsked ||=
          fields.length === 8 && clusterVersionWait(first.cluster)?.includes("all do") === true;
    };
    await world.until(() => isAsked, 10_000, "the last member is asked");
    const other = world.nodes.find((node) => node !== first && node !== last) as TestNode;
    world.releases.set(4, PREVIOUS);
    const join = [other.config.peerUrl];
    const joiner = world.add({ role: "gateway", join, holdsClusterVersion: true });
    await world.runFor(300);
    expect(await order(world, other, { takeIn: true })).toMatchObject({ status: "ordered" });
    await world.runFor(30_000);
    expect(layoutOf(first).members.map(({ id }) => id)).toContain(joiner.id);
    expect(hasRisen(first)).toBe(false);
  });

  test("rises although the first voter does not reach a member", async () => {
    const { world, upgraded, first, last } = await almostUpgraded();
    world.interfere = (from, to) => (from === first.index && to === last.index ? null : undefined);
    run(world, last, VERSION);
    await world.until(() => upgraded.every(hasRisen), 20_000, "it rises");
  });

  test("locks in a voter that has only accepted it, and is then finished", async () => {
    const { world, upgraded, first, last } = await almostUpgraded();
    world.interfere = (_from, _to, kind) => (kind === "accept" ? null : undefined);
    run(world, last, VERSION);
    await world.until(() => isLockedIn(first), 5_000, "the proposer accepts");
    expect([world.nodes.some(hasRisen), upgraded.filter(isLockedIn)]).toEqual([false, [first]]);
    world.interfere = () => undefined;
    await world.until(() => world.nodes.every(hasRisen), 30_000, "it rises");
  });

  test("is not used by a node whose disk is too full to store it", async () => {
    const { world, upgraded, first, last } = await almostUpgraded();
    run(world, last, VERSION);
    const set = last.meta.set;
    last.meta.set = () => {
      throw new DiskFullError("No space");
    };
    await world.until(() => upgraded.every(hasRisen), 10_000, "it rises");
    await world.runFor(5_000);
    expect([layoutOf(last).version, hasRisen(last)]).toEqual([layoutOf(first).version, false]);
    last.meta.set = set;
    await world.until(() => hasRisen(last), 10_000, "it stores the layout");
  });

  test("keeps out members and joiners of the previous release once it has risen", async () => {
    const world = await formedWorld(3);
    const [first, back] = world.nodes as [TestNode, TestNode];
    run(world, back, PREVIOUS);
    world.releases.set(3, PREVIOUS);
    const joiner = world.add();
    await world.runFor(10_000);
    const refused = expect.stringContaining(`needs ${firstReleaseOf(CLUSTER_VERSION)} or later`);
    for (const { id } of [back, joiner]) {
      expect(first.cluster.members().find((one) => one.id === id)).toMatchObject({ refused });
    }
    expect([layoutOf(first).members.length, hasRisen(first)]).toEqual([3, true]);
  });

  test("never falls, and a later one is not read", async () => {
    const document = layoutOf((await formedWorld(1)).nodes[0] as TestNode);
    const next = { ...document, version: document.version + 1, parent: "a".repeat(64) };
    expect(legalSuccessor(document, next, next.parent)).toBeNull();
    expect(legalSuccessor(document, { ...next, clusterVersion: undefined }, next.parent)).toBe(
      "The cluster version falls",
    );
    const fields = decode(encodeLayout(document)) as unknown[];
    expect([fields[0], ...fields.slice(16)]).toEqual([6, null, null, null, CLUSTER_VERSION]);
    expect(decodeLayout(encode(fields))).toEqual(document);
    expect(() => decodeLayout(encode(fields.with(-1, CLUSTER_VERSION + 1)))).toThrow(
      "clusterVersion",
    );
  });
});
