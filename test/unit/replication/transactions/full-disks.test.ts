/** Owners whose disks are full admit what the real store admits. Keys must stay readable, listable and deletable. */
import { describe, expect, test } from "bun:test";
import { awaitsBallot } from "../../../../src/core/atomic/columns.ts";
import { isPending } from "../../../../src/core/intents/pending-rows.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { startWorker } from "../../../../src/env/worker.ts";
import type { JobOutcome } from "../../../../src/replication/atomic/job.ts";
import { IntentSweeper } from "../../../../src/replication/transactions/intent-sweeper.ts";
import { mayUseReserve } from "../../../../src/storage/rows/row-writer.ts";
import { putOf, writeOf } from "../../../support/atomic-key.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";
import { laneOf, NEVER, TransactionCluster } from "../../../support/transaction-cluster.ts";

const filled = new WeakSet<FakeNode["store"]>();

function fill({ store }: FakeNode): void {
  // A second check would not be told of `needsReserve`.
  if (filled.has(store)) return;
  filled.add(store);
  const write = store.write.bind(store);
  store.write = (key, record, minted, _head?: Uint8Array, needsReserve = false) => {
    const stored = store.read(key);
    const old = stored.state === "record" ? { ...stored, encodedBytes: 0, digest: null } : null;
    if (!mayUseReserve({ record, needsReserve }, old)) throw new DiskFullError("full");
    return write(key, record, minted);
  };
}

function fillAllBut(c: TransactionCluster, free: number | null): void {
  for (const [at, node] of c.nodes.entries()) if (at !== free) fill(node);
}

async function clusterWith(...keys: string[]): Promise<TransactionCluster> {
  const c = new TransactionCluster();
  await c.transact(
    0,
    keys.map((key) => c.set(key, "old")),
  );
  await c.pass(1_000);
  return c;
}

/** The status of a write to one key. */
async function write(
  c: TransactionCluster,
  at: number,
  key: string,
  text: string | null,
): Promise<string> {
  const operation = {
    ...writeOf(text === null ? { op: "delete" } : putOf(text)),
    retry: laneOf(`${text}`),
  };
  const request = { key: c.key(key), operation, timeoutMs: 5_000, isBulk: false, hops: 0 };
  const outcome = await c.settle(c.node(at).coordinator.atomic.run(request));
  return outcome.status === "decided" ? outcome.result.status : outcome.status;
}

async function listStatus(c: TransactionCluster, at: number): Promise<string> {
  const range = { prefix: "", start: new Uint8Array(0), end: null, after: null, reverse: false };
  const terms = { limit: 10, conflict: "latest", session: null, timeoutMs: 5_000 } as const;
  const list = c.node(at).coordinator.list({ namespace: c.namespace, ...range, ...terms });
  return (await c.settle(list)).status;
}

/** Runs the owners' sweepers, and expects that they leave nothing. */
async function sweep(c: TransactionCluster, nodes = c.nodes): Promise<void> {
  const running = nodes.flatMap(({ replication: r, coordinator }) => {
    const { intents } = coordinator.atomic;
    const { workers } = new IntentSweeper({ r, intents, isStopping: () => false });
    return workers.map((worker) => startWorker(c.clock, r.env.logger, worker, 0));
  });
  await c.pass(20_000);
  await c.settle(Promise.all(running.map((worker) => worker.stop())));
  for (const { store } of nodes) {
    const rows = ["p", "k"].map((key) => store.read(c.key(key)));
    expect(rows.filter((row) => row.state === "record" && isPending(row.record))).toEqual([]);
  }
}

async function expectDeletable(
  c: TransactionCluster,
  at: number,
  ...keys: string[]
): Promise<void> {
  expect(await listStatus(c, at)).toBe("ok");
  for (const key of keys) {
    expect(await write(c, at, key, null)).toBe("written");
    expect(await c.text(at, key)).toBeNull();
  }
}

