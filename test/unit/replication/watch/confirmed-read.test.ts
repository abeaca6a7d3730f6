import { describe, expect, test } from "bun:test";
import { LARGE_VALUE_BYTES } from "../../../../src/core/base/limits.ts";
import {
  isCovered,
  isSameState,
  type KeyState,
} from "../../../../src/replication/watch/key-state.ts";
import { COUNTERS, Counter, ONE } from "../../../support/counter-requests.ts";
import { done } from "../../../support/hint-cluster.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { type PutOptions, ReplicationCluster } from "../../../support/replication-cluster.ts";
import { Sources } from "../../../support/watch-sources.ts";

/** Nodes 0, 1 and 2 own every key. Nodes 3 and 4 own none. */
function start(options: ConstructorParameters<typeof ReplicationCluster>[2] = {}) {
  const c = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"], 3, options);
  const [s, ring] = [new Sources(c), new RebalancingRing(c)];
  ring.give([0, 1, 2]);
  /** A put that reaches only its coordinator. */
  const putAlone = async (at: number, value: string, more: PutOptions = {}): Promise<void> => {
    s.cut(at);
    await c.put(at, "k", value, { sloppy: false, ...more });
    s.cut();
  };
  const put = async (value: string, more: PutOptions = {}) => {
    const outcome = done(await c.put(0, "k", value, more));
    await s.pass(10);
    return outcome;
  };
  const writes = (at: number) => c.node(at).sent.filter(({ kind }) => kind === "write").length;
  return { c, s, ring, put, putAlone, writes };
}

describe("a confirmed read", () => {
  test("of a settled key takes one round, writes nothing, and shows what a get would", async () => {
    const { c, s, put } = start();
    const { etag } = await put("x".repeat(5_000), { metadata: '{"a":1}' });
    const shown = { etag, valueBytes: 5_000, metadata: '{"a":1}', siblings: 1 };
    expect((await s.confirm(3, "k"))?.shown).toMatchObject(shown);
    expect(c.node(3).sent.map(({ kind }) => kind)).toEqual(["confirm", "confirm", "confirm"]);
    expect((await s.confirm(3, "k", { withValue: false }))?.shown?.value).toBeNull();
    expect(await s.text(3, "other")).toBe("absent");
  });

  test("fails without a majority that counts", async () => {
    const { s, put } = start({ rebuilding: [1] });
    await put("v");
    s.cut(2);
    expect(await s.text(3, "k")).toBe("failed");
  });

  test("returns nothing older than a named head, unless no owner has that any more", async () => {
    const { c, s, put, putAlone } = start();
    await put("old");
    await putAlone(2, "new");
    const named = [s.head(2, "k")];
    s.cut(2);
    expect(await s.text(3, "k", { named })).toBe("failed");
    s.cut();
    c.node(2).store.rows.clear();
    expect(await s.text(3, "k", { named })).toBe("old");
  });

  test("writes back what only a minority has, so that no later one steps back", async () => {
    const { s, put, putAlone } = start();
    await put("old");
    await putAlone(2, "n".repeat(5_000));
    expect(await s.confirm(3, "k", { named: [s.head(2, "k")], withValue: false })).not.toBeNull();
    s.cut(2);
    expect(await s.text(4, "k")).toBe("n".repeat(5_000));
  });

  test("fails if it cannot write back", async () => {
    const { c, s, putAlone } = start();
    await putAlone(0, "v");
    c.drop = (_from, _to, kind) => (kind === "write" ? "refuse" : "deliver");
    expect(await s.text(3, "k")).toBe("failed");
  });

  test("writes to the next owners too while the shard moves", async () => {
    const { c, s, ring, put } = start();
    await put("v");
    ring.begin([2, 3, 4]);
    ring.adopt();
    expect(await s.text(0, "k")).toBe("v");
    const holders = [3, 4].filter((at) => c.node(at).store.rows.size > 0);
    expect(holders.length).toBeGreaterThan(0);
  });

  test("does not count a response from a database that has been replaced", async () => {
    const { c, s, put } = start();
    await put("v");
    const { actor, generation } = c.node(0).replication.actors.own;
    c.node(1).replication.actors.learn(c.node(0).id, { actor, generation: generation + 1 });
    s.cut(2);
    expect(await s.text(3, "k")).toBe("failed");
  });

  test("leaves a large value to read repair, and then describes it", async () => {
    const { s, putAlone, writes } = start();
    await putAlone(0, "x".repeat(LARGE_VALUE_BYTES + 1));
    const named = [s.head(0, "k")];
    expect(await s.text(3, "k", { named })).toBe("failed");
    await s.pass(1_000);
    const before = writes(3);
    const shown = { valueBytes: LARGE_VALUE_BYTES + 1, value: null };
    expect((await s.confirm(3, "k", { named }))?.shown).toMatchObject(shown);
    expect(writes(3)).toBe(before);
  });
});

