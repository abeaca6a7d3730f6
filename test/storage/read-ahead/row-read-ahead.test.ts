import { beforeEach, expect, test } from "bun:test";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { type Key, makeKey } from "../../../src/core/base/key.ts";
import { READ_AHEAD_KEYS_MAX, READ_AHEAD_WAIT_MAX_MS } from "../../../src/core/base/limits.ts";
import { createTestHasher } from "../../support/hasher.ts";
import { HeldPages } from "../../support/held-pages.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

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

function start(name: string, keys = ["k"], waitMs = 60_000, skipsLate = false): void {
  void pages.readAhead.before(keys.map(key), "write", waitMs, () => ran.push(name), skipsLate);
}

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

test("an operation that stops waiting takes the earlier ones of its key along, and each runs once", async () => {
  start("patient");
  start("hurried", ["k"], 10);
  await pass(11);
  expect(ran).toEqual(["patient", "hurried"]);
  pages.release();
  await pass(2 * READ_AHEAD_WAIT_MAX_MS);
  expect(ran).toHaveLength(2);
});

test("an operation that skips late keys lets the others wait on", async () => {
  start("patient");
  start("skipping", ["k"], 10, true);
  await pass(11);
  pages.release();
  await pass();
  expect(ran).toEqual(["skipping", "patient"]);
});

test("an operation that throws does not affect the next", async () => {
  const failing = pages.readAhead.before([key("k")], "read", 10, () => JSON.parse("{"));
  const failure = Promise.resolve(failing).catch((error: unknown) => error);
  start("next");
  await pass(11);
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
  await pass(fault === "fail" ? 1 : READ_AHEAD_WAIT_MAX_MS);
  expect(ran).toHaveLength(4);
});

test("nothing is fetched while it is off", async () => {
  pages.times.isOn = false;
  startAllKinds();
  await pass();
  expect([ran.length, pages.asked]).toEqual([4, []]);
});

test("hung fetches count against the limit until they end, and abandoned ones never start", async () => {
  start(
    "many",
    Array.from({ length: 500 }, (_, i) => `k${i}`),
    10,
  );
  for (let i = 0; i < READ_AHEAD_KEYS_MAX && pages.readAhead.isCold(key("k")); i++) {
    void pages.readAhead.window().fill(RANGE);
  }
  await pass(2 * READ_AHEAD_WAIT_MAX_MS);
  start("beyond");
  expect(ran).toEqual(["many", "beyond"]);
  const started = pages.asked.length;
  pages.release();
  await pass();
  expect(pages.asked).toHaveLength(started);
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

test("scans do not wait again while a late fetch has not ended", async () => {
  void pages.readAhead.window().fill(RANGE);
  await pass(READ_AHEAD_WAIT_MAX_MS + 1);
  startAllKinds();
  await pass();
  expect(ran.toSorted()).toEqual(["range", "rows", "window"]);
  pages.release();
  await pass();
  await pages.readAhead.window().fill(RANGE);
  expect(pages.asked).toEqual(["key order", "write k", "key order"]);
});
