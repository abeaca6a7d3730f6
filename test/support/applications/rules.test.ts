import { describe, expect, test } from "bun:test";
import type { Call, Items, Read, Write } from "./history.ts";
import { judgeAfterFaults, judgeHealthy, type Rule } from "./rules.ts";

const write =
  (kind: Write["kind"]) =>
  (id: number, start: number, end: number, more: Partial<Write> = {}): Write => ({
    kind,
    key: "k",
    via: "test",
    id,
    start,
    end,
    outcome: "acknowledged",
    ...more,
  });
const [append, put, remove] = [write("append"), write("put"), write("delete")];
const read = (start: number, values: Items[], shows: Read["shows"] = "all"): Read => ({
  kind: "read",
  key: "k",
  via: "test",
  start,
  end: start + 1,
  values,
  shows,
});
const final = (...values: Items[]): Read => read(100, values, "final");
const UNKNOWN = { outcome: "unknown" } as const;
const FAILED = { outcome: "failed" } as const;
const WON = { race: 1 } as const;
const LOST = { race: 1, outcome: "refused" } as const;
const UNSURE = { race: 1, outcome: "unknown" } as const;

/** What happened, its calls, and the rules that it breaks on a healthy cluster and after faults. */
type Case = [string, Call[], Rule[], Rule[]];

const UPDATES: Case[] = [
  ["updates in one value", [append(1, 1, 4), append(2, 2, 5), final([1, 2])], [], []],
  ["updates in siblings", [append(1, 1, 4), append(2, 2, 5), final([1], [2])], [], []],
  [
    "one update replaces another",
    [append(1, 1, 4), append(2, 2, 5), final([2])],
    ["lost-update"],
    ["lost-update"],
  ],
  ["a stale read", [append(1, 1, 2), read(3, []), final([1])], ["lost-update"], []],
  ["a read beside the update", [append(1, 1, 4), read(3, []), final([1])], [], []],
  [
    "a get shows one sibling",
    [append(1, 1, 4), append(2, 2, 5), read(6, [[2]], "one"), final([1], [2])],
    [],
    [],
  ],
  ["a get shows nothing", [append(1, 1, 2), read(3, [], "one"), final([1])], ["lost-update"], []],
  ["an unknown update is missing", [append(1, 1, 2, UNKNOWN), final()], [], []],
  ["an unknown update comes late", [append(1, 1, 2, UNKNOWN), read(3, []), final([1])], [], []],
  [
    "an unknown update replaces another",
    [append(1, 1, 2), append(2, 3, 4, UNKNOWN), final([2])],
    ["lost-update"],
    ["lost-update"],
  ],
  ["a blind put replaces an update", [append(1, 1, 2), put(2, 3, 4), final([2])], [], []],
  ["a value expires", [put(1, 1, 2, { expires: true }), final()], [], []],
  [
    "an update of an expired key is lost",
    [put(1, 1, 2, { expires: true }), append(2, 3, 4), final()],
    ["lost-update"],
    ["lost-update"],
  ],
  ["a put is lost", [put(1, 1, 2), final()], ["lost-update"], ["lost-update"]],
  ["an update runs twice", [append(1, 1, 2), final([1, 1])], ["applied-twice"], ["applied-twice"]],
  ["a failed update is stored", [append(1, 1, 2, FAILED), final([1])], ["phantom"], ["phantom"]],
  ["a value from nowhere", [final([9])], ["phantom"], ["phantom"]],
];

const RACES: Case[] = [
  ["one winner", [append(1, 1, 4, WON), append(2, 2, 5, LOST), final([1])], [], []],
  [
    "two winners, both kept",
    [append(1, 1, 4, WON), append(2, 2, 5, WON), final([1], [2])],
    ["several-winners"],
    [],
  ],
  [
    "two winners, one kept",
    [append(1, 1, 4, WON), append(2, 2, 5, WON), final([2])],
    ["lost-update", "several-winners"],
    ["lost-update"],
  ],
  [
    "a delete wins too, and replaces the other winner",
    [put(1, 1, 2), append(2, 3, 6, WON), remove(3, 4, 7, WON), final()],
    ["lost-update", "several-winners"],
    ["lost-update"],
  ],
  ["two races", [append(1, 1, 2, WON), append(2, 3, 4, { race: 2 }), final([1, 2])], [], []],
  ["all are refused", [append(1, 1, 4, LOST), append(2, 2, 5, LOST), final()], ["no-winner"], []],
  [
    "one fails, and the other is refused",
    [append(1, 1, 4, { ...WON, ...FAILED }), append(2, 2, 5, LOST), final()],
    ["no-winner"],
    [],
  ],
  ["all fail", [append(1, 1, 4, { ...WON, ...FAILED }), final()], [], []],
  ["an unknown put won", [append(1, 1, 4, UNSURE), append(2, 2, 5, LOST), final([1])], [], []],
  [
    "an unknown put did not win either",
    [append(1, 1, 4, UNSURE), append(2, 2, 5, LOST), final()],
    ["no-winner"],
    [],
  ],
  [
    "an unknown put may have won before a delete",
    [append(1, 1, 4, UNSURE), append(2, 2, 5, LOST), remove(3, 6, 7), final()],
    [],
    [],
  ],
  [
    "an unknown put won too",
    [append(1, 1, 4, UNSURE), append(2, 2, 5, WON), final([1], [2])],
    ["several-winners"],
    [],
  ],
  [
    "an unknown delete won",
    [put(1, 1, 2), remove(2, 3, 6, UNSURE), append(3, 4, 7, LOST), final()],
    [],
    [],
  ],
  [
    "an unknown delete did not win either",
    [put(1, 1, 2), remove(2, 3, 6, UNSURE), append(3, 4, 7, LOST), final([1])],
    ["no-winner"],
    [],
  ],
  [
    "a loser is stored",
    [append(1, 1, 4, WON), append(2, 2, 5, LOST), final([1], [2])],
    ["phantom", "several-winners"],
    ["phantom"],
  ],
];

