/** Namespaces with a kind or a partition key: how they spread, and what they do to the layout. */
import { describe, expect, test } from "bun:test";
import { decode } from "@msgpack/msgpack";
import { decodeLayout, encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import type { PartitionKeyRule } from "../../../../src/core/base/partition-key.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import type { NamespaceKind } from "../../../../src/core/layout/namespace-kind.ts";
import { UNCHANGED } from "../../../../src/core/layout/staying.ts";
import { formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf } from "../../../support/ring-world.ts";

const ATOMIC = { kind: "atomic" } as const;
const COUNTERS = { kind: "counters", windowSeconds: 60 } as const;
const RULE = { delimiter: ":", depth: 2 };

/** Four nodes, of which `other` is no voter. */
async function start() {
  // Once the cluster version has risen, the layout has one format.
  const world = await formedWorld(4, 1, { holdsClusterVersion: true });
  const { voters } = layoutOf(world.nodes[0] as TestNode);
  const voter = world.nodes.find(({ id }) => voters.includes(id)) as TestNode;
  const other = world.nodes.find(({ id }) => !voters.includes(id)) as TestNode;
  const create = (at: TestNode, name: string, kind: NamespaceKind, rule?: PartitionKeyRule) =>
    world.settle(at.cluster.createNamespace(name, { name: "default" }, kind, rule));
  return { world, voter, other, create };
}

describe("the kind of a namespace", () => {
  test("reaches every node through a voter, survives a lost database, and is fixed", async () => {
    const { world, voter, other, create } = await start();
    expect(await create(other, "hits", COUNTERS)).toEqual({ status: "created" });
    expect(await create(other, "hits", COUNTERS)).toEqual({ status: "exists" });
    for (const kind of [{}, ATOMIC, { ...COUNTERS, windowSeconds: 61 }]) {
      expect(await create(other, "hits", kind)).toMatchObject({ status: "other-kind" });
    }
    expect(await create(voter, "ever", { kind: "counters" })).toMatchObject({ status: "invalid" });
    world.restart(other, true);
    await world.runFor(10_000);
    for (const node of world.nodes) {
      expect(layoutOf(node).namespaces[1]).toMatchObject({ name: "hits", ...COUNTERS });
    }
    const document = layoutOf(voter);
    const parent = "a".repeat(64);
    const namespaces = document.namespaces.map(({ id, name, policy }) => ({ id, name, policy }));
    const next = { ...document, namespaces, parent, version: document.version + 1 };
    expect(legalSuccessor(document, next, parent)).toBe("The kind of namespace hits is fixed");
  });

  test("changes the layout's format only while such a namespace exists", async () => {
    const { world, voter, create } = await start();
    const format = () => (decode(encodeLayout(layoutOf(voter))) as number[])[0];
    await create(voter, "plain", {});
    expect(format()).toBe(1);
    await create(voter, "locks", ATOMIC);
    expect(format()).toBe(3);
    for (const change of [null, { ...UNCHANGED, moved: 1 }]) {
      const document = { ...layoutOf(voter), change };
      expect(decodeLayout(encodeLayout(document))).toEqual(document);
    }
    await world.settle(voter.cluster.deleteNamespace("locks"));
    expect(format()).toBe(1);
  });
});

describe("the partition key of a namespace", () => {
  test("reaches every node through a voter, with any kind, and is fixed", async () => {
    const { world, voter, other, create } = await start();
    expect(await create(other, "hits", COUNTERS, RULE)).toEqual({ status: "created" });
    expect(await create(other, "hits", COUNTERS, RULE)).toEqual({ status: "exists" });
    for (const rule of [undefined, { ...RULE, depth: 1 }, { ...RULE, delimiter: "/" }]) {
      expect(await create(other, "hits", COUNTERS, rule)).toMatchObject({ status: "other-rule" });
    }
    for (const rule of [
      { ...RULE, depth: 8 },
      { ...RULE, delimiter: "a" },
    ]) {
      expect(await create(voter, "bad", {}, rule)).toMatchObject({ status: "invalid" });
    }
    world.restart(other, true);
    await world.runFor(10_000);
    for (const node of world.nodes) {
      expect(layoutOf(node).namespaces[1]).toMatchObject({ id: 2 ** 30 + 122, ...COUNTERS });
    }
  });

  test("changes the layout's format for good", async () => {
    const { world, voter, create } = await start();
    await create(voter, "locks", ATOMIC);
    await create(voter, "users", {}, RULE);
    await world.settle(voter.cluster.deleteNamespace("users"));
    for (const change of [null, { ...UNCHANGED, moved: 1 }]) {
      const document = { ...layoutOf(voter), change };
      expect((decode(encodeLayout(document)) as number[])[0]).toBe(4);
      expect(decodeLayout(encodeLayout(document))).toEqual(document);
    }
  });
});
