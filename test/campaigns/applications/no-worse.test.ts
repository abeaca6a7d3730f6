import { expect, test } from "bun:test";
import type { Call, Items } from "../../support/applications/history.ts";
import { judgeAsReleased } from "./no-worse.ts";

const KEY = { key: "k", via: "update" };

/** Reads from `start` to `readEnd`, and then writes until `end`. */
function update(id: number, start: number, readEnd: number, end: number): Call[] {
  return [
    { ...KEY, kind: "read", start, end: readEnd, values: [], shows: "all" },
    { ...KEY, kind: "append", id, start: readEnd + 1, end, outcome: "acknowledged" },
  ];
}

function rulesBroken(calls: readonly Call[], ...values: Items[]): string[] {
  const final: Call = { ...KEY, kind: "read", start: 100, end: 101, values, shows: "final" };
  return judgeAsReleased([...calls, final]).map(({ rule }) => rule);
}

test("a first write may be lost to another that found the key missing too", () => {
  expect(rulesBroken([...update(1, 1, 3, 5), ...update(2, 2, 6, 8)], [2])).toEqual([]);
});

test("a first write without a rival must be kept", () => {
  expect(rulesBroken([...update(1, 1, 2, 4), ...update(2, 5, 6, 8)], [2])).toEqual(["lost-update"]);
});

test("later writes must be kept, also after the first ones have overlapped", () => {
  const first = [...update(1, 1, 3, 5), ...update(2, 2, 6, 8)];
  const calls = [...first, ...update(3, 10, 12, 16), ...update(4, 11, 14, 17)];
  expect(rulesBroken(calls, [2, 3], [2, 4])).toEqual([]);
  expect(rulesBroken(calls, [2, 4])).toEqual(["lost-update"]);
});
