import { describe, expect, test } from "bun:test";
import {
  ballotOf,
  promiseOf,
  promiseRecord,
  TERM_STEPS,
} from "../../../../src/core/atomic/columns.ts";
import { ATOMIC_COLD_MS } from "../../../../src/core/base/limits.ts";
import { type ActiveLayout, compileLayout } from "../../../../src/core/layout/active-layout.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import { castPromise } from "../../../../src/replication/atomic/folded-write.ts";
import { type Route, routeOf } from "../../../../src/replication/routing/route.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";
import { fillDisk } from "../../../support/replication-cluster.ts";

const TWO_ROUNDS = "1 prepares, 1 writes";
const NOT_DONE = { status: "quorum-not-reached", indeterminate: false };

function clusterOf(holdsClusterVersion: boolean) {
  return (...[nodes, copies, options]: ConstructorParameters<typeof AtomicCluster>) =>
    new AtomicCluster(nodes, copies, { ...options, holdsClusterVersion }).makeHealthy();
}

/** A lone job is a rider from cluster version 9 on, and otherwise has a proposer. */
const WAYS = [
  { fold: "convoy", held: "convoy", healthy: clusterOf(false) },
  { fold: "foldedWrite", held: "vote", healthy: clusterOf(true) },
];

function rowAt(c: AtomicCluster, at: number): CausalRecord | null {
  return c.node(at).store.rows.get(c.key(KEY).id)?.record ?? null;
}

function kindsSentBy(c: AtomicCluster, at: number): string[] {
  return c.node(at).sent.map(({ kind }) => kind);
}

/** The first owner writes twice, and the second owner misses the second write. Then the key becomes cold. */
async function leaveSecondBehind(c: AtomicCluster): Promise<void> {
  const [first, second] = c.order;
  await c.change(first);
  c.drop = (_from, to) => (to === c.node(second).id ? "refuse" : "deliver");
  await c.change(first);
  await c.pass(2 * ATOMIC_COLD_MS);
  c.drop = () => "deliver";
}

describe.each(WAYS)("with $fold, one round", ({ fold, held, healthy }) => {
  test("writes a new key and a cold one at any owner, and leaves all owners with the same row", async () => {
    const c = healthy();
    for (const at of [...c.order, 0]) {
      expect(await c.costOf(() => c.change(at))).toBe("1 writes");
      expect([rowAt(c, 1), rowAt(c, 2)]).toEqual([rowAt(c, 0), rowAt(c, 0)]);
      await c.pass(2 * ATOMIC_COLD_MS);
    }
    expect(await c.text(0)).toBe("4");
  });

  test("also gives its node the term", async () => {
    const c = healthy();
    await c.change(0);
    expect(await c.costOf(() => c.change(0))).toBe("1 writes");
    expect(kindsSentBy(c, 0)).toEqual([fold, fold, held, held]);
  });

  test("is enough if one peer refuses, which then gets an ordinary write", async () => {
    for (const rebuilding of [1, 2]) {
      const c = healthy(3, 3, { rebuilding: [rebuilding] });
      expect(await c.costOf(() => c.change(0))).toBe("1 writes");
      expect(kindsSentBy(c, 0)).toEqual([fold, fold, "vote"]);
      expect(rowAt(c, rebuilding)).toEqual(rowAt(c, 0));
    }
  });

  test("is enough if the proposer's disk fills up after its promise", async () => {
    const c = healthy();
    c.drop = () => {
      fillDisk(c.node(0));
      return "deliver";
    };
    expect(await c.costOf(() => c.change(0))).toBe("1 writes");
    expect(ballotOf(rowAt(c, 0))).toBe(0);
  });
});

