import { describe, expect, spyOn, test } from "bun:test";
import type { WireFields } from "../../../../src/cluster/peers/wire/peer-channel.ts";
import { actorIdFromBytes } from "../../../../src/core/base/ids.ts";
import {
  CHANGES_QUESTIONS_MAX,
  CHANGES_RING_IDLE_MS,
  CHANGES_SCAN_SLICE_ROWS,
  CHANGES_SCAN_SLICES_MAX,
  DEAD_RUN_ROWS_MIN,
} from "../../../../src/core/base/limits.ts";
import {
  CHANGES_QUESTION,
  type ChangesPage,
  type ChangesQuestion,
  decodeChangesPage,
  encodeChangesPage,
} from "../../../../src/replication/watch/changes-message.ts";
import { RebalancingRing } from "../../../support/rebalancing-ring.ts";
import { ReplicationCluster } from "../../../support/replication-cluster.ts";
import { keysOf, Sources } from "../../../support/watch-sources.ts";

function start(ringKeys?: number, rebuilding: readonly number[] = []) {
  const c = new ReplicationCluster(["eu", "eu", "eu"], 3, { rebuilding });
  const s = new Sources(c, ringKeys);
  const put = async (...keys: readonly string[]): Promise<void> => {
    for (const key of keys) await c.put(0, key, "v");
  };
  return { c, s, put, store: c.node(0).store };
}

/** The keys of each page. */
async function pagesOf(s: Sources, question: Partial<ChangesQuestion>): Promise<string[]> {
  const pages: string[] = [];
  let page: ChangesPage | undefined;
  do {
    page = await s.page(0, { ...question, afterKey: page?.last ?? null });
    if (page.rows.length > 0) pages.push(keysOf(page)?.join("") ?? "");
  } while (page.last !== null);
  return pages;
}

describe.each([
  ["the ring", 100, false],
  ["a scan, once the ring has overflowed", 2, true],
])("changes from %s", (_, ringKeys, isScanned) => {
  test("are the keys written above the position, once each, in order and in pages", async () => {
    const { s, put, store } = start(ringKeys);
    await put("0", "c");
    const after = await s.page(0, { after: "now" });
    await put("e", "b", "a", "e", "d", "g", "f");
    const scan = spyOn(store, "scan");
    expect(await pagesOf(s, { after, limit: 2 })).toEqual(["ab", "de", "fg"]);
    expect(scan.mock.calls.length > 0).toBe(isScanned);
  });

  test("lie in the ranges, which may overlap and come in any order", async () => {
    const { s, put } = start(ringKeys);
    const after = await s.page(0, { after: "now" });
    await put(..."abcdefg");
    const ranges = [s.range("f", null), s.range("b", "d"), s.range("a", "c"), s.range("e", "e")];
    expect(await pagesOf(s, { after, ranges, limit: 4 })).toEqual(["abcf", "g"]);
  });

  test("name an unreadable row without a head", async () => {
    const { c, s, put, store } = start(ringKeys);
    const after = await s.page(0, { after: "now" });
    await put("a", "b", "c");
    store.unreadable.add(c.key("b").id);
    const { rows } = await s.page(0, { after });
    expect(rows.map(({ head }) => head === null)).toEqual([false, true, false]);
  });

  test("wait for the commit, and leave out what was rolled back", async () => {
    const { c, s, put, store } = start(ringKeys);
    const after = await s.page(0, { after: "now" });
    await put("a", "b", "c");
    store.autoCommit = false;
    store.write(c.key("d"), s.head(0, "a"), null);
    let page: ChangesPage | null = null;
    void s.ask(1, 0, { after }).then((found) => (page = found));
    await s.pass(100);
    expect(page).toBeNull();
    store.rollback();
    await s.pass(10);
    store.commit();
    await s.pass(10);
    expect(keysOf(page)).toEqual(["a", "b", "c"]);
  });
});

