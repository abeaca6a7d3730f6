/** Which namespace a grant is for, and what the layout remembers to tell. */
import { expect, test } from "bun:test";
import { decode } from "@msgpack/msgpack";
import { decodeLayout, encodeLayout } from "../../../../src/cluster/layout/layout-codec.ts";
import { type Grant, permitOf } from "../../../../src/core/access/permit.ts";
import {
  parseClusterId,
  parseNamespaceId,
  parseNodeId,
  parseRegionId,
  parseZoneId,
} from "../../../../src/core/base/ids.ts";
import { DELETIONS_KEPT_MIN } from "../../../../src/core/base/limits.ts";
import { endOf, withHeir, withoutUnusedDeletions } from "../../../../src/core/layout/deletions.ts";
import type { Deletion, LayoutDocument } from "../../../../src/core/layout/layout.ts";
import { validateLayout } from "../../../../src/core/layout/layout-checks.ts";
import { firstLayout, withoutNamespace } from "../../../../src/core/layout/layout-rules.ts";
import { legalSuccessor } from "../../../../src/core/layout/layout-successor.ts";
import { confirmNamespace } from "../../../../src/service/permissions.ts";

const HASH = "a".repeat(64);
const FIRST = firstLayout({
  clusterId: parseClusterId("c".repeat(32)),
  member: {
    id: parseNodeId("1".repeat(32)),
    region: parseRegionId("eu"),
    zone: parseZoneId("a"),
    weight: 1,
    role: "storage",
  },
  expect: 1,
  partitions: 16,
  policy: { n: 1 },
});

const shop = (id: number) => ({ id: parseNamespaceId(id), name: "shop", policy: "default" });

function gone(id: number, heir?: number): Deletion {
  const deletion = { id: parseNamespaceId(id), name: "shop" };
  return heir === undefined ? deletion : { ...deletion, heir: parseNamespaceId(heir) };
}

function layout(present: number, deletions?: readonly Deletion[]): LayoutDocument {
  const namespaces = [...FIRST.namespaces, shop(present)];
  return { ...FIRST, namespaces, nextNamespaceId: present + 1, clusterVersion: 9, deletions };
}

function grant(firstId?: number, namespace = "shop"): Grant {
  return { allow: ["read"], namespace, prefix: "", ...(firstId !== undefined && { firstId }) };
}

function deleted(document: LayoutDocument): LayoutDocument {
  const step = withoutNamespace(document, "shop", HASH);
  if (step.status !== "next") throw new Error(step.status);
  return step.document;
}

test("a grant ends with the first namespace from its id on, or with that one's last heir", () => {
  const document = layout(12, [gone(3), gone(5, 9), gone(7), gone(9), gone(10, 12)]);
  const ends = [undefined, 3, 4, 6, 8, 10, 11].map(
    (id) => endOf(document, grant(id))?.id as unknown,
  );
  expect(ends).toEqual([3, 3, 9, 7, 9, undefined, undefined]);
  for (const other of ["*", "blog"]) expect(endOf(document, grant(2, other))).toBeUndefined();
});

test("a deletion is recorded from cluster version 9 on, as the layout's last field", () => {
  const before = { ...layout(2), clusterVersion: undefined };
  expect(deleted(before).deletions).toBeUndefined();
  expect(legalSuccessor(before, deleted(before), HASH)).toBeNull();
  const document = deleted(layout(4, [gone(2, 4)]));
  expect((decode(encodeLayout(document)) as unknown[]).slice(-2)).toEqual([
    9,
    [
      [2, "shop", 4],
      [4, "shop"],
    ],
  ]);
  expect(decodeLayout(encodeLayout(document))).toEqual(document);
});

test("no legal successor hides a deletion, or has another heir than the present namespace", () => {
  const current = layout(4, [gone(2), gone(3)]);
  const fault = (next: LayoutDocument) => legalSuccessor(current, next, HASH);
  const next = deleted(current);
  expect(fault(next)).toBeNull();
  expect(fault({ ...next, deletions: current.deletions })).toMatch(/not listed as deleted/);
  expect(fault({ ...next, deletions: [gone(3), gone(4)] })).toMatch(/is missing/);
  expect(fault(withHeir(current, 2, parseNamespaceId(4), HASH))).toBeNull();
  expect(fault(withHeir(current, 2, parseNamespaceId(3), HASH))).toMatch(/not the present one/);
  for (const deletions of [[gone(3), gone(2)], [gone(4)], [gone(3, 2)], []])
    expect(validateLayout(layout(4, deletions))).not.toBeNull();
  expect(validateLayout({ ...current, clusterVersion: undefined })).toMatch(/cluster version/);
});

test("an old deletion is forgotten only if no grant depends on it", () => {
  const newest = Array.from({ length: DELETIONS_KEPT_MIN - 1 }, (_, at) => gone(10 + at));
  const current = layout(5_000, [gone(2, 4), gone(3), gone(4), gone(6), gone(7), ...newest]);
  const grants = [grant(), grant(5), grant(5_000)];
  const next = withoutUnusedDeletions(deleted(current), grants);
  expect(next.deletions).toEqual([gone(2, 4), gone(4), gone(6), ...newest, gone(5_000)]);
  expect(grants.map((one) => endOf(next, one)?.id as unknown)).toEqual([4, 6, 5_000]);
  expect(legalSuccessor(current, next, HASH)).toBeNull();
});

test("a permit opens neither an older namespace, nor one that took the name after it was issued", () => {
  const confirm = (firstId: number, document: LayoutDocument) => () =>
    confirmNamespace(
      permitOf("id", [grant(firstId)], { nextNamespaceId: 3 }),
      shop(document.nextNamespaceId - 1),
      document,
    );
  expect(confirm(2, layout(2))).not.toThrow();
  expect(confirm(3, layout(2))).toThrow("newer namespace");
  expect(confirm(3, layout(3, [gone(2)]))).not.toThrow();
  expect(confirm(2, layout(3, [gone(2)]))).toThrow("deleted and recreated");
  expect(confirm(2, layout(3, [gone(2, 3)]))).not.toThrow();
});
