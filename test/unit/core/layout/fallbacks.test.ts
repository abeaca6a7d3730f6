import { describe, expect, test } from "bun:test";
import { type NodeId, type PartitionId, parseClusterId } from "../../../../src/core/base/ids.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import {
  firstOwnerFor,
  type Health,
  mayBeFallback,
  nextFallback,
} from "../../../../src/core/layout/fallbacks.ts";
import { firstLayout } from "../../../../src/core/layout/layout-rules.ts";
import { withMembers, withNamespace } from "../../../support/layout-at-once.ts";
import { member, nodeId, regionOf } from "../../../support/placement-cases.ts";

const [a, b, c, d] = [nodeId(0), nodeId(1), nodeId(2), nodeId(3)];

function healths(by: Partial<Record<NodeId, Health>>): (node: NodeId) => Health {
  return (node) => by[node] ?? "up";
}

function taken(...nodes: readonly NodeId[]): (node: NodeId) => boolean {
  return (node) => nodes.includes(node);
}

describe("the next fallback", () => {
  test("is the first healthy node of the walk that is not taken yet", () => {
    const walk = [a, b, c, d];
    expect(nextFallback(walk, taken(), healths({}))).toBe(a);
    expect(nextFallback(walk, taken(a), healths({}))).toBe(b);
    expect(nextFallback(walk, taken(a), healths({ [b]: "down" }))).toBe(c);
  });

  test("is a suspected node only when no other is up, and never one believed down", () => {
    const walk = [a, b, c];
    expect(nextFallback(walk, taken(), healths({ [a]: "suspect" }))).toBe(b);
    expect(nextFallback(walk, taken(b), healths({ [a]: "suspect", [c]: "down" }))).toBe(a);
    expect(
      nextFallback(walk, taken(), healths({ [a]: "down", [b]: "down", [c]: "down" })),
    ).toBeNull();
    expect(nextFallback([], taken(), healths({}))).toBeNull();
    const suspects = healths({ [a]: "down", [b]: "suspect", [c]: "suspect" });
    expect(nextFallback(walk, taken(), suspects)).toBe(b);
  });
});

describe("an eligible fallback", () => {
  const members = [
    ...[0, 1, 2].map((i) => member(i, { region: regionOf("eu") })),
    ...[3, 4, 5].map((i) => member(i, { region: regionOf("us") })),
    member(6, { region: regionOf("us"), role: "gateway" }),
  ];
  const [first, ...rest] = members;
  if (first === undefined) throw new Error("no members");
  const one = firstLayout({
    clusterId: parseClusterId("c".repeat(32)),
    member: first,
    expect: 3,
    partitions: 16,
    policy: { n: 3 },
  });
  const all = withMembers(one, rest, [], "0".repeat(64));
  if (all.status !== "next") throw new Error(all.status);
  const policy = { regions: { eu: 1, us: 1 } };
  const two = withNamespace(all.document, "pinned", policy, "0".repeat(64));
  if (two.status !== "next") throw new Error(two.status);
  const layout = compileLayout(two.document);
  const shards = ["default", "eu=1,us=1"].flatMap((name) =>
    Array.from({ length: 16 }, (_, p) => {
      const partition = p as PartitionId;
      return { policy: name, partition, owners: layout.owners(name, partition).all };
    }),
  );

  test("is not an owner or a gateway, nor in another region if the slot is pinned", () => {
    for (const shard of shards) {
      for (const { id, role } of members) {
        for (const owner of shard.owners) {
          const pinnedElsewhere =
            shard.policy !== "default" && layout.regionOf(id) !== layout.regionOf(owner);
          const may = !shard.owners.includes(id) && role === "storage" && !pinnedElsewhere;
          expect(mayBeFallback(layout, shard, id, owner)).toBe(may);
        }
      }
    }
  });

  test("always replaces the first owner that it may", () => {
    for (const shard of shards) {
      for (const { id } of members) {
        const may = shard.owners.filter((owner) => mayBeFallback(layout, shard, id, owner));
        expect(firstOwnerFor(layout, shard, shard.owners, id)).toBe(may[0] ?? null);
      }
    }
  });
});
