/** What `/readyz` of a new node and the members' status say about its admission. */
import { expect, test } from "bun:test";
import { PeerError } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import {
  ADMISSION_DUE,
  AWAITS_ORDER,
  NOT_ADMITTED,
} from "../../../../src/core/text/admission-text.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { readiness } from "../../../../src/node/node-readiness.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { withData } from "../../../support/ring-world.ts";

const reasonOf = ({ cluster, id }: TestNode): string =>
  readiness(cluster, id, { isPending: false, awaited: null }).reason ?? "";
const statusOf = (node: TestNode, at: TestNode): string | undefined =>
  at.cluster.members().find(({ id }) => id === node.id)?.notAdmitted;
const admitted = (world: ClusterWorld, node: TestNode) =>
  world.until(() => reasonOf(node) === "", 90_000, "admitted");

/** The node is never promised admission, and ends up with a reason that stays, and that the first node gives too. */
async function expectBlocked(world: ClusterWorld, node: TestNode, text: string): Promise<void> {
  for (let seconds = 0; seconds < 80; seconds++) {
    await world.runFor(1_000);
    expect(reasonOf(node)).not.toBe(ADMISSION_DUE);
    if (seconds < 30) continue;
    expect(reasonOf(node)).toBe(NOT_ADMITTED + statusOf(node, node));
    expect(reasonOf(node)).toContain(text);
  }
  expect(statusOf(node, world.nodes[0] as TestNode)).toContain(text);
}

test.each([
  [1, 0],
  [3, 0],
  [3, 1],
])("a cluster of %i with %i down promises admission, and keeps its word", async (size, down) => {
  const { world, first, last } = await withData(size);
  if (down > 0) world.kill(last);
  const late = world.add();
  await world.until(() => reasonOf(late) === ADMISSION_DUE, 20_000, "promised");
  expect(statusOf(late, first)).toBeUndefined();
  await admitted(world, late);
});

test("a node at a lost member's address gets the command that replaces it", async () => {
  const { world, last } = await withData(3);
  world.kill(last);
  await expectBlocked(world, world.add(last.config), `gyre cluster replace ${last.id.slice(0, 8)}`);
});

test.each([
  [{ autoJoin: false }, AWAITS_ORDER],
  [{ replace: "node-9" }, "Correct its --replace"],
])("a node with %j is told why it waits", async (config, text) => {
  const { world } = await withData(3);
  await expectBlocked(world, world.add(config), text);
});

test("a node whose port is closed is told so", async () => {
  const { world } = await withData(3);
  const late = world.add();
  world.interfere = (_, to, __, isResponse) =>
    to === late.index && !isResponse ? null : undefined;
  await expectBlocked(world, late, "firewall");
});

test.each([
  ["No majority of the voters", 3, 2, true],
  ["A cluster with one voter", 2, 1, true],
  ["A cluster without data", 3, 1, false],
])(
  "members that have just died are named until they return: %s",
  async (text, size, down, hasData) => {
    const world = hasData ? (await withData(size)).world : await formedWorld(size);
    const dead = world.nodes.slice(-down);
    for (const node of dead) world.kill(node);
    const late = world.add();
    // It asks again after it was probed, and before the dead count as down.
    await world.runFor(1_500);
    world.restart(late);
    await expectBlocked(world, late, text);
    for (const node of dead) {
      expect(reasonOf(late)).toContain(node.config.peerUrl);
      world.restart(node);
    }
    await admitted(world, late);
  },
);

test.each([
  ["prepare", "the disk is full on"],
  ["freeze", "Check the log, disk and network"],
])("members that are up but refuse to %s are named", async (kind, text) => {
  const world = await formedWorld(3);
  const refuse = (): never => {
    throw new PeerError("refused", "disk_full", "No space");
  };
  for (const node of world.nodes) node.handlers = { ...node.handlers, [kind]: refuse };
  await expectBlocked(world, world.add(), text);
});

test("a node that cannot store the layout names its disk", async () => {
  const { world } = await withData(1);
  const late = world.add();
  late.meta.set = () => {
    throw new DiskFullError("No space");
  };
  await world.runFor(3_000);
  expect(reasonOf(late)).toContain("Its disk is too full");
});

test("a promise is withdrawn when only other new nodes still respond", async () => {
  const { world, first } = await withData(1);
  const late = world.add();
  world.add();
  await world.until(() => reasonOf(late) === ADMISSION_DUE, 20_000, "promised");
  world.kill(first);
  await world.runFor(10_000);
  expect(reasonOf(late)).toContain(
    `${NOT_ADMITTED}It finds no working member: ${first.config.peerUrl}`,
  );
});
