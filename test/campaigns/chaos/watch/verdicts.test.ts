import { expect, test } from "bun:test";
import {
  judgeMap,
  judgeObservations,
  type Lives,
  type Observation,
  UNWRITTEN,
} from "./verdicts.ts";

const LIFE = [
  UNWRITTEN,
  { value: "1", earliestMs: 10, ackedMs: 15 },
  { value: "2", earliestMs: 20, ackedMs: 25 },
  { value: null, earliestMs: 30, ackedMs: 35 },
  { value: "4", earliestMs: 40, ackedMs: 45 },
  // An expiry, and a write without a response.
  { value: null, earliestMs: 70 },
  { value: "5", earliestMs: 50 },
];
const LIVES: Lives = new Map([
  ["k", LIFE],
  ["unordered", null],
]);

const event = (value: string | null, atMs = 99, key = "k"): Observation => ({ atMs, key, value });
const mark = (syncedMs: number, atMs = 99): Observation => ({ atMs, syncedMs });
const verdict = (...seen: Observation[]): string[] =>
  judgeObservations(LIVES, seen).map(({ checker }) => checker);

test("a reader may skip and repeat states", () => {
  expect(verdict(event("1"), event("1"), event(null), event("4"), event(null), event("5"))).toEqual(
    [],
  );
  expect(verdict(event("2", 99, "unordered"), event("1", 99, "unordered"), mark(99))).toEqual([]);
});

test("an older value is a step back, also across a delete or an expiry", () => {
  expect(verdict(event("2"), event("1"))).toEqual(["step back"]);
  expect(verdict(event("2"), event(null), event("2"))).toEqual(["step back"]);
  expect(verdict(event("4"), event(null), event("4"))).toEqual(["step back"]);
  expect(verdict(mark(36), event("2"))).toEqual(["step back"]);
});

test("an absence before its delete or expiry is a step back", () => {
  expect(verdict(event("2", 26), event(null, 29))).toEqual(["step back"]);
  expect(verdict(event("4", 46), event(null, 69))).toEqual(["step back"]);
});

test("a value or key that nobody wrote is a violation", () => {
  expect(verdict(event("3"))).toEqual(["never written"]);
  expect(verdict(event("1", 99, "other"))).toEqual(["never written"]);
});

test("a mark owes exactly the writes that were acknowledged before its time", () => {
  expect(verdict(event("1"), mark(24), event("4"), mark(98))).toEqual([]);
  expect(verdict(mark(16, 17))).toEqual(["mark"]);
  expect(verdict(event("1"), mark(26), event("2"))).toEqual(["mark"]);
  expect(verdict(event("2"), mark(36))).toEqual(["mark"]);
});

test("a final map has no missing, stale or extra key", () => {
  const store = new Map(Object.entries({ same: "1", missing: "1", stale: "2" }));
  const map = new Map(Object.entries({ same: "1", stale: "1", extra: "1" }));
  expect(judgeMap(store, map).map(({ key }) => key)).toEqual(["missing", "stale", "extra"]);
});
