import { expect, test } from "bun:test";
import { Recent } from "../../../src/adapters/better-auth/recent.ts";
import { merge } from "../../../src/adapters/keyspace/merge.ts";

const ann = { id: 1, role: "admin" };
const none = undefined;

/** What was loaded, what the later writer has, what the earlier one has stored, and the result. */
const CASES: Record<string, readonly [unknown, unknown, unknown, unknown]> = {
  "keeps changes of two fields": [{ a: 1 }, { a: 1, b: 2 }, { a: 3 }, { a: 3, b: 2 }],
  "keeps the later of two changes of one field": [{ a: 1 }, { a: 2 }, { a: 3 }, { a: 2 }],
  "keeps a demotion beside another change of the user": [
    ann,
    { ...ann, seen: 1 },
    { ...ann, role: "user" },
    { id: 1, role: "user", seen: 1 },
  ],
  "keeps a deletion against a later change": [{ ann }, { ann: { ...ann, seen: 1 } }, {}, {}],
  "keeps null against a later change": [ann, { ...ann, seen: 1 }, null, null],
  "keeps false against a later change": [ann, { ...ann, seen: 1 }, false, false],
  "keeps an emptied text against a later change": ["token", "renewed", "", ""],
  "keeps what has replaced an object against a change inside it": [
    ann,
    { ...ann, seen: 1 },
    "guest",
    "guest",
  ],
  "does not take a new false for a deletion": [none, "ann", false, "ann"],
  "keeps a new user against what has replaced the old one": [ann, { id: 2 }, "guest", { id: 2 }],
  "deletes what another has changed": [{ ann }, {}, { ann: { ...ann, seen: 1 } }, {}],
  "does not take a new null for a deletion": [none, "ann", null, "ann"],
  "does not change another user": [ann, { ...ann, owner: true }, { id: 2 }, { id: 2 }],
  "does not mix two new users": [none, { id: 2 }, ann, { id: 2 }],
  "joins two new objects": [none, { tea: 1 }, { milk: 1 }, { tea: 1, milk: 1 }],
  "joins two new lists": [none, ["b"], ["a"], ["a", "b"]],
  "keeps two appends": [["a"], ["a", "a"], ["a", "b"], ["a", "b", "a"]],
  "appends nothing twice": [["a"], ["a", "b"], ["a", "b", "c"], ["a", "b", "c"]],
  "appends to an emptied list": [["a"], ["a", "b"], [], ["b"]],
  "keeps an append when it empties a list": [["a"], [], ["a", "b"], ["b"]],
  "keeps two removals": [["a", "b", "c"], ["b", "c"], ["a", "c"], ["c"]],
  "keeps the later of two rewritten lists": [
    [1, 2],
    [3, 4],
    [5, 6],
    [3, 4],
  ],
  "treats the prototype's names as any others": [
    {},
    { a: 1 },
    { toString: 2 },
    { a: 1, toString: 2 },
  ],
};

for (const [claim, [base, mine, stored, merged]] of Object.entries(CASES))
  test(`a merge ${claim}`, () => expect(merge(base, mine, stored)).toStrictEqual(merged));

test("the memory of recent reads is bounded by size, and keeps the newest", () => {
  const recent = new Recent<number>(10_000);
  const kept = () => [..."abcd"].filter((key) => recent.get(key) !== undefined).join("");
  for (const key of "abac") recent.set(key, 0, 4_000);
  expect(kept()).toBe("ac");
  recent.set("d", 0, 20_000);
  expect(kept()).toBe("d");
});
