/** Riders and their convoys. folded-write.test.ts has what they share with a proposer's folded write. */
import { describe, expect, test } from "bun:test";
import {
  type PendingMessage,
  settleWith,
} from "../../../../src/cluster/peers/caller/peer-message.ts";
import { PeerError, type WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { encodeResponse } from "../../../../src/cluster/peers/wire/peer-codec.ts";
import { ballotOf, promiseRecord } from "../../../../src/core/atomic/columns.ts";
import { HEAVY_RECORD_BYTES, MESSAGE_LIFE_MS } from "../../../../src/core/base/limits.ts";
import { compileLayout } from "../../../../src/core/layout/active-layout.ts";
import { DiskFullError } from "../../../../src/env/disk.ts";
import { CONVOY, CONVOY_ROWS_MAX } from "../../../../src/replication/atomic/convoy-message.ts";
import type { ChangeOutcome } from "../../../../src/replication/replica/requests.ts";
import { AtomicCluster, KEY } from "../../../support/atomic-cluster.ts";

function healthy(...terms: ConstructorParameters<typeof AtomicCluster>): AtomicCluster {
  return new AtomicCluster(...terms).makeHealthy();
}

const keys = (count: number, prefix = "k"): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** Adds 1 to each key at node 0, in one turn. */
function beginAll(c: AtomicCluster, texts: readonly string[]): Promise<ChangeOutcome[]> {
  return Promise.all(texts.map((text) => c.begin(0, { key: c.key(text) })));
}

async function addAll(c: AtomicCluster, texts: readonly string[]): Promise<unknown[]> {
  const outcomes = await c.settle(beginAll(c, texts));
  await c.pass(10);
  return outcomes.map((one) => (one.status === "added" ? one.value : one.status));
}

/** What node 0 has sent to a peer since the last call: a convoy as the number of its rows. */
function sentTo(c: AtomicCluster, peer = 1): unknown[] {
  const sent = c.node(0).sent.splice(0);
  return sent
    .filter(({ to }) => to === c.node(peer).id)
    .map(({ kind, fields }) => (kind === "convoy" ? CONVOY.operationsIn?.(fields) : kind));
}

function ballotsOf(c: AtomicCluster, text: string): number[] {
  return c.nodes.map(({ store }) => ballotOf(store.rows.get(c.key(text).id)?.record ?? null));
}

function expectEqualRows(c: AtomicCluster, text: string): void {
  const ballots = ballotsOf(c, text);
  expect(ballots[0]).toBeGreaterThan(0);
  expect(new Set(ballots).size).toBe(1);
}

describe("a convoy", () => {
  test("carries the folded and the held writes of a turn in one message", async () => {
    const c = healthy();
    expect(await addAll(c, keys(3))).toEqual([1, 1, 1]);
    expect(sentTo(c)).toEqual([3]);
    expect(await addAll(c, keys(3))).toEqual([2, 2, 2]);
    expect(sentTo(c)).toEqual([3]);
    for (const key of keys(3)) expectEqualRows(c, key);
  });

  test("is split at its most rows", async () => {
    const c = healthy();
    await addAll(c, keys(CONVOY_ROWS_MAX + 2));
    expect(sentTo(c)).toEqual([CONVOY_ROWS_MAX, 2]);
  });

  test("waits for cluster version 9", async () => {
    const c = healthy(3, 3, { holdsClusterVersion: true });
    await addAll(c, keys(2));
    expect(sentTo(c)).toEqual(["foldedWrite", "foldedWrite"]);
  });

  test("leaves out a heavy record", async () => {
    const c = healthy();
    expect(await c.put(0, KEY, "x".repeat(HEAVY_RECORD_BYTES))).toMatchObject({ status: "ok" });
    expect(sentTo(c)).toEqual(["foldedWrite"]);
  });

  test("lives as long as its last rider, but no row travels for longer than a message lifetime", async () => {
    const c = healthy();
    const timeoutOf = async (...timeoutsMs: number[]) => {
      const adds = timeoutsMs.map((timeoutMs) =>
        c.begin(0, { key: c.key(`${timeoutMs}`), timeoutMs }),
      );
      await c.settle(Promise.all(adds));
      return c.node(0).sent.splice(0)[0]?.timeoutMs;
    };
    expect(await timeoutOf(1_000, 3_000)).toBe(3_000);
    expect(await timeoutOf(2_000, 2 * MESSAGE_LIFE_MS)).toBe(MESSAGE_LIFE_MS);
  });
});

describe("the next convoy", () => {
  /** The sizes of the convoys that have left 5 ms after `first`, which gets no response. Two adds follow it. */
  async function sentAfter(c: AtomicCluster, first: number): Promise<unknown[]> {
    c.drop = () => "silence";
    for (const texts of [keys(first), ["x"], ["y"]]) {
      void beginAll(c, texts);
      await c.pass(2);
    }
    return sentTo(c);
  }

  test("waits behind a loaded one, but not for long", async () => {
    const c = healthy();
    expect(await sentAfter(c, 4)).toEqual([4]);
    await c.pass(20);
    expect(sentTo(c)).toEqual([2]);
  });

  test("does not wait behind a small one", async () => {
    expect(await sentAfter(healthy(), 3)).toEqual([3, 1, 1]);
  });

  test("does not wait among distant owners", async () => {
    const c = healthy();
    Object.assign(c.node(0).replication.peerTimes, { distanceMs: () => 2 });
    expect(await sentAfter(c, 4)).toEqual([4, 1, 1]);
  });

  test("does not wait for the slower peer", async () => {
    const c = healthy();
    c.drop = (_from, to) => (to === c.node(2).id ? "silence" : "deliver");
    for (const prefix of ["a", "b"]) {
      void beginAll(c, keys(4, prefix));
      await c.pass(5);
    }
    expect(sentTo(c)).toEqual([4, 4]);
  });
});

describe("a rider", () => {
  test("shares one round with the jobs that arrive with it on its key", async () => {
    const c = healthy();
    for (const sums of [
      [1, 2, 3],
      [4, 5, 6],
    ]) {
      const act = async () => expect(await addAll(c, [KEY, KEY, KEY])).toEqual(sums);
      expect(await c.costOf(act)).toBe("1 writes");
    }
  });

  test("that is under way keeps its round when the key gets another job", async () => {
    const c = healthy();
    const first = c.begin(0);
    await c.pass(0.5);
    expect(sentTo(c)).toEqual([1]);
    const outcomes = await c.settle(Promise.all([first, c.begin(0)]));
    expect(outcomes).toMatchObject([{ value: 1 }, { value: 2 }]);
    expect(sentTo(c)).toEqual(["vote"]);
    expect([c.total("atomicWrites"), c.total("atomicPrepares")]).toEqual([2, 0]);
  });

  test("that both peers refuse does not disturb the others", async () => {
    const c = healthy();
    for (const at of [1, 2]) c.node(at).replication.replica.merge(c.key("k1"), promiseRecord(1));
    expect(await addAll(c, keys(3))).toEqual([1, 1, 1]);
    expect([c.total("atomicWrites"), c.total("atomicPrepares")]).toEqual([4, 1]);
  });

  test.each([[[1]], [[2]], [[1, 2]]])(
    "is sent alone to the peers %j that skip it",
    async (peers) => {
      const c = healthy();
      for (const at of peers) {
        const { handlers } = c.node(at);
        const { convoy } = handlers;
        const lateKeys = new Set([c.key("k1").id]);
        Object.assign(handlers, {
          convoy: (...[fields, context]: Parameters<NonNullable<typeof convoy>>) =>
            convoy?.(fields, { ...context, lateKeys }),
        });
      }
      expect(await addAll(c, keys(3))).toEqual([1, 1, 1]);
      expect(sentTo(c, peers[0])).toHaveLength(2);
      expect(c.total("atomicRoundsLost")).toBe(0);
      expectEqualRows(c, "k1");
    },
  );

  test.each([[[[9, 2]]], [["?"]]])("takes the response %j for no refusal", async (response) => {
    const c = healthy();
    for (const at of [1, 2]) Object.assign(c.node(at).handlers, { convoy: () => response });
    c.drop = (_from, _to, kind) => (kind === "convoy" ? "deliver" : "refuse");
    expect(await c.change(0)).toMatchObject({ status: "quorum-not-reached", indeterminate: true });
  });

  test("keeps its own yes vote when a rival's promise follows it", async () => {
    const c = healthy();
    await c.change(0);
    const added = c.begin(0);
    await c.pass(0.5);
    const rival = promiseRecord(Math.floor(c.clock.wallMs()) + 1);
    for (const at of [0, 1]) c.node(at).replication.replica.merge(c.key(KEY), rival);
    expect(await c.settle(added)).toMatchObject({ status: "added", value: 2 });
    expect(c.total("atomicRoundsLost")).toBe(0);
  });

  test("does not vote here again under a layout that has been replaced", async () => {
    const c = healthy();
    await c.change(0);
    const { replication, store } = c.node(0);
    const [before] = ballotsOf(c, KEY);
    const layout = replication.membership.layout();
    const { write } = store;
    store.write = () => {
      store.write = write;
      const newer = layout && compileLayout(layout.document);
      replication.membership.layout = () => newer;
      throw new DiskFullError("full");
    };
    expect(await c.change(0)).toMatchObject({ status: "added", value: 2 });
    expect(ballotsOf(c, KEY)[0]).toBe(before);
  });

  test("adopts the layout that the slower peer names after the round is won", async () => {
    const c = healthy();
    const response = Promise.withResolvers<WireFields>();
    Object.assign(c.node(2).handlers, { convoy: () => response.promise });
    const adopted: unknown[] = [];
    Object.assign(c.node(0).replication, { adoptRefusal: (one: unknown) => adopted.push(one) });
    expect(await c.change(0)).toMatchObject({ status: "added", value: 1 });
    response.reject(new PeerError("refused", "stale_layout", "Too old", { detail: "newer" }));
    await c.pass(10);
    expect(adopted).toEqual(["newer"]);
  });
});

describe("a peer", () => {
  /** A convoy of two folded writes that has reached nobody, and a way to give it to node 1. */
  async function undelivered() {
    const c = healthy();
    c.drop = () => "silence";
    void beginAll(c, keys(2));
    await c.pass(2);
    const fields = c.node(0).sent[0]?.fields ?? [];
    const context = { from: c.node(0).id, timeoutMs: 1_000, diesMs: Number.POSITIVE_INFINITY };
    const deliver = async (changed: WireFields) =>
      await c.node(1).handlers.convoy?.(changed, context);
    return { c, fields, rows: fields[3] as WireFields, deliver };
  }

  test("names nothing after plain yes votes, and refuses a second copy's folded writes", async () => {
    const { c, fields, deliver } = await undelivered();
    expect(await c.settle(deliver(fields))).toEqual([]);
    expect(await c.settle(deliver(fields))).toEqual(
      [0, 1].map((at) => [at, 1, expect.any(Number)]),
    );
  });

  test("shows its votes if it knows other generations", async () => {
    const { c, fields, deliver } = await undelivered();
    const { actors } = c.node(1).replication;
    actors.learn(c.node(2).id, { actor: actors.own.actor, generation: 2 });
    const response = (await c.settle(deliver(fields))) as WireFields[];
    expect(response.map((one) => one.slice(0, 2))).toEqual([
      [0, 0],
      [1, 0],
    ]);
  });

  test("skips a malformed row alone, and refuses a malformed message", async () => {
    const { c, fields, rows, deliver } = await undelivered();
    for (const bad of [fields.with(2, [1]), fields.with(3, rows.slice(0, 3))])
      expect(await c.failure(deliver(bad))).toMatchObject({ code: "bad_message" });
    const sameTerm = rows.with(3, Number.MAX_SAFE_INTEGER);
    const damaged = sameTerm.with(6, new Uint8Array(1));
    expect(await c.settle(deliver(fields.with(3, damaged)))).toEqual([
      [0, 2],
      [1, 2],
    ]);
    expect(await c.settle(deliver(fields.with(3, sameTerm)))).toEqual([[0, 2]]);
  });
});

test.each([
  { response: [[0, 1, 7]], isRepeated: true, outcome: "timeout" },
  { response: [[0, 2]], isRepeated: true, outcome: "timeout" },
  { response: [[0, 1, 7]], isRepeated: false, outcome: "responded" },
  { response: [], isRepeated: true, outcome: "responded" },
])("a row's refusal proves nothing if the convoy was sent twice: %j", (row) => {
  let outcome = "";
  const message: PendingMessage = {
    ...{ kind: CONVOY, fields: [], bytes: 0, queuedMs: 0, deadlineMs: 0, settled: false },
    resolve: () => {
      outcome = "responded";
    },
    reject: (error) => {
      outcome = error.outcome;
    },
  };
  const body = encodeResponse([0, row.response]);
  settleWith([message], {
    status: 200,
    auth: "",
    body,
    ...(row.isRepeated && { isRepeated: true }),
  });
  expect(outcome).toBe(row.outcome);
});

test("a key is busy for twelve round trips, and then goes to whichever owner is asked", async () => {
  const c = healthy();
  const [first, second, third] = c.order;
  await c.change(first);
  await c.pass(50);
  expect(await c.costOf(() => c.change(second))).toBe("1 forwarded, 1 writes");
  await c.pass(60);
  expect(await c.costOf(() => c.change(third))).toBe("1 writes");
});
