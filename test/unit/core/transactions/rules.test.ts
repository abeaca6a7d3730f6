import { expect, test } from "bun:test";
import type { KeyOperation } from "../../../../src/core/atomic/steps.ts";
import {
  judgeLocks,
  type LockResponse,
  mayWait,
  primaryOf,
} from "../../../../src/core/transactions/rules.ts";

const OWN = { arrivedMs: 10, rank: 5 };
const HELD = { status: "held", revision: 1 } as const;
const FAILED = { status: "failed", failure: { status: "not-a-number" } } as const;

function lockedSince(arrivedMs: number): LockResponse["result"] {
  const holder = { id: "", stamp: 1, primary: "p", progress: 0, arrivedMs, rank: 5 };
  return { status: "locked", holder };
}

function judged(...results: LockResponse["result"][]) {
  const responses = results.map((result, index) => ({ index, result }));
  return judgeLocks(OWN, responses);
}

test("the primary is the first add, or else the first write", () => {
  const add = { op: "add", by: 1, min: null, max: null, expiresAtMs: 0 } as const;
  const primary = (...changes: KeyOperation["change"][]) =>
    primaryOf(changes.map((change) => ({ change })));
  expect(primary({ op: "check" }, { op: "delete" }, add, add)).toBe(2);
  expect(primary({ op: "check" }, { op: "delete" }, { op: "delete" })).toBe(1);
});

test("of two requests exactly the older waits, and none waits for its own attempt", () => {
  for (const younger of [
    { arrivedMs: 11, rank: 0 },
    { arrivedMs: 10, rank: 6 },
  ]) {
    expect([mayWait(OWN, younger), mayWait(younger, OWN)]).toEqual([true, false]);
  }
  expect(mayWait(OWN, OWN)).toBe(false);
});

test("a failed check goes before an older holder, and that before a younger one", () => {
  expect(judged(lockedSince(9), FAILED)).toMatchObject({ next: "reject", index: 1 });
  expect(judged(lockedSince(11), lockedSince(9))).toMatchObject({ next: "give-way", index: 1 });
  expect(judged(HELD, lockedSince(11))).toMatchObject({ next: "wait", index: 1 });
  expect(judged(HELD, HELD)).toEqual({ next: "commit" });
});