describe.each(WAYS)("with $fold, the two ordinary rounds are used", ({ fold, healthy }) => {
  const troubles: Record<string, (c: AtomicCluster) => unknown> = {
    "a peer is down": (c) => c.down.add(c.node(1).id),
    "a peer is overdue": (c) => Object.assign(c.node(0).replication.peerTimes, OVERDUE),
    "a peer's disk is slow": (c) => c.slowDisks.add(c.node(1).id),
    "the local disk is slow": (c) => c.slowDisks.add(c.node(0).id),
    "the local disk is stalled": (c) => Object.assign(c.node(0).store, { isStalled: true }),
    "the local disk is nearly full": (c) => Object.assign(c.node(0).store, { isTight: true }),
    "the deadline leaves no time to repeat it": (c) =>
      Object.assign(c.node(0).replication.peerTimes, { distanceMs: () => 600 }),
    "a promise is open": (c) => c.node(0).replication.replica.merge(c.key(KEY), promiseRecord(1)),
  };
  const OVERDUE = { isOverdue: () => true };

  test.each(Object.keys(troubles))("if %s", async (name) => {
    const c = healthy();
    troubles[name]?.(c);
    expect(await c.costOf(() => c.change(0))).toBe(TWO_ROUNDS);
    expect(c.total("atomicFolded")).toBe(0);
  });

  test.each([1, 2, 4, 5])("with %d owners", async (owners) => {
    const c = healthy(owners, owners);
    expect(await c.costOf(() => c.change(0))).toBe(TWO_ROUNDS);
  });

  test("if another owner has just written the key", async () => {
    const c = healthy();
    const [first, second] = c.order;
    await c.change(second);
    expect(await c.costOf(() => c.change(first))).toBe(TWO_ROUNDS);
  });

  test("if the local fsync hangs, and the peers then decide alone", async () => {
    const c = healthy();
    c.node(0).store.autoCommit = false;
    expect(await c.change(0)).toMatchObject({ status: "added", value: 1 });
    expect(kindsSentBy(c, 0)).not.toContain(fold);
  });

  test("if the layout changes while the promise is synced", async () => {
    const c = healthy();
    const { store, replication } = c.node(0);
    store.autoCommit = false;
    const added = c.begin(0);
    await c.pass(5);
    const layout = replication.membership.layout();
    const newer = layout && compileLayout(layout.document);
    replication.membership.layout = () => newer;
    store.autoCommit = true;
    store.commit();
    expect(await c.settle(added)).toMatchObject({ status: "added", value: 1 });
    expect(kindsSentBy(c, 0)).not.toContain(fold);
  });
});

describe.each(WAYS)("with $fold, a folded write that both peers refuse", ({ fold, healthy }) => {
  test("is repeated from their row, so a condition is not judged by the local one", async () => {
    const c = healthy();
    const [, second] = c.order;
    await leaveSecondBehind(c);
    const change = { op: "add", by: -2, min: 0, max: null, expiresAtMs: 0 } as const;
    expect(await c.change(second, { change })).toMatchObject({ status: "added", value: 0 });
    expect(kindsSentBy(c, second)).toEqual([fold, fold, "vote", "vote", "vote"]);
  });

  test("leaves nothing at the peers, and fails for certain if they then go silent", async () => {
    const c = healthy();
    const [first, second] = c.order;
    await leaveSecondBehind(c);
    const before = rowAt(c, first);
    c.drop = (_from, _to, kind) => (kind === fold ? "deliver" : "refuse");
    expect(await c.change(second)).toMatchObject(NOT_DONE);
    expect(c.node(second).replication.counters.atomicFolded).toBe(1);
    expect(rowAt(c, first)).toBe(before);
  });

  test("fails for certain if no connection was made", async () => {
    const c = healthy();
    c.drop = () => "refuse";
    expect(await c.change(0)).toMatchObject(NOT_DONE);
    expect(c.total("atomicFolded")).toBe(1);
  });

  test.each([
    ["the peers know that the proposer's", [1, 2], [0]],
    ["the proposer knows that their", [0], [1, 2]],
  ])("is the result if %s database has been replaced", async (_, knowers, replaced) => {
    const c = healthy();
    const ids = replaced.map((at) => c.node(at).id);
    for (const at of knowers) {
      const { actors } = c.node(at).replication;
      for (const id of ids) actors.learn(id, { actor: actors.own.actor, generation: 2 });
    }
    c.drop = (_from, _to, kind) => (kind === fold ? "deliver" : "refuse");
    expect(await c.change(0)).toMatchObject(NOT_DONE);
    expect([c.total("atomicFolded"), rowAt(c, 1), rowAt(c, 2)]).toEqual([1, null, null]);
  });

  test("reports their full disks", async () => {
    const c = healthy();
    for (const at of [1, 2]) fillDisk(c.node(at));
    expect(await c.change(0)).toMatchObject({ status: "disk-full" });
    expect(await c.text(0)).toBeNull();
  });

  test("gets a term above a reap horizon that only they know", async () => {
    const c = healthy();
    const term = Math.floor(c.clock.wallMs()) + 3_600_000;
    for (const at of [1, 2]) {
      Object.assign(c.node(at).replication, { reapHorizon: () => term * TERM_STEPS });
    }
    expect(await c.change(0)).toMatchObject({ status: "added", value: 1 });
    expect(promiseOf(rowAt(c, 0))).toBeGreaterThan(term);
  });
});

