/** Directed schedules for the rules of docs/internals/counters.md. Nothing goes wrong but what a test says. */
import { describe, expect, test } from "bun:test";
import { SIBLINGS_MAX } from "../../../../src/core/base/limits.ts";
import { ALL, COUNTERS, Counter, ONE, WINDOW_MS } from "../../../support/counter-requests.ts";
import { HintCluster } from "../../../support/hint-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import type { FakeNode } from "../../../support/replication-cluster.ts";

type Three = [FakeNode, FakeNode, FakeNode];

/** Three owners a, b and c in three regions, and three other nodes, at the start of a window. */
async function start(options: { readonly rebuilding?: readonly number[] } = {}) {
  const cluster = new HintCluster(undefined, { ...COUNTERS, ...options });
  const { owners, others } = cluster.positions("k");
  const [a, b, c] = owners as Three;
  const k = new Counter(cluster);
  await k.nextWindow();
  /** The node neither sends nor receives while `act` runs. No fallback takes its place. */
  const apart = async (node: FakeNode, act: () => Promise<unknown>): Promise<void> => {
    cluster.also = (from, to, kind) =>
      from === node.id || to === node.id || kind === "hint" ? "refuse" : "deliver";
    await act();
    cluster.also = () => "deliver";
  };
  return { cluster, k, a, b, c, apart, others: others as Three };
}

describe("each coordinator has one share", () => {
  test("concurrent adds through all nodes sum exactly, in one share for each owner", async () => {
    const { cluster, k, a } = await start();
    const adds = cluster.nodes.flatMap((node) => [7, -2, 5].map((by) => k.begin(node, by)));
    const outcomes = await cluster.settle(Promise.all(adds));
    expect(new Set(outcomes.map(({ status }) => status))).toEqual(new Set(["added"]));
    for (const node of cluster.nodes) expect(await k.get(node)).toBe("60");
    expect(k.held(a)).toEqual([20, 20, 20]);
  });

  test("a new epoch begins at 0: the old share may have a later total elsewhere", async () => {
    const { cluster, k, a, b } = await start();
    await k.add(a, 1);
    const old = a.store.rows.get(cluster.key("k").id)?.record;
    await k.add(a, 10);
    // The row is lost, and a repair brings back an old copy.
    a.store.rows.delete(cluster.key("k").id);
    if (old !== undefined) a.replication.replica.merge(cluster.key("k"), old);
    expect(await k.add(a, 100)).toBe(101);
    expect(k.held(b)).toEqual([11, 100]);
    expect(await k.get(b)).toBe("111");
  });

  test("an add is never refused for the number of siblings", async () => {
    const { k, a } = await start();
    for (let starts = 1; starts <= SIBLINGS_MAX + 2; starts++) {
      a.store.mayCountOn = () => false;
      expect(await k.add(a, 1)).toBe(starts);
    }
    expect(k.held(a).length).toBe(SIBLINGS_MAX + 2);
    expect(await k.delete(a)).toBe("ok");
  });

  test("a fallback counts while all owners are away, and hands its share off", async () => {
    const { cluster, k, a, b, c, others } = await start();
    await k.add(a, 1);
    cluster.leave(a, b, c);
    expect([await k.add(others[0], 10), await k.add(others[0], 10)]).toEqual([10, 20]);
    expect(await k.add(others[1], 100)).toBe(120);
    cluster.comeBack(a, b, c);
    await cluster.handOffFor(3_000);
    expect(await k.get(a, ALL)).toBe("121");
  });

  test("an add whose response is lost is not sent to another owner", async () => {
    const { cluster, k, a, others } = await start();
    cluster.also = (_from, _to, kind) => (kind === "forward" ? "lose-answer" : "deliver");
    const outcome = await cluster.settle(k.begin(others[0], 1));
    expect(outcome).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
    // Nor does an owner that has delegated it coordinate it as well.
    cluster.clocksOff.add(a.id);
    expect(await k.add(a, 10)).toBe("quorum-not-reached");
    expect(await k.get(a, ALL)).toBe("11");
  });

  test("an add that missed its quorum counts once when the next one carries it", async () => {
    const { k, a, b, apart } = await start();
    await apart(a, async () => expect(await k.add(a, 1)).toBe("quorum-not-reached"));
    await k.add(a, 10);
    expect(await k.get(b)).toBe("11");
  });

  test("a sum beyond 2^53-1 is refused, also through a forward, until a delete", async () => {
    const { k, a, b, others, apart } = await start();
    await apart(b, async () => {
      await k.add(a, Number.MAX_SAFE_INTEGER);
      await k.add(b, 2, ONE);
    });
    expect(await k.get(a, ALL)).toBe("9007199254740993");
    await k.pass(10);
    expect([await k.add(a, 1), await k.add(others[0], 1)]).toEqual([
      "not-a-number",
      "not-a-number",
    ]);
    await k.delete(a);
    expect(await k.add(a, 3)).toBe(3);
  });

  test("shares move with their shard, and old and new owners count side by side", async () => {
    const { cluster, k } = await start();
    const ring = new RebalancingRing(cluster);
    ring.give([0, 1, 2]);
    ring.adopt();
    await k.add(cluster.node(0), 1);
    ring.begin([1, 3, 4]);
    ring.adopt();
    await k.add(cluster.node(0), 10);
    await k.add(cluster.node(3), 100);
    ring.switch();
    ring.adopt();
    await k.add(cluster.node(3), 1_000, { isBulk: true });
    ring.end();
    ring.adopt();
    await k.add(cluster.node(0), 10_000);
    expect(k.held(cluster.node(4)).reduce((sum, total) => sum + total)).toBe(11_111);
  });
});

