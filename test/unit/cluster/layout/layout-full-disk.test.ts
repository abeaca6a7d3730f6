/** Membership on a disk with no space for the next layout. */
import { describe, expect, test } from "bun:test";
import type { PlacementPolicy } from "../../../../src/core/layout/layout.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { type ClusterWorld, formedWorld, type TestNode } from "../../../support/cluster-world.ts";

function nodeAt(world: ClusterWorld, index: number): TestNode {
  const node = world.nodes[index];
  if (node === undefined) throw new Error(`no node ${index}`);
  return node;
}

describe("layout decisions on a full disk", () => {
  test("a decision that the proposer cannot store has an unknown outcome", async () => {
    const world = await formedWorld(3);
    const node = nodeAt(world, 0);
    const { meta } = node;
    const set = meta.set.bind(meta);
    meta.set = (name, value) => {
      if (name === "layout/document") throw new DiskFullError("full");
      set(name, value);
    };
    const created = node.cluster.createNamespace("shop", { name: "default" });
    let outcome = "";
    void created.then(({ status }) => {
      outcome = status;
    });
    await world.until(() => outcome !== "", 20_000, "an outcome");
    expect(outcome).toBe("unavailable");
  });

  test("a namespace deletion blocked by voters with full disks names them", async () => {
    const world = await formedWorld(3);
    await world.settle(nodeAt(world, 0).cluster.createNamespace("shop", { name: "default" }));
    for (const index of [1, 2]) {
      nodeAt(world, index).meta.set = () => {
        throw new DiskFullError(`/data-${index}/gyre.db: no room`);
      };
    }
    const outcome = await world.settle(nodeAt(world, 0).cluster.deleteNamespace("shop"));
    const said = JSON.stringify(outcome);
    for (const index of [1, 2])
      expect(said).toContain(`node ${nodeAt(world, index).id} (/data-${index}/gyre.db: no room)`);
  });

  test("a node acts on an unstored layout that moves nothing, but sends only the stored one", async () => {
    const world = await formedWorld(3);
    const full = nodeAt(world, 2);
    const set = full.meta.set.bind(full.meta);
    full.meta.set = (name, value) => {
      if (name === "layout/document") throw new DiskFullError("full");
      set(name, value);
    };
    const before = full.cluster.encodedLayout();
    await world.settle(nodeAt(world, 0).cluster.createNamespace("shop", { name: "default" }));
    const version = nodeAt(world, 0).cluster.layout()?.version;
    await world.until(() => full.cluster.layout()?.version === version, 20_000, "the number");
    expect(full.cluster.layout()?.namespaceByName("shop")).toBeUndefined();
    expect(full.cluster.encodedLayout()).toEqual(before);
    full.meta.set = set;
    const isIn = () => full.cluster.layout()?.namespaceByName("shop") !== undefined;
    await world.until(isIn, 20_000, "the document");
  });

  test("a node that cannot store a deletion hides the namespace's rows, also under its successor's name", async () => {
    const world = await formedWorld(3);
    const { cluster } = nodeAt(world, 0);
    const full = nodeAt(world, 2);
    const has = (name: string) => full.cluster.layout()?.namespaceByName(name) !== undefined;
    const create = (name: string, policy: PlacementPolicy) =>
      world.settle(cluster.createNamespace(name, policy));
    await create("shop", { n: 3 });
    await create("pair", { n: 2 });
    await world.until(() => has("shop") && has("pair"), 20_000, "both");
    full.meta.set = (name) => {
      if (name === "layout/document") throw new DiskFullError("full");
    };
    const catchUp = () => {
      const version = cluster.layout()?.version;
      return world.until(() => full.cluster.layout()?.version === version, 20_000, "the number");
    };
    await world.settle(cluster.deleteNamespace("shop"));
    await catchUp();
    expect(has("shop")).toBe(false);
    await create("shop", { n: 3 });
    await catchUp();
    expect(has("shop")).toBe(false);
    // With its placement policy, which nobody else has.
    await world.settle(cluster.deleteNamespace("pair"));
    await catchUp();
    expect([has("pair"), has("default")]).toEqual([false, true]);
  });

  test("a node that cannot store a seed's layout continues its background tasks", async () => {
    const world = await formedWorld(4);
    const [first, , gone, full] = world.nodes as [TestNode, TestNode, TestNode, TestNode];
    world.aliases.set("http://seed", first);
    full.config = { ...full.config, join: ["http://seed"] };
    world.kill(gone);
    world.kill(full);
    await world.settle(first.cluster.createNamespace("shop", { name: "default" }));
    const set = full.meta.set.bind(full.meta);
    full.meta.set = (name, value) => {
      if (name === "layout/document") throw new DiskFullError("full");
      set(name, value);
    };
    world.restart(full);
    await world.runFor(20_000);
    expect(world.logged("worker-step-failed")).toEqual([]);
  });
});
