/** A restore closes a namespace in the layout. */
import { expect, test } from "bun:test";
import type { NamespaceEntry } from "../../../../src/core/layout/layout.ts";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf } from "../../../support/ring-world.ts";

const [OWN, OTHER] = ["a".repeat(32), "b".repeat(32)];
const COUNTERS = { kind: "counters", windowSeconds: 60 } as const;

function entryAt(node: TestNode): NamespaceEntry {
  return node.cluster.layout()?.namespaceByName("app") as NamespaceEntry;
}

/** Four nodes. `other` is no voter, so its proposals are sent to one. */
async function start(holdsClusterVersion: boolean) {
  const world = await formedWorld(4, 1, { holdsClusterVersion });
  const { voters } = layoutOf(world.nodes[0] as TestNode);
  const other = world.nodes.find(({ id }) => !voters.includes(id)) as TestNode;
  const create = (restore?: string) => {
    const rule = { delimiter: ":", depth: 2 };
    return world.settle(other.cluster.createNamespace("app", { n: 2 }, COUNTERS, rule, restore));
  };
  const set = (restore: string, isClosed: boolean) =>
    world.settle(other.cluster.setRestoring(entryAt(other), restore, isClosed));
  return { world, other, create, set };
}

test("a namespace is closed from its first layout on, across a restart, until its own restore opens it", async () => {
  const { world, other, create, set } = await start(false);
  const { version } = layoutOf(other);
  expect(await create(OWN)).toEqual({ status: "created" });
  expect(layoutOf(other).version).toBe(version + 1);
  world.restart(other);
  expect(entryAt(other)).toMatchObject({ ...COUNTERS, restoring: OWN });
  await world.runFor(5_000);
  expect(await create()).toEqual({ status: "exists" });
  for (const isClosed of [true, false]) {
    expect(await set(OTHER, isClosed)).toMatchObject({ status: "conflict" });
  }
  for (const _ of ["first", "repeated"]) expect(await set(OWN, false)).toEqual({ status: "set" });
  const states = () => world.nodes.map(entryAt).map((one) => [one.restoring, one.restores]);
  expect(states()).toEqual(world.nodes.map(() => [undefined, 1]));
  expect(await set(OTHER, true)).toEqual({ status: "set" });
  expect(states()).toEqual(world.nodes.map(() => [OTHER, 1]));
});

test("a namespace keeps its origin while closed and open, and across a restart", async () => {
  const { world, other, create, set } = await start(false);
  const origin = `${OTHER}.7`;
  await create(OWN);
  expect(await world.settle(other.cluster.setOrigin(entryAt(other), origin))).toBeNull();
  expect(entryAt(other)).toMatchObject({ restoring: OWN, origin });
  await set(OWN, false);
  world.restart(other);
  expect([entryAt(other).restoring, entryAt(other).origin]).toEqual([undefined, origin]);
});

test("no namespace is closed while a member of the previous release may return", async () => {
  const { create, set } = await start(true);
  expect(await create(OWN)).toMatchObject({ status: "members-too-old" });
  await create();
  expect(await set(OWN, true)).toMatchObject({ status: "members-too-old" });
});
