import { describe, expect, test } from "bun:test";
import { zeros } from "../../../../src/core/base/metrics.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import type { HeldRow } from "../../../../src/replication/watch/confirm-message.ts";
import { Owners } from "../../../../src/replication/watch/coverage.ts";
import { DeadKeys } from "../../../../src/replication/watch/dead-keys.ts";
import { Dispatcher, type Listener } from "../../../../src/replication/watch/dispatcher.ts";
import {
  type HubParts,
  WATCH_COUNTS,
  WATCH_LIMITS,
  type WatchSources,
} from "../../../../src/replication/watch/hub-parts.ts";
import { Pass, sourceScan } from "../../../../src/replication/watch/pass.ts";
import type { PolledRow } from "../../../../src/replication/watch/polled-rows.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { Sources } from "../../../support/watch-sources.ts";

/** Nodes 0, 1 and 2 own every key. The dispatcher runs at node 4, for one watcher. */
function start() {
  const c = new ReplicationCluster(["eu", "eu", "eu", "eu", "eu"], 3);
  const [s, ring] = [new Sources(c), new RebalancingRing(c)];
  ring.give([0, 1, 2]);
  let owners = new Owners(ring.layout, null);
  const hub: HubParts = {
    r: c.node(4).replication,
    clock: c.clock,
    agreedTime: () => ({ passedMs: c.clock.wallMs(), startMs: c.clock.wallMs() }),
    sources: s.services[4] as WatchSources,
    conflictOf: () => "latest",
    graceMs: 0,
    idLifeMs: 0,
    limits: WATCH_LIMITS,
    counts: zeros(WATCH_COUNTS),
    owners: () => owners,
    inTurn: (_, page) => page(),
    report: (error) => {
      throw error;
    },
  };
  const events: string[] = [];
  const watcher: Listener = {
    arrival: 1,
    withValues: true,
    isFull: false,
    deliver: (shared, { shown }) => shared && events.push(shown === null ? "delete" : "put"),
    fallBehind: () => events.push("behind"),
  };
  const dispatcher = new Dispatcher(hub, { arrivals: 1, of: () => [watcher] });
  const move = (next: readonly number[]): void => {
    ring.give(next);
    owners = new Owners(ring.layout, owners);
  };
  const force = (): void => {
    ring.decideOther({ generation: ring.layout.document.generation + 1 });
    owners = new Owners(ring.layout, owners);
  };
  /** Puts the key, and returns the rows that the polls at nodes 0 and 1 bring. */
  const polledPut = async (): Promise<PolledRow[]> => {
    const start = dispatcher.polledRows.start();
    const polls = [0, 1].map(async (of) => {
      const page = await s.ask(4, of, { after: "now", waitMs: 1_000 });
      return { source: c.node(of).id, row: page?.rows[0]?.held as HeldRow, start };
    });
    await s.pass(10);
    await c.put(0, "k", "v");
    return c.settle(Promise.all(polls));
  };
  const deliver = (rows: readonly (PolledRow | null)[], asker: Listener | null = null) => {
    const heads = asker === null ? [s.head(0, "k")] : [];
    const named = { key: c.key("k"), heads, sources: [], held: undefined };
    return c.settle(Promise.all(rows.map((row) => dispatcher.dispatch(named, asker, row))));
  };
  return { c, s, hub, dispatcher, events, watcher, move, force, polledPut, deliver };
}

describe("with the owners out of reach, the polled rows of a majority", () => {
  test("confirm a change", async () => {
    const { s, events, polledPut, deliver } = start();
    const rows = await polledPut();
    s.cut(4);
    expect([await deliver(rows), events]).toEqual([[true, true], ["put"]]);
  });

  for (const [when, next] of [
    ["under the same layout", null],
    // By this order, the generation that voids the row of node 0 would be taken for that of node 3.
    ["after a move to as many owners", [3, 0, 1]],
  ] as const) {
    test(`confirm nothing if one is from a replaced database, ${when}`, async () => {
      const { c, s, events, move, polledPut, deliver } = start();
      const { actor, generation } = c.node(0).replication.actors.own;
      c.node(1).replication.actors.learn(c.node(0).id, { actor, generation: generation + 1 });
      const rows = await polledPut();
      if (next !== null) move(next);
      s.cut(4);
      expect([await deliver(rows), events]).toEqual([[false, false], []]);
    });
  }

  test("confirm nothing without a generation for each owner", async () => {
    const { s, events, polledPut, deliver } = start();
    const rows = (await polledPut()).map((one) => ({
      ...one,
      row: { ...one.row, generations: one.row.generations.slice(1) },
    }));
    s.cut(4);
    expect([await deliver(rows), events]).toEqual([[false, false], []]);
  });
});

