import { describe, expect, test } from "bun:test";
import {
  type PartitionId,
  parseClusterId,
  parseNamespaceId,
} from "../../../../src/core/base/ids.ts";
import { compileLayout, hasOwnersOf } from "../../../../src/core/layout/active-layout.ts";
import type { LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { firstLayout } from "../../../../src/core/layout/layout-rules.ts";
import { buildRing, walk } from "../../../../src/core/layout/ring.ts";
import type { ShardOwners } from "../../../../src/core/layout/shard-owners.ts";
import { withMembers, withNamespace } from "../../../support/layout-at-once.ts";
import { member, nodeId, regionOf } from "../../../support/placement-cases.ts";

const hash = "0".repeat(64);
const members = [
  ...[0, 1, 2].map((i) => member(i, { region: regionOf("ap") })),
  ...[3, 4, 5].map((i) => member(i, { region: regionOf("eu") })),
  ...[6, 7].map((i) => member(i, { region: regionOf("us") })),
  member(8, { region: regionOf("us"), role: "gateway" }),
];

function document(): LayoutDocument {
  const [first, ...rest] = members;
  if (first === undefined) throw new Error("no members");
  const one = firstLayout({
    clusterId: parseClusterId("c".repeat(32)),
    member: first,
    expect: 3,
    partitions: 16,
    policy: { n: 3 },
  });
  const all = withMembers(one, rest, [], hash);
  if (all.status !== "next") throw new Error(all.status);
  const two = withNamespace(all.document, "residents", { regions: { eu: 2, us: 1 } }, hash);
  if (two.status !== "next") throw new Error(two.status);
  return two.document;
}

const partitions = Array.from({ length: 16 }, (_, p) => p as PartitionId);

describe("a compiled layout", () => {
  const doc = document();
  const layout = compileLayout(doc);

  test("uses the document's owners for reads and writes, with one object per distinct list", () => {
    const objects = new Set<ShardOwners>();
    for (const p of partitions) {
      const owners = layout.owners("default", p);
      const named = doc.assignments["default"]?.[p] ?? [];
      expect(owners).toEqual({ writes: [named], reads: named, all: named });
      expect(layout.owners("default", p)).toBe(owners);
      objects.add(owners);
    }
    expect(objects.size).toBe(new Set([...objects].map(({ all }) => all.join())).size);
    const one = compileLayout({ ...doc, assignments: { default: [[nodeId(4)], [nodeId(4)]] } });
    expect(one.owners("default", 0 as PartitionId)).toBe(one.owners("default", 1 as PartitionId));
  });

  test("has the same owners as an older one as long as no shard has moved", () => {
    const { assignments, policies } = doc;
    const older = compileLayout({ ...doc, policies: { default: policies["default"] as never } });
    expect(hasOwnersOf(layout, older)).toBe(true);
    expect(hasOwnersOf(older, layout)).toBe(true);
    const [first, ...rest] = assignments["default"] as readonly (readonly string[])[];
    const turned = [[...(first as readonly string[])].reverse(), ...rest] as never;
    const moved = compileLayout({ ...doc, assignments: { ...assignments, default: turned } });
    expect(hasOwnersOf(moved, layout)).toBe(false);
  });

  test("finds members, regions and namespaces", () => {
    expect(layout.version).toBe(3);
    expect(layout.partitions).toBe(16);
    expect(layout.member(nodeId(4))?.region).toBe(regionOf("eu"));
    expect(layout.regionOf(nodeId(8))).toBe(regionOf("us"));
    expect(layout.regionOf(nodeId(99))).toBeUndefined();
    expect(layout.namespaceByName("residents")?.id).toBe(parseNamespaceId(2));
    expect(layout.namespaceById(parseNamespaceId(2))?.policy).toBe("eu=2,us=1");
    expect(layout.namespaceByName("nobody")).toBeUndefined();
    expect(layout.replicationFactor("default")).toBe(3);
    expect(layout.replicationFactor("eu=2,us=1")).toBe(3);
  });

  test("names the unknown policy and the policies there are", () => {
    expect(() => layout.owners("none", 0 as PartitionId).all).toThrow(/"none".*default, eu=2,us=1/);
    expect(() => layout.owners("default", 16 as PartitionId).all).toThrow(/16/);
  });
});

describe("fallbacks", () => {
  const doc = document();
  const layout = compileLayout(doc);
  const ring = buildRing(doc.members);

  test("exclude leavers, which would have to hand their hints over immediately", () => {
    const leaver = { id: nodeId(7), successor: null, isLost: false };
    const change = { moved: 1, leaving: [leaver], round: null, isPaused: false };
    const parting = compileLayout({ ...doc, change });
    for (const p of partitions) {
      const owners = layout.owners("default", p).all;
      if (owners.includes(leaver.id)) continue;
      const [owner] = owners as [(typeof owners)[number]];
      const others = layout.fallbacks("default", p, owner).filter((id) => id !== leaver.id);
      expect(parting.fallbacks("default", p, owner)).toEqual(others);
    }
  });

  test("are the walk past the owners: all other storage members in its order, gateways left out", () => {
    for (const p of partitions) {
      const owners = layout.owners("default", p).all;
      const past = walk(ring, p, 16).filter((id) => !owners.includes(id));
      expect(past.length).toBe(5);
      for (const owner of owners) expect(layout.fallbacks("default", p, owner)).toEqual(past);
    }
  });

  test("of a slot pinned to a region stay in that region", () => {
    for (const p of partitions) {
      for (const owner of layout.owners("eu=2,us=1", p).all) {
        const region = layout.regionOf(owner);
        const others = layout.fallbacks("eu=2,us=1", p, owner);
        expect(others.length).toBe(1);
        for (const id of others) {
          expect(layout.regionOf(id)).toBe(region);
          expect(layout.owners("eu=2,us=1", p).all).not.toContain(id);
        }
      }
    }
  });

  test("are cached, and empty for a node that is not an owner", () => {
    const [owner] = layout.owners("default", partitions[3] ?? (0 as PartitionId)).all;
    if (owner === undefined) throw new Error("no owner");
    const p = 3 as PartitionId;
    expect(layout.fallbacks("default", p, owner)).toBe(layout.fallbacks("default", p, owner));
    expect(layout.fallbacks("default", p, nodeId(8))).toEqual([]);
    expect(layout.fallbacks("default", p, nodeId(99))).toEqual([]);
  });
});

// Requirements are cached by owner list. A shared list once returned the previous policy's requirement.
test("a document that shares owner lists with its parent compiles to separate lists", () => {
  const before = document();
  const after = { ...before, policies: { default: { n: 2 } } };
  const [old, young] = [before, after].map((each) =>
    compileLayout(each).owners("default", 0 as PartitionId),
  );
  expect(young).toEqual(old as ShardOwners);
  expect(young?.reads === old?.reads).toBe(false);
});
