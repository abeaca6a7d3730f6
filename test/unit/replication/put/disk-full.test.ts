/** One full disk is no reason to refuse a put while others have free space. */
import { expect, test } from "bun:test";
import { MESSAGE_LIFE_MS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { HintCluster } from "../../../support/hint-cluster.ts";
import { type FakeNode, fillDisk } from "../../../support/replication-cluster.ts";

test("a put that is handed to an owner with a full disk goes to the next one", async () => {
  for (const i of [0, 1, 2]) {
    const world = new HintCluster();
    const { owners, others } = world.positions("k");
    fillDisk(owners[i] as (typeof owners)[0]);
    for (const other of others) {
      expect(await world.putAt(other, "k", "v")).toMatchObject({ status: "ok" });
    }
  }
});

test("it is refused when no owner has free space", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  for (const owner of owners) fillDisk(owner);
  for (const other of others) {
    expect(await world.putAt(other, "k", "v")).toMatchObject({ status: "disk-full" });
  }
});

test("neither a silent owner nor a full one keeps a put from a healthy one, or from fallbacks", async () => {
  const world = new HintCluster();
  const [full, silent, well] = world.positions("k").owners as [FakeNode, FakeNode, FakeNode];
  const [other] = world.positions("k").others as [FakeNode];
  fillDisk(full);
  world.leave(silent);
  expect(await world.putAt(other, "k", "v", { sloppy: false })).toMatchObject({
    status: "quorum-not-reached",
    acks: { primary: 1 },
  });
  world.leave(well);
  expect(await world.putAt(other, "k", "v")).toMatchObject({ status: "ok" });
});

test("a fallback whose own disk is full forwards the put to one with free space", async () => {
  const world = new HintCluster();
  const { owners, others } = world.positions("k");
  const [full] = others as [FakeNode];
  world.leave(...owners);
  full.store.setSideRow = () => {
    throw new DiskFullError("full");
  };
  expect(await world.putAt(full, "k", "v")).toMatchObject({
    status: "ok",
    acks: { primary: 0, fallback: 2 },
  });
});

// Regression: a namespace that exists got 404 namespace_not_found.
test("an owner too full to store the layout with a new namespace does not block its puts", async () => {
  for (const i of [0, 1, 2]) {
    const world = new HintCluster();
    const { owners, others } = world.positions("k");
    const { membership } = (owners[i] as FakeNode).replication;
    const document = membership.layout()?.document;
    if (document === undefined) throw new Error("no layout");
    // As LayoutStore.acting is then.
    const acting = compileLayout({ ...document, namespaces: [] });
    membership.layout = () => acting;
    for (const other of others) {
      expect(await world.putAt(other, "k", "v")).toMatchObject({ status: "ok" });
    }
  }
});

test("a delete whose commit a put has made too large is tried once more, at its coordinator and at the other owners", async () => {
  const world = new HintCluster();
  const { owners } = world.positions("k");
  const [first] = owners as [FakeNode];
  expect(await world.putAt(first, "k", "v")).toMatchObject({ status: "ok" });
  for (const { store } of owners) {
    const { write } = store;
    store.write = () => {
      store.write = write;
      throw new DiskFullError("full");
    };
  }
  const dead = { deleted: true, contentType: "", consistency: { level: "all" } } as const;
  expect(await world.putAt(first, "k", "", dead)).toMatchObject({
    status: "ok",
    acks: { primary: 3 },
  });
});

for (const [stalledMs, rows] of [
  [MESSAGE_LIFE_MS / 2, 1],
  [MESSAGE_LIFE_MS + 1_000, 0],
] as const) {
  test(`an owner whose commit fails after ${stalledMs} ms ${rows ? "retries" : "drops"} a delete`, async () => {
    const world = new HintCluster();
    const [coordinator, slow] = world.positions("k").owners as [FakeNode, FakeNode];
    slow.store.autoCommit = false;
    const request = world.putRequest("k", "", { deleted: true, contentType: "" });
    await world.settle(coordinator.coordinator.put(request));
    await world.clock.run(world.clock.monotonicMs() + stalledMs);
    slow.store.autoCommit = true;
    slow.store.rollback();
    await world.clock.run(world.clock.monotonicMs() + 10);
    expect(slow.store.rows.size).toBe(rows);
  });
}