describe.each([0, 1, 2])("when only owner %d has space", (free) => {
  test.each([[["p", "k"]], [["p"]]])(
    "a commit that reached it alone is read whole: %j",
    async (keys) => {
      const c = await clusterWith(...keys);
      c.intercept(0, (step, _key, run) => {
        if (step === "commit") fillAllBut(c, free);
        return run();
      });
      await c.transact(
        0,
        keys.map((key) => c.set(key, "new")),
      );
      expect(await listStatus(c, free)).toBe("ok");
      const first = await c.text(free, "p");
      expect(first).toMatch(/^(old|new)$/);
      await sweep(c);
      const texts = await c.settle(c.together(free, ...keys));
      expect(texts).toEqual(keys.map(() => first));
      await expectDeletable(c, free, ...keys);
    },
  );

  test("a commit that is sent twice blocks no get", async () => {
    const c = await clusterWith("p");
    c.intercept(0, (step, _key, run) => {
      if (step === "commit") fillAllBut(c, free);
      return run();
    });
    const commit = () => c.transact(0, [c.set("p", "new")], { retry: laneOf("twice") });
    await commit();
    await commit();
    expect(await c.text(free, "p")).toMatch(/^(old|new)$/);
    await expectDeletable(c, free, "p");
  });

  test("a put that reached it alone blocks no get", async () => {
    const c = await clusterWith("k");
    fillAllBut(c, free);
    // The second one takes a new term, whose promise the full owners keep.
    for (const text of ["one", "two"])
      expect(await write(c, free, "k", text)).toBe("quorum-not-reached");
    const first = await c.text(free, "k");
    expect(first).toMatch(/^(old|one|two)$/);
    for (const at of [0, 1, 2]) expect(await c.text(at, "k")).toBe(first);
    await expectDeletable(c, free, "k");
  });

  test("a lock that reached it alone is swept", async () => {
    const c = await clusterWith("p", "k");
    fillAllBut(c, free);
    let isDead = true;
    c.intercept(0, (step, _key, run) => (isDead && step === "finish" ? NEVER : run()));
    void c.begin(0, [c.set("p", "new"), c.set("k", "new")]);
    await c.pass(6_000);
    isDead = false;
    await sweep(c);
    expect(await c.text(free, "k")).toBe("old");
    await expectDeletable(c, free, "p", "k");
  });

  test("refused writes of new keys leave no row on the others", async () => {
    const c = new TransactionCluster();
    fillAllBut(c, free);
    expect(await write(c, 0, "a", "new")).toBe("disk-full");
    for (const keys of [["b"], ["c", "d"]]) {
      const outcome = await c.transact(
        0,
        keys.map((key) => c.set(key, "new")),
      );
      expect(outcome.status).toBe("disk-full");
    }
    await c.pass(10_000);
    expect(c.nodes.filter(({ store }) => store.rows.size > 0)).toEqual([c.node(free)]);
  });
});

