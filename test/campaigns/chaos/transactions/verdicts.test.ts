import { describe, expect, test } from "bun:test";
import { Bank, Directory } from "./groups.ts";
import { type Sent, Verdicts } from "./verdicts.ts";

const by = (id: string): string => JSON.stringify({ by: id });

/** `t0` creates the records `a` and `b`. Between 10 and 20 ms, `t1` replaces both and writes `index`. */
function judged(outcome: Sent["outcome"], a: string, b: string): Verdicts {
  const sent: Sent[] = [
    {
      id: "t0",
      beganMs: 1,
      ackedMs: 2,
      outcome: "committed",
      values: { a: by("t0"), b: by("t0") },
      replaces: { a: null, b: null },
    },
    {
      id: "t1",
      beganMs: 10,
      ...(outcome === "committed" && { ackedMs: 20 }),
      outcome,
      values: { a: by("t1"), b: by("t1"), index: by("t1") },
      replaces: { a: by("t0"), b: by("t0") },
    },
  ];
  const final = new Map(Object.entries({ a: by(a), b: by(b), index: undefined }));
  return new Verdicts(new Map(sent.map((each) => [each.id, each])), new Set(["a", "b"]), final);
}

const checkers = ({ violations }: Verdicts): string[] => violations.map(({ checker }) => checker);

describe("the verdicts on transactions", () => {
  test.each([
    ["committed", "t1", "t1", []],
    ["unknown", "t1", "t1", []],
    ["unknown", "t0", "t0", []],
    ["refused", "t0", "t0", []],
    ["unknown", "t1", "t0", ["atomicity"]],
    ["committed", "t0", "t0", ["lost"]],
    ["refused", "t1", "t1", ["refused"]],
  ] as const)("%s, with final values of %s and %s: %j", (outcome, a, b, wanted) => {
    expect(checkers(judged(outcome, a, b))).toEqual([...wanted]);
  });

  test("a watch may not show a value of a transaction that never committed", () => {
    const verdicts = judged("unknown", "t0", "t0");
    verdicts.judgeWatch("watch", "", [{ atMs: 15, key: "index", value: by("t1") }]);
    expect(checkers(verdicts)).toEqual(["uncommitted"]);
  });

  test("a get may show the old value only if it began before the acknowledgement", () => {
    const verdicts = judged("committed", "t1", "t1");
    verdicts.judgeRead({ beganMs: 19, endedMs: 30, values: [["b", by("t0")]] });
    expect(checkers(verdicts)).toEqual([]);
    verdicts.judgeRead({ beganMs: 21, endedMs: 30, values: [["b", by("t0")]] });
    expect(checkers(verdicts)).toEqual(["mark"]);
  });

  test.each([new Bank("", 3), new Directory("", 1, 2)])(
    "any part of a transaction breaks the invariant of $records",
    (group) => {
      const stateAfter = (operations: ReturnType<typeof group.opening>) =>
        new Map(
          operations.map((each) => [
            each.key,
            "value" in each ? JSON.stringify(each.value) : undefined,
          ]),
        );
      const first = group.first(stateAfter(group.opening()));
      const keeps = (parts: number): boolean => {
        const part = first.filter((_, i) => (parts >> i) & 1);
        return group.flaw(stateAfter([...group.opening(), ...part])) === null;
      };
      expect([0, 1, 2, 3, 4, 5, 6, 7].filter(keeps)).toEqual([0, 7]);
    },
  );
});