describe.each(WAYS)("with $fold, a folded write without a response", ({ fold, healthy }) => {
  test("takes effect once", async () => {
    const c = healthy();
    c.drop = (_from, _to, kind) => (kind === fold ? "lose-answer" : "deliver");
    expect(await c.change(0)).toMatchObject({ status: "added", value: 1 });
    expect(await c.text(1)).toBe("1");
  });

  test("is indeterminate while the peers stay silent, even if one has refused", async () => {
    const c = healthy();
    c.drop = (_from, to) => (to === c.node(1).id ? "refuse" : "silence");
    expect(await c.change(0)).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    expect(ballotOf(rowAt(c, 0))).toBe(0);
  });
});

describe.each(WAYS)("with $fold", ({ healthy }) => {
  test("a node that stops before a peer has accepted does not write to its store", async () => {
    const c = healthy();
    c.drop = () => {
      c.node(0).coordinator.atomic.close();
      return "deliver";
    };
    await c.change(0);
    expect(ballotOf(rowAt(c, 1))).toBeGreaterThan(0);
    expect(ballotOf(rowAt(c, 0))).toBe(0);
  });

  // Closing a store syncs it, which ends the wait for the promise. A read of the closed store is fatal.
  test.each([
    ["a folded write", 3],
    ["a prepare round", 1],
  ])(
    "a node that stops while it syncs the promise of %s does not read its store",
    async (_, owners) => {
      const c = healthy(owners, owners);
      const { store, coordinator } = c.node(0);
      store.autoCommit = false;
      const added = c.begin(0);
      await c.pass(5);
      expect(promiseOf(rowAt(c, 0))).toBeGreaterThan(0);
      coordinator.atomic.close();
      store.commit();
      store.read = () => {
        throw new Error("The store is closed");
      };
      expect(await c.settle(added)).toMatchObject(NOT_DONE);
    },
  );
});

test("a peer refuses a folded write that is malformed, or arrives twice", async () => {
  const c = clusterOf(true)();
  await c.change(0);
  const fields = c.node(0).sent[0]?.fields ?? [];
  const context = { from: c.node(0).id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
  const refusalOf = (changed: typeof fields) =>
    c.failure((async () => await c.node(1).handlers.foldedWrite?.(changed, context))());
  expect(await refusalOf(fields)).toMatchObject({ code: "premise_failed" });
  for (const bad of [
    fields.with(5, ballotOf(rowAt(c, 0))),
    fields.with(6, [1]),
    fields.slice(0, 6),
  ]) {
    expect(await refusalOf(bad)).toMatchObject({ code: "bad_message" });
  }
});

// The proposer chooses its term above its row's promise, but a read of the row can fail once.
test("the proposer does not promise itself a term that it has promised before", () => {
  const c = new AtomicCluster();
  const r = c.node(0).replication;
  const key = c.key(KEY);
  const route = routeOf(r.membership.layout() as ActiveLayout, key) as Route;
  const promise = (term: number) => castPromise(r, key, route, term);
  r.replica.merge(key, promiseRecord(7));
  expect(promise(6)).toBeNull();
  expect(promise(7)).toBeNull();
  expect(promise(8)).toMatchObject({ vote: { before: 7, promise: 8 } });
});
