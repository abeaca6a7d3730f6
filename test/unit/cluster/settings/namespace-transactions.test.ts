/** Transactions are enabled in the layout, and stay enabled. */
import { expect, test } from "bun:test";
import { decode } from "@msgpack/msgpack";
import { decodeLayout, encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import type { NamespaceEntry } from "../../../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import type { NamespaceKind } from "../../../../src/core/layout/namespace-kind.ts";
import { withTransactions } from "../../../../src/core/layout/namespace-transactions.ts";
import { UNCHANGED } from "../../../../src/core/layout/staying.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf } from "../../../support/ring-world.ts";

const WITH_TRANSACTIONS = { kind: "atomic", transactions: true } as const;
const PARENT = "a".repeat(64);

function entryAt(node: TestNode, name = "app"): NamespaceEntry {
  return node.cluster.layout()?.namespaceByName(name) as NamespaceEntry;
}

/** Four nodes with the atomic namespace `app`. `other` is no voter. */
async function start() {
  // Once the cluster version has risen, the layout has one format.
  const world = await formedWorld(4, 1, { holdsClusterVersion: true });
  const { voters } = layoutOf(world.nodes[0] as TestNode);
  const voter = world.nodes.find(({ id }) => voters.includes(id)) as TestNode;
  const other = world.nodes.find(({ id }) => !voters.includes(id)) as TestNode;
  const create = (at: TestNode, name: string, kind: NamespaceKind) =>
    world.settle(at.cluster.createNamespace(name, { name: "default" }, kind));
  const enable = (at: TestNode, entry = entryAt(at)) =>
    world.settle(at.cluster.enableTransactions(entry));
  await create(voter, "app", { kind: "atomic" });
  await world.runFor(1_000);
  return { world, voter, other, create, enable };
}

test("transactions reach every node through a voter, later or at creation, and raise the layout's format", async () => {
  const { world, voter, other, create, enable } = await start();
  const format = () => (decode(encodeLayout(layoutOf(voter))) as number[])[0];
  expect(format()).toBe(3);
  expect(await enable(other)).toEqual({ status: "enabled" });
  const { version } = layoutOf(other);
  expect(await enable(other)).toEqual({ status: "enabled" });
  expect(layoutOf(other).version).toBe(version);
  expect(await create(other, "new", WITH_TRANSACTIONS)).toEqual({ status: "created" });
  await world.runFor(1_000);
  for (const node of world.nodes) {
    for (const name of ["app", "new"]) expect(entryAt(node, name)).toMatchObject(WITH_TRANSACTIONS);
  }
  expect(format()).toBe(5);
  expect(decodeLayout(encodeLayout(layoutOf(voter)))).toEqual(layoutOf(voter));
});

test("a burst of first transactions shares one proposal, and a later one makes its own", async () => {
  const { world, other } = await start();
  const enable = () => other.cluster.enableTransactions(entryAt(other));
  const first = enable();
  expect(enable()).toBe(first);
  await world.settle(first);
  const later = enable();
  expect(later).not.toBe(first);
  expect(await world.settle(later)).toEqual({ status: "enabled" });
});

test("only an atomic namespace gets transactions, and not the successor of a deleted one", async () => {
  const { world, voter, other, create, enable } = await start();
  expect(await enable(other, entryAt(other, "default"))).toMatchObject({ status: "invalid" });
  expect(await create(voter, "new", { transactions: true })).toMatchObject({ status: "invalid" });
  const deleted = entryAt(voter);
  await world.settle(voter.cluster.deleteNamespace("app"));
  await create(voter, "app", { kind: "atomic" });
  expect(await enable(other, deleted)).toEqual({ status: "not-found" });
  expect(entryAt(voter).transactions).toBeUndefined();
});

test("a layout may enable transactions but not disable them, also after a rebalance", async () => {
  const { voter } = await start();
  for (const change of [null, { ...UNCHANGED, moved: 1 }]) {
    const before = { ...layoutOf(voter), change };
    const enabled = withTransactions(before, entryAt(voter).id, PARENT);
    expect(legalSuccessor(before, enabled, PARENT)).toBeNull();
    const disabled = { ...before, parent: PARENT, version: enabled.version + 1 };
    expect(legalSuccessor(enabled, disabled, PARENT)).toContain("cannot be switched off");
  }
});

/** Makes the node's disk too full for a layout. Returns the function that frees it. */
function fill({ meta }: TestNode): () => void {
  const set = meta.set.bind(meta);
  meta.set = (name, value) => {
    if (name === "layout/document") throw new DiskFullError("full");
    set(name, value);
  };
  return () => {
    meta.set = set;
  };
}

test("a node with a full disk does not act on transactions before it has stored them", async () => {
  const { world, voter, other, enable } = await start();
  const free = fill(other);
  await enable(voter);
  await world.runFor(10_000);
  expect(other.cluster.layout()?.version).toBe(layoutOf(voter).version - 1);
  free();
  await world.until(() => entryAt(other).transactions === true, 20_000, "it has them");
});

test("a node that missed the transactions cannot force a layout over a member that has them", async () => {
  const { world, voter, other, enable } = await start();
  const free = fill(other);
  await enable(voter);
  const gone = world.nodes.filter((node) => node !== voter && node !== other);
  for (const node of gone) world.kill(node);
  await world.runFor(30_000);
  const force = () => world.settle(other.cluster.rebalancer.force(gone.map(({ id }) => id)));
  expect(await force()).toMatchObject({ reason: expect.stringContaining("newer layout") });
  free();
  await world.runFor(10_000);
  expect(await force()).toMatchObject({ status: "ordered" });
  expect(entryAt(other)).toMatchObject(WITH_TRANSACTIONS);
});