describe("a position", () => {
  test("of another database, or ahead of this one, or none, means from the beginning", async () => {
    const { s, put } = start();
    await put("a", "b");
    const own = await s.page(0, { after: "now" });
    expect([keysOf(own), own.isWhole]).toEqual([[], false]);
    const other = { ...own, database: actorIdFromBytes(new Uint8Array(16)) };
    for (const after of [null, other, { ...own, sequence: own.sequence + 1 }]) {
      const page = await s.page(0, { after });
      expect([keysOf(page), page.isWhole]).toEqual([["a", "b"], true]);
    }
  });

  test("is taken before a long scan, which yields between its slices", async () => {
    const { c, s, put, store } = start();
    await put("a");
    const head = s.head(0, "a");
    for (let i = 0; i < CHANGES_SCAN_SLICE_ROWS; i++) store.write(c.key(`k${i}`), head, null);
    const after = { database: store.databaseId, sequence: store.write(c.key("y"), head, null) };
    const sequence = store.write(c.key("z"), head, null);
    store.commit();
    const asked = s.ask(0, 0, { after });
    c.clock.endOfTurn(() => store.write(c.key("b"), head, null));
    const page = await c.settle(asked);
    expect([keysOf(page), page?.sequence]).toEqual([["z"], sequence]);
    expect(keysOf(await s.page(0, { after: page }))).toEqual(["b"]);
  });
});

// Each run counted only as the rows that it named, so one page could visit any number of rows.
test("a state ends its page among many dead runs that are not settled, and misses no row", async () => {
  const { c, s, put, store } = start();
  await put("live", "dead");
  await c.put(0, "dead", "", { deleted: true, contentType: "" });
  const [live, dead] = [s.head(0, "live"), s.head(0, "dead")];
  const runs = Array.from({ length: CHANGES_SCAN_SLICES_MAX + 10 }, (_, at) => `r${100 + at}`);
  for (const run of runs) {
    for (let at = 0; at < DEAD_RUN_ROWS_MIN * 2; at++)
      store.write(c.key(`${run}a${at}`), dead, null);
    store.write(c.key(`${run}c`), live, null);
  }
  const settled = { database: store.databaseId, sequence: store.lastSequence() };
  for (const run of runs) store.write(c.key(`${run}b`), dead, null);
  store.commit();
  const state = { withValues: false, settled, deadAtMs: c.clock.wallMs() };
  const question = { ranges: [s.range("r", "s")], limit: 256, state };
  // The first scan finds the runs.
  await pagesOf(s, question);
  const pages = await pagesOf(s, question);
  expect(pages.length).toBe(2);
  expect(pages.join("")).toBe(runs.map((run) => `${run}b${run}c`).join(""));
});

describe("a long poll", () => {
  test("ends with a write in its ranges, and tells how long it waited", async () => {
    const { c, s, put } = start();
    const poll = s.ask(1, 0, { after: "now", waitMs: 1_000, ranges: [s.range("b", "c")] });
    await put("a", "c");
    await s.pass(300);
    await put("b");
    const page = await c.settle(poll);
    expect(keysOf(page)).toEqual(["b"]);
    expect(Math.floor((page?.waitedMs ?? 0) / 100)).toBe(3);
  });

  test("ends empty after its time, with the newest position", async () => {
    const { c, s, put, store } = start();
    const poll = s.ask(1, 0, { after: "now", waitMs: 1_000, ranges: [s.range("b", "c")] });
    await s.pass(10);
    await put("a");
    const empty = { rows: [], waitedMs: 1_000, sequence: store.lastSequence() };
    expect(await c.settle(poll)).toMatchObject(empty);
  });

  // It returned at once, and the node's own follower asked again without ever yielding to the event loop.
  test("waits although the newest write was rolled back", async () => {
    const { c, s, put, store } = start();
    await put("a");
    const after = await s.page(0, { after: "now" });
    store.autoCommit = false;
    store.write(c.key("b"), s.head(0, "a"), null);
    store.rollback();
    store.lastSequence = () => after.sequence;
    expect((await s.page(0, { after, waitMs: 1_000 })).waitedMs).toBe(1_000);
  });

  test("does not count a jump of the wall clock as time that it waited", async () => {
    const { c, s, put } = start();
    const poll = s.ask(1, 0, { after: "now", waitMs: 1_000 });
    await s.pass(10);
    const clock = new Proxy(c.clock, {
      get: (real, name: "after") =>
        String(name) === "monotonicMs" ? () => real.monotonicMs() + 60_000 : real[name].bind(real),
    });
    Object.assign(c.node(0).replication.env, { clock });
    await put("a");
    expect((await c.settle(poll))?.waitedMs).toBeLessThan(1_000);
  });

  test.each([0, 1])("of node %d is refused if a shard has moved meanwhile", async (at) => {
    const c = new ReplicationCluster(["eu", "eu", "eu", "eu"]);
    const [s, ring] = [new Sources(c), new RebalancingRing(c)];
    const poll = s.ask(at, 0, { after: "now", waitMs: 1_000 });
    await s.pass(10);
    ring.give([1, 2, 3]);
    expect(await c.settle(poll)).toBeNull();
  });

  test("is refused beyond the limit, and when the node stops", async () => {
    const { c, s } = start();
    const question = { after: "now", waitMs: 1_000 } as const;
    const polls = Array.from({ length: CHANGES_QUESTIONS_MAX }, () => s.ask(0, 0, question));
    expect(await c.settle(s.ask(1, 0, question), 100)).toBeNull();
    await s.services[0]?.close();
    expect(new Set(await c.settle(Promise.all(polls), 100))).toEqual(new Set([null]));
  });
});