const DELETES: Case[] = [
  ["a value is deleted", [put(1, 1, 2), remove(2, 3, 4), final()], [], []],
  ["it survives", [put(1, 1, 2), remove(2, 3, 4), final([1])], ["survived-delete"], []],
  [
    "it survives as a sibling",
    [put(1, 1, 2), remove(2, 3, 4), put(3, 5, 6), final([3], [1])],
    ["survived-delete"],
    [],
  ],
  [
    "a later update brings it back",
    [put(1, 1, 2), remove(2, 3, 4), read(5, [[1]]), append(3, 7, 8), final([1, 3])],
    ["survived-delete"],
    [],
  ],
  [
    "an update beside the delete keeps its items",
    [put(1, 1, 2), remove(2, 3, 7), read(4, [[1]]), append(3, 6, 8), final([1, 3])],
    [],
    [],
  ],
  ["a put beside the delete stays", [put(1, 1, 4), remove(2, 3, 5), final([1])], [], []],
  ["a put beside the delete goes", [remove(2, 1, 4), put(1, 3, 5), final()], [], []],
  ["an unknown put comes late", [put(1, 1, 2, UNKNOWN), remove(2, 3, 4), final([1])], [], []],
  ["an unknown delete does nothing", [put(1, 1, 2), remove(2, 3, 4, UNKNOWN), final([1])], [], []],
  ["an unknown delete comes late", [remove(2, 1, 2, UNKNOWN), put(1, 3, 4), final()], [], []],
  [
    "a failed delete takes effect",
    [put(1, 1, 2), remove(2, 3, 4, FAILED), final()],
    ["lost-update"],
    ["lost-update"],
  ],
  [
    "a value is missing before its delete",
    [put(1, 1, 2), read(3, []), remove(2, 5, 6), final()],
    ["lost-update"],
    [],
  ],
  [
    "a delete replaces a later write",
    [remove(1, 1, 2), append(2, 3, 4), final()],
    ["lost-update"],
    ["lost-update"],
  ],
  [
    "a running delete replaces a write that saw it",
    [put(1, 1, 2), remove(2, 3, 9), read(4, []), append(3, 6, 7), final()],
    ["replaced-by-seen-delete"],
    [],
  ],
  [
    "an unknown delete replaces a write that saw it",
    [put(1, 1, 2), remove(2, 3, 4, UNKNOWN), read(5, []), append(3, 7, 8), final()],
    ["replaced-by-seen-delete"],
    [],
  ],
  [
    "a write saw only one of two deletes",
    [put(1, 1, 2), remove(2, 3, 10), remove(4, 4, 11), read(5, []), append(3, 7, 8), final()],
    [],
    [],
  ],
];

describe.each([
  ["updates", UPDATES],
  ["races", RACES],
  ["deletes", DELETES],
])("%s", (_subject, cases) => {
  test.each(cases)("are judged rightly: %s", (_story, calls, healthy, afterFaults) => {
    expect(judgeHealthy(calls).map(({ rule }) => rule)).toEqual(healthy);
    expect(judgeAfterFaults(calls).map(({ rule }) => rule)).toEqual(afterFaults);
  });
});

test("a delete of another key excuses nothing", () => {
  const other = [remove(2, 3, 4), final()].map((call) => ({ ...call, key: "other" }));
  expect(judgeHealthy([append(1, 1, 2), final(), ...other])).toMatchObject([
    { rule: "lost-update", key: "k" },
  ]);
});

test("a key without a final read is not passed", () => {
  expect(() => judgeHealthy([append(1, 1, 2)])).toThrow("no final read");
});