// The hub skipped it as already delivered, although its watchers had since read the key as absent.
test("a write that was lost with its owners is delivered again when a copy of it returns", async () => {
  const { c, events, watcher, move, polledPut, deliver } = start();
  const rows = await polledPut();
  await deliver(rows);
  move([3]);
  await deliver([null], watcher);
  c.node(3).store.write(c.key("k"), rows[0]?.row.record as CausalRecord, null);
  await deliver([null]);
  await deliver([null]);
  expect(events).toEqual(["put", "delete", "put"]);
});

test("a read that a forced layout overtakes delivers nothing", async () => {
  const { c, events, force, deliver } = start();
  await c.put(0, "k", "v");
  c.clock.after(0, force);
  expect([await deliver([null]), events]).toEqual([[false], []]);
  expect([await deliver([null]), events]).toEqual([[true], ["put"]]);
});

describe("a dead key in the state", () => {
  /** The key has expired, and these owners have named it. */
  async function named(owners: readonly number[]) {
    const { c, s, hub, dispatcher, move } = start();
    await c.put(0, "k", "v", { expiresAtMs: Math.floor(c.clock.wallMs()) + 100 });
    await s.pass(1_000);
    const scans = owners.map((at) => sourceScan(c.node(at).id, null));
    const pass = new Pass(hub, { ranges: [s.range("", null)], interval: null }, scans, () => true);
    const dead = new DeadKeys({ ...hub, dispatcher });
    const keys = (await c.settle(pass.nextPage())) ?? [];
    const isRead = (): boolean => dead.filter(pass, keys)?.length !== 0;
    return { c, s, dispatcher, move, pass, dead, keys, isRead };
  }

  test("is omitted only on equal heads from a majority of its present owners", async () => {
    expect((await named([0])).isRead()).toBe(true);
    const moved = await named([0, 1]);
    expect(moved.isRead()).toBe(false);
    moved.move([0, 1, 3]);
    expect(moved.isRead()).toBe(true);
    const { c, s, keys, isRead } = await named([0, 1, 2]);
    await c.put(2, "k", "again");
    keys[0]?.heads.splice(2, 1, s.head(2, "k"));
    expect(isRead()).toBe(true);
  });

  test.each([false, true])("is read if it was told before (by a pass: %s)", async (isFromPass) => {
    const { c, dead, isRead } = await named([0, 1, 2]);
    dead.noteTold(c.key("k"), isFromPass);
    if (isFromPass) dead.beginPass();
    expect(isRead()).toBe(true);
  });

  test("is omitted although the running pass has told a key of its slot", async () => {
    const { c, dead, isRead } = await named([0, 1, 2]);
    dead.noteTold(c.key("k"), true);
    expect(isRead()).toBe(false);
  });

  test("is read while an earlier read runs", async () => {
    const { c, dispatcher, keys, isRead } = await named([0, 1, 2]);
    const reads = keys.map((key) => dispatcher.dispatch(key, null));
    expect(isRead()).toBe(true);
    await c.settle(Promise.all(reads));
  });

  test("voids the rows of earlier polls", async () => {
    const { c, dispatcher, polledPut } = start();
    const rows = await polledPut();
    dispatcher.omit(c.key("k"));
    expect(dispatcher.polledRows.usable(c.key("k"), rows).size).toBe(0);
  });

  test("must be listed again, and is then read, if one of a bare majority stops responding", async () => {
    const { c, s, pass, dead, keys, isRead } = await named([0, 1]);
    expect(isRead()).toBe(false);
    s.cut(0);
    await c.settle(pass.nextPage());
    expect(dead.filter(pass, [])).toBeNull();
    expect(dead.filter(pass, keys)).toEqual(keys);
  });
});