describe("when all owners are full", () => {
  test("a refused put blocks no get", async () => {
    const c = await clusterWith("k");
    fillAllBut(c, null);
    for (const text of ["one", "two"]) expect(await write(c, 0, "k", text)).toBe("disk-full");
    expect(await c.text(0, "k")).toBe("old");
  });

  // Regression: the retry needed a new term, which full disks refuse, and was told that nothing was stored.
  test("a retry gets its receipt, and a new write leaves none", async () => {
    const c = await clusterWith("p", "k", "n");
    const commit = (at: number, lane: string) =>
      c.transact(at, [c.set("p", lane), c.set("k", lane)], { retry: laneOf(lane) });
    const add = (at: number, lane: string) => {
      const terms = {
        consistency: { level: "quorum" },
        sloppy: false,
        conflict: "latest",
      } as const;
      const unconditional = { session: null, context: null, ifMatch: null, ifNoneMatch: null };
      const change = { op: "add", by: 1, min: null, max: null, expiresAtMs: 0 } as const;
      const write = { key: c.key("n"), namespace: c.namespace, change, retry: laneOf(lane) };
      const request = { ...terms, ...unconditional, ...write, timeoutMs: 5_000 };
      return c.settle(c.node(at).coordinator.change(request));
    };
    await write(c, 0, "n", "1");
    let isDead = true;
    c.intercept(0, (step, _key, run) => (isDead && step === "finish" ? NEVER : run()));
    void c.begin(0, [c.set("p", "first"), c.set("k", "first")], { retry: laneOf("first") });
    expect(await add(0, "first")).toMatchObject({ status: "added", value: 2 });
    await c.pass(2_000);
    isDead = false;
    fillAllBut(c, null);
    for (const at of [1, 2]) {
      expect(await add(at, "first")).toMatchObject({ status: "added", value: 2 });
      expect(await commit(at, "first")).toMatchObject({ status: "committed" });
      expect((await c.pending(at, "k"))?.holder ?? null).toBeNull();
      expect(await add(at, "second")).toMatchObject({ status: "disk-full" });
      expect(await commit(at, "second")).toMatchObject({ status: "disk-full" });
    }
    expect(await c.settle(c.together(0, "p", "k", "n"))).toEqual(["first", "first", "2"]);
  });

  test("no put gets into the reserve beside a get", async () => {
    const c = await clusterWith("k");
    fillAllBut(c, null);
    for (const text of ["one", "two"]) await write(c, 0, "k", text);
    const request = { key: c.key("k"), timeoutMs: 5_000, isBulk: false, hops: 0 };
    const puts: Promise<JobOutcome>[] = [];
    let isRead = false;
    // Each promise brings a put to its node, in time for the write round that follows.
    for (const { store, coordinator } of c.nodes) {
      const stored = store.write.bind(store);
      store.write = (...row) => {
        if (!isRead && puts.length < 20 && awaitsBallot(row[1])) {
          const operation = { ...writeOf(putOf("new")), retry: laneOf(`put ${puts.length}`) };
          puts.push(
            Promise.resolve().then(() => coordinator.atomic.run({ ...request, operation })),
          );
        }
        return stored(...row);
      };
    }
    expect(await c.text(0, "k")).toBe("old");
    isRead = true;
    const statuses = (await c.settle(Promise.all(puts))).map(({ status }) => status);
    expect(statuses).toContain("disk-full");
    expect(statuses).not.toContain("decided");
    expect(await c.text(0, "k")).toBe("old");
  });

  test("an attempt is aborted at a primary without a row", async () => {
    const c = await clusterWith("k");
    let isDead = true;
    c.intercept(0, (_step, key, run) => (isDead && key === "p" ? NEVER : run()));
    void c.begin(0, [c.set("p", "new"), c.set("k", "new")]);
    await c.pass(500);
    isDead = false;
    expect((await c.pending(1, "k"))?.holder).toMatchObject({ primary: "p" });
    fillAllBut(c, null);
    await sweep(c);
    await expectDeletable(c, 1, "k");
  });
});

test("with one owner full and its coordinator dead, a locked key is read and deleted", async () => {
  const c = await clusterWith("p", "k");
  c.intercept(2, (step, _key, run) => (step === "commit" ? NEVER : run()));
  void c.begin(2, [c.set("p", "new"), c.set("k", "new")]);
  await c.pass(200);
  fill(c.node(1));
  const dead = c.node(2).id;
  c.down.add(dead);
  c.drop = (from, to) => (from === dead || to === dead ? "refuse" : "deliver");
  await sweep(c, c.nodes.slice(0, 2));
  expect(await c.text(0, "k")).toBe("old");
  await expectDeletable(c, 0, "k");
});

test("one full owner stores no new value of a transaction", async () => {
  const c = await clusterWith("p", "k");
  fill(c.node(2));
  const valuesThere = () =>
    ["p", "k"].map((key) => {
      const row = c.node(2).store.read(c.key(key));
      return row.state === "record" ? row.record.siblings[0]?.value : null;
    });
  const before = valuesThere();
  expect((await c.transact(0, [c.set("p", "new"), c.set("k", "new")])).status).toBe("committed");
  await c.pass(1_000);
  expect(valuesThere()).toEqual(before);
});