describe("windows", () => {
  test("end at multiples of their length, and the next add begins at 0 in its column", async () => {
    const { cluster, k, a } = await start();
    const endMs = cluster.clock.wallMs() + WINDOW_MS;
    await k.pass(WINDOW_MS / 2);
    expect(await cluster.settle(k.begin(a, 5))).toMatchObject({ value: 5, expiresAtMs: endMs });
    await k.nextWindow();
    expect(await k.get(a)).toBeNull();
    expect(await k.add(a, 1)).toBe(1);
    expect(await k.get(a)).toBe("1");
    expect(a.replication.counters.counterShares).toBe(1);
  });

  test("an add replaces the shares and reversals of ended windows", async () => {
    const { k, a, b, c } = await start();
    for (const node of [a, b, c]) await k.add(node, 5);
    await k.delete(a);
    await k.nextWindow();
    await k.add(b, 1);
    expect(k.held(c)).toEqual([1]);
  });
});

describe("a delete writes reversals", () => {
  test("adds that it has not seen survive, without the total before them", async () => {
    const { k, a, b, apart } = await start();
    await k.add(a, 5);
    await apart(a, async () => {
      expect(await k.delete(b)).toBe("ok");
      expect(await k.get(b)).toBeNull();
      expect(await k.add(a, 1, ONE)).toBe(6);
    });
    expect(await k.get(b, ALL)).toBe("1");
  });

  test("two concurrent deletes subtract once", async () => {
    const { k, a, b, c, apart } = await start();
    await k.add(a, 5);
    await apart(b, async () => [await k.delete(b, ONE), await k.delete(c)]);
    await k.add(a, 1);
    expect(await k.get(a, ALL)).toBe("1");
  });

  test("it reads first, so it removes acknowledged adds that its node has missed", async () => {
    const { k, a, b, c, apart, others } = await start();
    for (const deleter of [c, others[0]]) {
      await apart(c, () => k.add(a, 5));
      expect(await k.delete(deleter)).toBe("ok");
      expect(await k.get(b, ALL)).toBeNull();
    }
  });

  test("an owner that has lost its rows does not delete by what it sees alone", async () => {
    const placed = await start();
    const { k, a, b, c, apart } = await start({
      rebuilding: [placed.cluster.nodes.indexOf(placed.c)],
    });
    await apart(c, () => k.add(a, 5));
    await k.add(c, 1, ONE);
    await apart(c, async () => expect(await k.delete(c, ONE)).toBe("quorum-not-reached"));
    expect(await k.delete(c, ONE)).toBe("ok");
    expect(await k.get(b)).toBeNull();
  });

  test("fallbacks alone neither delete nor report a deleted key", async () => {
    const { cluster, k, a, b, c, others } = await start();
    cluster.leave(b, c);
    await k.add(a, 5);
    await k.delete(a);
    cluster.leave(a);
    expect(cluster.hints("k")).toHaveLength(2);
    for (const node of others) {
      expect(await k.get(node, ONE)).toBe("quorum-not-reached");
      expect(await k.delete(node, ONE)).toBe("quorum-not-reached");
    }
  });

  test("a sum of 0 is present, a deleted key is not, and lists agree", async () => {
    const { cluster, k, a, b } = await start();
    const listed = async () => {
      const { namespace, timeoutMs, conflict } = cluster.getRequest("k");
      const range = { start: new Uint8Array(0), end: null, reverse: false, limit: 10 };
      const request = { namespace, timeoutMs, session: null, conflict, ...range };
      const page = await cluster.settle(b.coordinator.list(request));
      return page.status === "ok" ? page.keys : page.status;
    };
    expect(await k.delete(a)).toBe("ok");
    expect(k.held(a)).toEqual([]);
    await k.add(a, 100);
    await k.add(b, -100);
    expect(await k.get(a)).toBe("0");
    expect(await listed()).toMatchObject([{ name: "k", metadata: "", valueBytes: 1 }]);
    await k.delete(a);
    expect([await k.get(a), await listed()]).toEqual([null, []]);
  });
});

test("a put, a condition or a bound changes no counter", async () => {
  const { cluster, k, a } = await start();
  await k.add(a, 1);
  const bounded = { op: "add", by: 1, min: null, max: 1, expiresAtMs: 0 } as const;
  const refused = [
    (await cluster.putAt(a, "k", "5")).status,
    await k.delete(a, { ifMatch: { tags: ['"x"'] } }),
    await k.add(a, 1, { change: bounded }),
    await k.add(a, 1, { change: { op: "take" } }),
  ];
  expect(refused).not.toContain("ok");
  expect(await k.get(a, ALL)).toBe("1");
});