describe("the state of a key", () => {
  test("follows the newest sibling, or under `siblings` the newest live one", async () => {
    const { s, putAlone } = start();
    await putAlone(0, "first");
    await putAlone(1, "second");
    await putAlone(2, "", { deleted: true, contentType: "" });
    const named = [0, 1, 2].map((at) => s.head(at, "k"));
    expect(await s.text(3, "k", { named, conflict: "majority" })).toBe("absent");
    expect(await s.text(3, "k", { named, conflict: "latest" })).toBe("absent");
    expect(await s.text(3, "k", { named, conflict: "siblings" })).toBe("second");
    expect((await s.confirm(3, "k", { conflict: "siblings" }))?.shown?.siblings).toBe(2);
  });

  test("tells when it expires, and then that it has", async () => {
    const { c, s, put } = start();
    const expiresAtMs = Math.floor(c.clock.wallMs()) + 1_000;
    await put("v", { expiresAtMs });
    const live = (await s.confirm(3, "k")) as KeyState;
    expect(live).toMatchObject({ isExpired: false, nextExpiryMs: expiresAtMs });
    await s.pass(1_000);
    const gone = (await s.confirm(3, "k")) as KeyState;
    expect(gone).toMatchObject({ shown: null, isExpired: true, nextExpiryMs: Infinity });
    expect(isSameState(live, gone)).toBe(false);
  });

  test("covers the heads before it, and a second delete is another state", async () => {
    const { s, put } = start();
    const remove = () => put("", { deleted: true, contentType: "" });
    await remove();
    const first = (await s.confirm(3, "k")) as KeyState;
    expect(first).toMatchObject({ shown: null, isExpired: false });
    expect(isSameState(first, (await s.confirm(1, "k")) as KeyState)).toBe(true);
    await put("v");
    const head = s.head(0, "k");
    await remove();
    const second = (await s.confirm(3, "k")) as KeyState;
    expect([isCovered(first, head), isCovered(second, head)]).toEqual([false, true]);
    expect(isSameState(first, second)).toBe(false);
  });
});

describe("a counter", () => {
  test("shows the sum of all named shares, and keeps it without their coordinators", async () => {
    const { c, s } = start(COUNTERS);
    const k = new Counter(c);
    await k.nextWindow();
    for (const at of [0, 1, 2]) {
      s.cut(at);
      await k.add(c.node(at), 10 ** at, { ...ONE, sloppy: false });
    }
    s.cut();
    expect(await s.text(3, "k", { named: [0, 1, 2].map((at) => s.head(at, "k")) })).toBe("111");
    s.cut(2);
    expect(await s.text(4, "k")).toBe("111");
  });

  test("at an earlier total is in another state, and expires with its window", async () => {
    const { c, s } = start(COUNTERS);
    const k = new Counter(c);
    await k.nextWindow();
    await k.add(c.node(0), 5);
    const before = (await s.confirm(3, "k")) as KeyState;
    await k.add(c.node(0), 1);
    await k.add(c.node(0), -1);
    expect(isSameState(before, (await s.confirm(3, "k")) as KeyState)).toBe(false);
    await k.nextWindow();
    expect(await s.confirm(3, "k")).toMatchObject({ shown: null, isExpired: true });
  });
});
