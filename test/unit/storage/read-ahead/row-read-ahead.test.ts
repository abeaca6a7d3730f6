import { beforeEach, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../../../src/core/base/key.ts";
import { READ_AHEAD_KEYS_MAX, READ_AHEAD_STALL_MS } from "../../../../src/core/base/limits.ts";
import type { FetchWait } from "../../../../src/storage/contract/read-ahead.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { HeldPages } from "../../../support/held-pages.ts";
import { VirtualClock } from "../../../support/virtual-clock.ts";

const hasher = await createTestHasher();
const key = (text: string): Key => makeKey(hasher, parseNamespaceId(1), text);
const RANGE = { namespace: 1, start: new Uint8Array(0), end: null, reverse: false };
let clock: VirtualClock;
let pages: HeldPages;
let ran: string[];

beforeEach(() => {
  clock = new VirtualClock();
  pages = new HeldPages(clock);
  ran = [];
});

const pass = (ms = 1): Promise<void> => clock.run(clock.monotonicMs() + ms);

/** Notes the operation in `ran`, with the number of its late keys if there are any. */
function start(name: string, keys = ["k"], terms: Partial<FetchWait> = {}): void {
  const wait = { queue: "replicas", maxMs: 60_000, ...terms } as const;
  void pages.readAhead.before(keys.map(key), "write", wait, (late) =>
    ran.push(late === null ? name : `${name}: ${late.size} late`),
  );
}

const many = (count: number, prefix = "k"): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`);

/** The disk keeps reading pages, but each takes a second. */
const fallBehind = (): void => pages.keepReading(100, 1_000);

function startAllKinds(): void {
  const { readAhead } = pages;
  start("request");
  void readAhead.range(RANGE, 10, 60_000).then(() => ran.push("range"));
  void readAhead.rows(["row", "cached"], "read", key).then(() => ran.push("rows"));
  const window = readAhead.window();
  void window.fill(RANGE).then(() => ran.push("window"));
}

test("operations of one key share a fetch and keep their order, also if read-ahead ends meanwhile", async () => {
  start("first");
  start("second");
  pages.times.isOn = false;
  start("third");
  await pass();
  expect([ran, pages.asked]).toEqual([[], ["write k"]]);
  pages.release();
  await pass();
  expect(ran).toEqual(["first", "second", "third"]);
  expect(pages.readAhead.isActive).toBe(false);
});

test("an operation that stops waiting does not get its row, the others wait on, and each runs once", async () => {
  start("patient");
  start("hurried", ["k", "cached"], { maxMs: 10 });
  await pass(11);
  expect(ran).toEqual(["hurried: 1 late"]);
  pages.release();
  await pass(2 * READ_AHEAD_STALL_MS);
  expect([ran, pages.readAhead.lateOperations]).toEqual([["hurried: 1 late", "patient"], 1]);
});

test("an operation that may not wait fetches nothing", () => {
  start("copy", ["k"], { maxMs: 0 });
  expect([ran, pages.asked]).toEqual([["copy: 1 late"], []]);
});

test("no kind of work reads on the event loop while the disk is only slow", async () => {
  fallBehind();
  startAllKinds();
  await pass(30_000);
  expect(ran).toEqual([]);
  pages.release();
  await pass();
  expect([ran.length, pages.readAhead.hungFetches]).toEqual([4, 0]);
});

test("a list whose fetch is late must not scan, and other scans are still fetched", async () => {
  fallBehind();
  const isFetched = pages.readAhead.range(RANGE, 10, 2_000);
  await pass(2_001);
  expect(await isFetched).toBe(false);
  void pages.readAhead.rows(["row"], "write", key).then(() => ran.push("rows"));
  await pass();
  expect([ran, pages.asked]).toEqual([[], ["key order", "write row"]]);
});

test("a fetch that hangs while others end holds its key for a second", async () => {
  pages.keepReading(1, 1);
  start("first");
  await pass(READ_AHEAD_STALL_MS - 1);
  start("second");
  expect(ran).toEqual([]);
  await pass(2);
  expect([ran, pages.readAhead.hungFetches]).toEqual([["first", "second"], 1]);
  start("third");
  expect(pages.asked).toEqual(["write k", "write k"]);
});

test("a pause of the process is no stall of the disk", async () => {
  start("waiting");
  const now = clock.monotonicMs.bind(clock);
  await pass(READ_AHEAD_STALL_MS / 2 - 1);
  clock.monotonicMs = () => now() + 10 * READ_AHEAD_STALL_MS;
  await clock.run(now() + 2);
  expect(ran).toEqual([]);
});

test("a disk with four times too much work stays fully used, and the rest is refused at once", async () => {
  // 64 fetches of 64 ms at once make one key in each ms.
  Object.assign(pages, { isHolding: false, fetchMs: 64 }).keepReading(1, 16);
  const outcomes = { served: 0, refusedAtOnce: 0, refusedLater: 0 };
  for (let ms = 0; ms < 3_000; ms += 4) {
    for (const keys of [0, 1].map((n) => many(8, `${ms}.${n}.`).map(key))) {
      const beganMs = clock.monotonicMs();
      void pages.readAhead.before(keys, "write", { queue: "replicas", maxMs: 1_000 }, (late) => {
        if (late === null) outcomes.served += keys.length;
        else outcomes[clock.monotonicMs() === beganMs ? "refusedAtOnce" : "refusedLater"]++;
      });
    }
    await pass(4);
  }
  expect(outcomes.served).toBeGreaterThan(2_800);
  expect([outcomes.refusedAtOnce > 1_000, outcomes.refusedLater]).toEqual([true, 0]);
});

test("a client does not wait behind the backlog of replicas, even for a key in it", async () => {
  Object.assign(pages, { isHolding: false, fetchMs: 10 });
  start("backlog", many(1_000));
  start("client", ["k999", "other"], { queue: "clients" });
  await pass(11);
  expect(ran).toEqual(["client"]);
  await pass(200);
  expect([ran, pages.asked.length]).toEqual([["client", "backlog"], 1_001]);
});

test("a full queue refuses new keys, and does not read them on the event loop", () => {
  start("backlog", many(READ_AHEAD_KEYS_MAX + 64));
  start("beyond");
  start("joining", ["k100"]);
  expect(ran).toEqual(["beyond: 1 late"]);
});

test.each([
  ["dropped if it has given up", { maxMs: 10 }, 64],
  ["kept if it will ask again", { splitAfterMs: 10 }, 100],
])("the queued fetches of an operation are %s", async (_, terms, fetched) => {
  start("many", many(100), terms);
  await pass(11);
  pages.release();
  await pass();
  expect([ran, pages.asked.length]).toEqual([["many: 100 late"], fetched]);
  expect(pages.readAhead.isFetching(key("k99"))).toBe(false);
});

test("an operation that throws does not affect the next", async () => {
  const wait = { queue: "clients", maxMs: 10 } as const;
  const failing = pages.readAhead.before([key("k")], "read", wait, () => JSON.parse("{"));
  const failure = Promise.resolve(failing).catch((error: unknown) => error);
  start("next");
  pages.release();
  await pass();
  expect(ran).toEqual(["next"]);
  expect(await failure).toBeInstanceOf(SyntaxError);
});

test("a cached key does not wait for a cold one", () => {
  start("cold");
  start("cached", ["cached"]);
  expect(ran).toEqual(["cached"]);
});

test.each(["fail", "hang"])("all kinds of work go on when fetches %s", async (fault) => {
  startAllKinds();
  await pass();
  expect([ran, pages.asked]).toEqual([[], ["write k", "key order", "read row", "key order"]]);
  if (fault === "fail") pages.release(new Error("EIO"));
  await pass(fault === "fail" ? 1 : READ_AHEAD_STALL_MS + 1);
  expect(ran).toHaveLength(4);
});

test("nothing is fetched while it is off", async () => {
  pages.times.isOn = false;
  startAllKinds();
  await pass();
  expect([ran.length, pages.asked]).toEqual([4, []]);
});

test("hung fetches count against the limit until they end", async () => {
  pages.keepReading(100, 0);
  for (let i = 0; i < READ_AHEAD_KEYS_MAX; i++) void pages.readAhead.window().fill(RANGE);
  await pass(2 * READ_AHEAD_STALL_MS);
  start("beyond");
  expect(ran).toEqual(["beyond"]);
  pages.release();
  await pass();
  expect(pages.readAhead.isCold(key("k"))).toBe(true);
});

test("closing runs the waiting requests, and stops background work", async () => {
  start("waiting");
  const background = pages.readAhead.rows(["row"], "read", key).catch((error: unknown) => error);
  pages.readAhead.close();
  start("late");
  expect(ran).toEqual(["waiting", "late"]);
  pages.release();
  expect(await background).toBeInstanceOf(Error);
});

test("slices stay within the fetched rows, and the next rows are fetched once those are used", async () => {
  pages.release();
  const window = pages.readAhead.window();
  const taken: number[] = [];
  while (taken.length < 3) {
    await window.fill(RANGE, 10);
    taken.push(window.take(7));
  }
  expect([taken, pages.asked.length]).toEqual([[7, 3, 7], 2]);
});

test.each([1, 7, 50])(
  "slices that look at 50 rows and advance by %d find them fetched, in few fetches",
  async (step) => {
    const fetched: number[] = [];
    const readRange = ({ start: [first = 0] }: typeof RANGE, length: number): Promise<unknown> =>
      Promise.resolve(fetched.push(...Array.from({ length }, (_, i) => first + i)));
    const readAhead = Object.assign(pages, { readRange }).readAhead.overlapping(1, null, 50);
    for (let at = 0, seen = 0; at < 200; seen = at + 49, at += step) {
      await readAhead(Uint8Array.of(at), Uint8Array.of(seen));
      expect(fetched).toContain(at + 49);
    }
    expect(fetched.length).toBeLessThan(350);
  },
);

/** Lets one scan after another hang, while no page arrives. */
async function stall(times: number): Promise<void> {
  for (let i = 0; i < times; i++) {
    void pages.readAhead.window().fill(RANGE);
    await pass(READ_AHEAD_STALL_MS + 1);
  }
}

test("one hung fetch does not end read-ahead", async () => {
  await stall(1);
  startAllKinds();
  await pass();
  expect(ran).toEqual([]);
});

test.each([
  ["a page arrives", async () => void pages.pagesRead++],
  ["it is time for another try", () => pass(5_000)],
])("after two stalls in a row nothing waits, until %s", async (_, recover) => {
  await stall(2);
  startAllKinds();
  await pass();
  expect([ran.length, pages.asked.length]).toEqual([4, 2]);
  await recover();
  expect(pages.readAhead.isCold(key("k"))).toBe(true);
});

test("after two stalls in a row the queued operations run too, instead of hanging in turn", async () => {
  for (const name of many(1_000)) start("served", [name], { maxMs: 3_750 });
  await pass(4_000);
  expect([ran.length, new Set(ran)]).toEqual([1_000, new Set(["served"])]);
  expect(pages.asked.length).toBe(128);
});
