/** The voters decide heirs, and keep the list of deleted namespaces short. */
import { expect, test } from "bun:test";
import { Namespaces, type NamespacesParts } from "../../../../src/cluster/settings/namespaces.ts";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { DELETIONS_KEPT_MIN, DELETIONS_MAX } from "../../../../src/core/base/limits.ts";
import type { NamespaceEntry } from "../../../../src/core/layout/layout.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";
import { layoutOf } from "../../../support/ring-world.ts";

async function createAndDelete(world: ClusterWorld, { cluster }: TestNode): Promise<void> {
  await world.settle(cluster.createNamespace("shop", { name: "default" }));
  expect(await world.settle(cluster.deleteNamespace("shop"))).toBe("deleted");
}

test("an heir reaches every node through a voter, and is decided once", async () => {
  const world = await formedWorld(4, 1);
  const { voters } = layoutOf(world.nodes[0] as TestNode);
  const other = world.nodes.find(({ id }) => !voters.includes(id)) as TestNode;
  await createAndDelete(world, other);
  await world.settle(other.cluster.createNamespace("shop", { name: "default" }));
  const heir = other.cluster.layout()?.namespaceByName("shop") as NamespaceEntry;
  const { version } = layoutOf(other);
  for (const _ of [1, 2])
    expect(await world.settle(other.cluster.reinstateGrants(2, heir))).toBeNull();
  await world.runFor(1_000);
  const deletions = [{ id: 2, name: "shop", heir: 3 }];
  for (const node of world.nodes)
    expect(layoutOf(node)).toMatchObject({ version: version + 1, deletions });
});

test("of the older deletions, the layout keeps those that an unrevoked token depends on", async () => {
  const world = await formedWorld(1, 1);
  const node = world.nodes[0] as TestNode;
  const grants = [{ allow: ["read"], namespace: "shop", prefix: "" }] as const;
  const token = { digest: new Uint8Array(32), name: "", expiresAtMs: 0, grants };
  for (const id of ["a".repeat(16), "b".repeat(16)]) {
    await world.settle(node.cluster.access.create({ ...token, id }));
    await createAndDelete(world, node);
  }
  await world.settle(node.cluster.access.revoke("b".repeat(16)));
  for (let count = 0; count <= DELETIONS_KEPT_MIN; count++) await createAndDelete(world, node);
  const ids = layoutOf(node).deletions?.map(({ id }): number => id) ?? [];
  expect([ids.length, ...ids.slice(0, 2)]).toEqual([DELETIONS_KEPT_MIN + 1, 2, 5]);
});

test("a voter that can forget no deletion refuses one more than the limit", async () => {
  const world = await formedWorld(1, 1);
  const node = world.nodes[0] as TestNode;
  const first = layoutOf(node);
  const shop = { id: parseNamespaceId(DELETIONS_MAX + 2), name: "shop", policy: "default" };
  const deletions = Array.from({ length: DELETIONS_MAX }, (_, at) => ({
    id: at + 2,
    name: "shop",
  }));
  const current = { document: { ...first, namespaces: [...first.namespaces, shop], deletions } };
  const outcomeWith = (grants: NamespacesParts["grants"]) => {
    const parts = {
      env: { clock: world.clock },
      layouts: { current: () => current },
      decisions: { run: (decide: () => unknown) => decide() },
      proposer: { decide: () => Promise.resolve("chosen") },
      grants,
    };
    const namespaces = new Namespaces(parts as unknown as NamespacesParts);
    const context = { timeoutMs: 1_000 } as Parameters<Namespaces["respond"]>[1];
    return world.settle(namespaces.respond({ act: "delete", name: "shop", id: shop.id }, context));
  };
  expect((await outcomeWith(() => null)).status).toBe("conflict");
  expect((await outcomeWith(() => [])).status).toBe("done");
});