test("a node listens to its writes only while it is asked", async () => {
  const { s, put, store } = start();
  const listen = spyOn(store, "listenToWrites");
  const isListening = () => typeof listen.mock.calls.at(-1)?.[0] === "function";
  await put("a");
  expect(isListening()).toBe(false);
  await s.page(0);
  await s.pass(CHANGES_RING_IDLE_MS - 1_000);
  const after = await s.page(0);
  await s.pass(CHANGES_RING_IDLE_MS - 1_000);
  expect(isListening()).toBe(true);
  await s.pass(2_000);
  expect(isListening()).toBe(false);
  await put("b");
  expect(keysOf(await s.page(0, { after }))).toEqual(["b"]);
});

test("an interval adds the rows that expire in it, and tells the next expiry", async () => {
  const { c, s } = start();
  const nowMs = Math.floor(c.clock.wallMs());
  for (const [at, key] of [..."abcde"].entries()) {
    await c.put(0, key, "v", { expiresAtMs: nowMs + 1_000 * (at + 1) });
  }
  const after = await s.page(0, { after: "now" });
  await c.put(0, "f", "v");
  const page = await s.page(0, { after, interval: { fromMs: nowMs + 2_000, toMs: nowMs + 3_000 } });
  expect([keysOf(page), page.nextExpiryMs]).toEqual([["b", "c", "f"], nowMs + 4_000]);
});

test("a rebuilding source says so; one that may be a copy, or refuses, is silent", async () => {
  const { c, s } = start(undefined, [1]);
  expect([(await s.page(0)).isRebuilding, (await s.page(1)).isRebuilding]).toEqual([false, true]);
  c.unsure.add(c.node(0).id);
  delete c.node(2).handlers.changes;
  const asked = [s.ask(0, 0), s.ask(1, 0), s.ask(1, 2)];
  expect(await c.settle(Promise.all(asked))).toEqual([null, null, null]);
});

// It counted for a mark, although it had lost an acknowledged write.
test("a source that rebuilds a single row says so for the ranges with that key", async () => {
  const { c, s, put } = start();
  await put("a", "b");
  c.node(0).replication.rebuild.beforeOverwrite(c.key("b"));
  expect((await s.page(0, { ranges: [s.range("a", "c")] })).isRebuilding).toBe(true);
  expect((await s.page(0, { ranges: [s.range("a", "b")] })).isRebuilding).toBe(false);
});

