/** The other owners get a record while the coordinator's own disk still syncs. */
import { describe, expect, test } from "bun:test";
import { HintCluster } from "../../../support/hint-cluster.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

/** A coordinator with free disk space, whose commits the test controls. */
function slowDisk() {
  const cluster = new HintCluster();
  const coordinator = cluster.positions("k").owners[0] as FakeNode;
  coordinator.store.autoCommit = false;
  coordinator.store.isTight = false;
  const put = (options = {}) => coordinator.coordinator.put(cluster.putRequest("k", "v", options));
  const soon = () => cluster.clock.run(cluster.clock.monotonicMs() + 10);
  return { cluster, coordinator, put, soon };
}

describe("a put", () => {
  test("succeeds on two other owners before its coordinator has committed", async () => {
    const { cluster, coordinator, put } = slowDisk();
    expect(await cluster.settle(put())).toMatchObject({
      status: "ok",
      acks: { primary: 2, fallback: 0, of: 3 },
    });
    expect(coordinator.store.isDurable(coordinator.store.lastSequence())).toBe(false);
  });

  test("counts its coordinator once that has committed, and not before", async () => {
    const { cluster, coordinator, put, soon } = slowDisk();
    const pending = put({ consistency: { level: "all" } });
    let isDone = false;
    void pending.then(() => {
      isDone = true;
    });
    await soon();
    expect(isDone).toBe(false);
    coordinator.store.commit();
    expect(await cluster.settle(pending)).toMatchObject({ status: "ok", acks: { primary: 3 } });
  });

  test("continues when its coordinator's disk is full: a fallback keeps that copy", async () => {
    const { cluster, coordinator, put, soon } = slowDisk();
    const pending = put({ consistency: { count: 3 } });
    await soon();
    coordinator.store.rollback();
    expect(await cluster.settle(pending)).toMatchObject({
      status: "ok",
      acks: { primary: 2, fallback: 1, of: 3 },
    });
    expect(coordinator.store.rows.size).toBe(0);
  });

  test("that deletes waits for the commit, since it gets a second try", async () => {
    const { cluster, coordinator, soon } = slowDisk();
    const pending = coordinator.coordinator.put(
      cluster.putRequest("k", "", { deleted: true, contentType: "" }),
    );
    await soon();
    expect(coordinator.sent.map(({ kind }) => kind)).toEqual(["read", "read"]);
    coordinator.store.commit();
    expect(await cluster.settle(pending)).toMatchObject({ status: "ok" });
  });

  test("waits when it depends on a write that may be rolled back", async () => {
    const { cluster, coordinator, soon } = slowDisk();
    coordinator.store.isTight = true;
    const first = coordinator.coordinator.put(cluster.putRequest("k", "first"));
    await soon();
    coordinator.store.isTight = false;
    const second = coordinator.coordinator.put(cluster.putRequest("k", "second"));
    await soon();
    expect(coordinator.sent).toEqual([]);
    coordinator.store.commit();
    for (const put of [first, second])
      expect(await cluster.settle(put)).toMatchObject({ status: "ok" });
  });
});

describe("a conditional put", () => {
  const CREATE = { ifNoneMatch: { any: true } } as const;

  // The peers acknowledged the first put, while the rollback hid it from the second, whose read was over.
  test("that a full disk rolls back is stored nowhere, so its rival is the only winner", async () => {
    const { cluster, coordinator, put, soon } = slowDisk();
    const [first, second] = [put(CREATE), put(CREATE)];
    await soon();
    expect(cluster.nodes.filter(({ store }) => store.rows.size > 0)).toEqual([coordinator]);
    coordinator.store.rollback();
    coordinator.store.autoCommit = true;
    // The judge offers it to the next owner, which finds the rival.
    expect(await cluster.settle(first)).toMatchObject({ status: "precondition-failed" });
    expect(await cluster.settle(second)).toMatchObject({ status: "ok" });
  });

  test("is sent once it is committed, and does not wait for the fsync", async () => {
    const { cluster, coordinator, put } = slowDisk();
    coordinator.store.afterCommit = () => Promise.resolve();
    expect(await cluster.settle(put(CREATE))).toMatchObject({ status: "ok" });
    expect(coordinator.store.isDurable(coordinator.store.lastSequence())).toBe(false);
  });

  test("is indeterminate if its commit misses the deadline", async () => {
    const { cluster, put } = slowDisk();
    expect(await cluster.settle(put(CREATE))).toMatchObject({ indeterminate: true });
  });

  test("that deletes does not cover a put which its own commit rolls back", async () => {
    const { cluster, coordinator, put, soon } = slowDisk();
    const { store } = coordinator;
    store.isTight = true;
    store.autoCommit = true;
    await cluster.settle(put());
    store.autoCommit = false;
    const dead = { deleted: true, contentType: "", ifMatch: { any: true } } as const;
    const deleted = coordinator.coordinator.put(cluster.putRequest("k", "", dead));
    const refused = put();
    store.settle = () => store.rollback();
    await soon();
    store.commit();
    expect(await cluster.settle(refused)).toMatchObject({ status: "disk-full" });
    // The second dot of the first put's epoch. A context with the refused put's dot would force a new epoch.
    expect(await cluster.settle(deleted)).toMatchObject({ dot: { epoch: 1, counter: 2 } });
  });
});
