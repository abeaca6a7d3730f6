import { describe, expect, test } from "bun:test";
import type { KeyResult } from "./linearizability.ts";
import {
  checkSerializable,
  type MultiKeyOperation,
  type Outcome,
  type Part,
} from "./serializability.ts";

const put = (key: string, value: string): Part => ({ key, request: { op: "put", value } });
const add = (key: string, by: number): Part => ({ key, request: { op: "add", by, min: -5 } });
const isAbsent = (key: string): Part => ({ key, request: { op: "check", condition: "absent" } });
const committed = (revision: number): Outcome => ({ status: "committed", revision });
const found = (value: string, revision: number): KeyResult => ({ status: "ok", value, revision });
const ABSENT: KeyResult = { status: "absent" };
const BOTH = [put("a", "1"), put("b", "1")];

function op(
  began: number,
  ended: number,
  parts: Part[],
  outcome: Outcome | null,
): MultiKeyOperation {
  return { began, ended, parts, outcome };
}

function read(began: number, ended: number, results: Record<string, KeyResult>): MultiKeyOperation {
  const parts = Object.keys(results).map((key): Part => ({ key, request: { op: "get" } }));
  return op(began, ended, parts, { status: "results", results: Object.values(results) });
}

function refused(index: number, result: KeyResult = { status: "refused" }): Outcome {
  return { status: "refused", index, result };
}

const EXPIRING: Part = {
  key: "b",
  request: { op: "put", value: "1", lifetime: { earliest: 10, latest: 20 } },
};

const VALID: Record<string, MultiKeyOperation[]> = {
  "reads before and after a transaction that overlaps them": [
    op(0, 9, BOTH, committed(1)),
    read(1, 2, { a: ABSENT, b: ABSENT }),
    read(3, 4, { a: found("1", 1), b: found("1", 1) }),
  ],
  "an unanswered transaction that never took effect": [
    op(0, 1, BOTH, null),
    read(2, 3, { a: ABSENT, b: ABSENT }),
  ],
  "an unanswered transaction of which one write was replaced unseen": [
    op(0, 1, BOTH, null),
    op(2, 3, [put("a", "2")], committed(5)),
    read(4, 5, { a: found("2", 5) }),
    read(6, 7, { b: found("1", 1) }),
  ],
  "a refusal that names any one of the parts that fail": [
    op(0, 1, BOTH, committed(1)),
    op(2, 3, [isAbsent("a"), isAbsent("b"), put("c", "1")], refused(1)),
    read(4, 5, { c: ABSENT }),
  ],
  "one key of a transaction that expires alone": [
    op(0, 1, [put("a", "1"), EXPIRING], committed(1)),
    read(11, 12, { a: found("1", 1), b: ABSENT }),
  ],
  "a check that leaves the revision alone": [
    op(0, 1, [put("a", "1")], committed(1)),
    op(
      2,
      3,
      [{ key: "a", request: { op: "check", condition: { revision: 1 } } }, put("b", "1")],
      committed(2),
    ),
    read(4, 5, { a: found("1", 1) }),
  ],
};

const INVALID: Record<string, MultiKeyOperation[]> = {
  "a read of half a transaction": [
    op(0, 9, BOTH, committed(1)),
    read(1, 2, { a: found("1", 1), b: ABSENT }),
  ],
  "single gets that see one write, and then miss the other": [
    op(0, 9, BOTH, committed(1)),
    read(1, 2, { a: found("1", 1) }),
    read(3, 4, { b: ABSENT }),
  ],
  "half of an unanswered transaction": [
    op(0, 1, BOTH, null),
    read(2, 3, { a: found("1", 1) }),
    read(4, 5, { b: ABSENT }),
  ],
  "a get that misses an acknowledged transaction": [
    op(0, 1, BOTH, committed(1)),
    read(2, 3, { b: ABSENT }),
  ],
  "write skew": [
    op(0, 9, [isAbsent("a"), put("b", "1")], committed(1)),
    op(0, 9, [isAbsent("b"), put("a", "1")], committed(2)),
  ],
  "two readers that see two writes in opposite orders": [
    op(0, 9, [put("a", "1")], committed(1)),
    op(0, 9, [put("b", "1")], committed(1)),
    read(0, 9, { a: found("1", 1), b: ABSENT }),
    read(0, 9, { a: ABSENT, b: found("1", 1) }),
  ],
  "a transfer that took effect twice": [
    op(0, 1, [add("a", -1), add("b", 1)], null),
    read(2, 3, { a: found("-2", 2), b: found("2", 2) }),
  ],
  "a write of a refused transaction": [
    op(0, 1, [add("a", -9), add("b", 9)], refused(0, { status: "out-of-range", value: "0" })),
    read(2, 3, { b: found("9", 1) }),
  ],
  "a write of an unanswered transaction whose check fails": [
    op(0, 1, [put("a", "1")], committed(1)),
    op(2, 3, [isAbsent("a"), put("b", "1")], null),
    read(4, 5, { b: found("1", 2) }),
  ],
  "a refusal that names a part which holds": [
    op(0, 1, [put("a", "1")], committed(1)),
    op(2, 3, [isAbsent("a"), isAbsent("b"), put("c", "1")], refused(1)),
  ],
  "a revision that does not rise on one of the keys": [
    op(0, 1, [put("b", "0")], committed(5)),
    op(2, 3, BOTH, committed(5)),
  ],
  "a key with another revision than its transaction": [
    op(0, 1, BOTH, committed(1)),
    read(2, 3, { b: found("1", 2) }),
  ],
  "a check of a value that had expired": [
    op(0, 1, [EXPIRING], committed(1)),
    op(
      21,
      22,
      [{ key: "b", request: { op: "check", condition: "present" } }, put("a", "1")],
      committed(2),
    ),
  ],
};

describe("the check of strict serializability", () => {
  for (const [name, history] of Object.entries(VALID)) {
    test(`accepts ${name}`, () =>
      expect(checkSerializable(history)).toEqual({ status: "linearizable" }));
  }
  for (const [name, history] of Object.entries(INVALID)) {
    test(`rejects ${name}`, () => expect(checkSerializable(history).status).toBe("violated"));
  }
});