test("a malformed question is refused", () => {
  const good = [1, [1, new Uint8Array(0), null], null, null, null, 0, 1];
  expect(CHANGES_QUESTION.decode(good).limit).toBe(1);
  const faults = [
    [1, []],
    [1, [1]],
    [2, "then"],
    [2, [new Uint8Array(3), 1]],
    [3, [1]],
    [4, [1]],
    [5, 1e9],
    [6, 0],
  ] as const;
  for (const [at, field] of faults) {
    expect(() => CHANGES_QUESTION.decode(good.with(at, field as never))).toThrow("Cannot read");
  }
});

test("a page with a malformed row is refused", async () => {
  const { c, s, put } = start();
  const after = await s.page(0, { after: "now" });
  await put("a");
  const page = encodeChangesPage(await s.page(0, { after, waitMs: 1 }));
  const [namespace, key, good] = page[4] as [number, string, WireFields];
  const question = CHANGES_QUESTION.decode([
    1,
    [1, new Uint8Array(0), null],
    null,
    null,
    null,
    1,
    1,
  ]);
  const { id, replication } = c.node(0);
  const decode = (row: WireFields): ChangesPage =>
    decodeChangesPage(replication.env.hasher, page.with(4, [namespace, key, row]), question, id);
  expect(decode(good).rows[0]?.held?.counts).toBe(true);
  const otherValue = (good[3] as Uint8Array).with(-1, 0);
  const faults = [
    good.with(0, [-1]),
    good.with(1, 1),
    good.with(2, true),
    good.with(3, otherValue),
  ];
  for (const row of [[], good.slice(0, 1), good.slice(0, 2), ...faults]) {
    expect(() => decode(row)).toThrow("Cannot read");
  }
});

describe("the index of expiries", () => {
  test.each([8, 64])(
    "lists what a scan would under overwrites, with a ring of %d",
    async (size) => {
      const { c, s, store } = start(size);
      const baseMs = Math.floor(c.clock.wallMs()) + 60_000;
      const expiries = new Map<string, number>();
      const scan = spyOn(store, "scan");
      let unscanned = 0;
      for (let step = 0; step < 120; step++) {
        const after = await s.page(0, { after: "now" });
        const [changed, expiresAtMs] = [
          `k${(step * 7) % 31}`,
          baseMs + step + ((step * step) % 47),
        ];
        const key = c.key(changed);
        await c.put(0, "model", "v");
        const { context, siblings } = s.head(0, "model");
        store.write(
          key,
          { context, siblings: siblings.map((one) => ({ ...one, expiresAtMs })) },
          null,
        );
        expiries.set(changed, expiresAtMs);
        const toMs = baseMs + step;
        const fromMs = toMs - (step % 10 === 0 ? 30 : 0);
        const question = { after, ranges: [s.range("k", "l")], interval: { fromMs, toMs } };
        const due = [...expiries].filter(
          ([name, at]) => name === changed || (at >= fromMs && at <= toMs),
        );
        scan.mockClear();
        expect(await pagesOf(s, { ...question, limit: 1 })).toEqual(
          due.map(([name]) => name).sort(),
        );
        if (scan.mock.calls.length === 0) unscanned++;
        const { nextExpiryMs } = await s.page(0, question);
        expect(nextExpiryMs).toBeGreaterThan(toMs);
        expect([...expiries.values()].filter((at) => at > toMs && at < nextExpiryMs)).toEqual([]);
      }
      // A bounded index is used up now and then.
      expect(unscanned).toBeGreaterThan(size);
      expect(unscanned).toBeLessThan(115);
    },
  );

  test("is built in pages by one scan for all who ask", async () => {
    const { c, s, store } = start();
    const atMs = Math.floor(c.clock.wallMs()) + 60_000;
    for (const key of "az") await c.put(0, key, "v", { expiresAtMs: atMs });
    await c.put(0, "k", "v");
    for (let n = 10_000; n < 27_000; n++) store.write(c.key(`k${n}`), s.head(0, "k"), null);
    const scan = spyOn(store, "scan");
    const question = { after: "now", interval: { fromMs: atMs, toMs: atMs } } as const;
    expect(await pagesOf(s, question)).toEqual(["a", "z"]);
    expect(await pagesOf(s, question)).toEqual(["az"]);
    expect(scan.mock.calls.length).toBeLessThan(70);
  });
});
