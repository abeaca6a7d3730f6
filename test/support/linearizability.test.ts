import { describe, expect, test } from "bun:test";
import {
  checkLinearizable,
  type KeyOperation,
  type KeyRequest,
  type KeyResult,
} from "./linearizability.ts";

const GET: KeyRequest = { op: "get" };
const TAKE: KeyRequest = { op: "take" };
const ADD: KeyRequest = { op: "add", by: 1 };
const ABSENT: KeyResult = { status: "absent" };
const REFUSED: KeyResult = { status: "refused" };
const LEASE = { earliest: 10, latest: 20 };

const put = (value: string, more = {}): KeyRequest => ({ op: "put", value, ...more });
const ok = (revision: number, value?: string): KeyResult =>
  value === undefined ? { status: "ok", revision } : { status: "ok", revision, value };
const at = (
  began: number,
  ended: number,
  request: KeyRequest,
  result: KeyResult | null,
): KeyOperation => ({ began, ended, request, result });

const A = at(0, 1, put("a"), ok(1));
const LEASED = at(0, 1, put("a", { lifetime: LEASE }), ok(1));
const FIVE = at(0, 1, put("5"), ok(1));
const LOST_B = at(2, 3, put("b"), null);
const IF_ABSENT = { condition: "absent" };
const IF_FIRST = { condition: { revision: 1 } };
/** A TTL of 10 for a write that began at 0 and waited. */
const WAITED = { lifetime: { earliest: 10, latest: 99, shortest: 10 } };
const windows = (count: number, ended: number): KeyOperation[] =>
  Array.from({ length: count }, (_, i) => at(0, ended, { ...ADD, ...WAITED }, ok(i + 1, "1")));

const TOUCHED = at(2, 3, { op: "touch", lifetime: LEASE }, ok(2));
const PAST_TOUCHES = { condition: { revision: 1, ignoresTouches: true }, keepsTtl: true };
const IF_EXPIRING: KeyRequest = { op: "touch", hasThreshold: true };

const GOOD: Record<string, KeyOperation[]> = {
  "a put past a touch, whose expiry it keeps": [
    A,
    TOUCHED,
    at(4, 5, put("b", PAST_TOUCHES), ok(3)),
    at(11, 12, GET, ABSENT),
  ],
  "a needless touch": [A, at(2, 3, IF_EXPIRING, ok(1))],
  "no operation": [],
  "a get on either side of a concurrent put": [
    A,
    at(2, 9, put("b"), ok(2)),
    at(3, 4, GET, ok(1, "a")),
    at(5, 6, GET, ok(2, "b")),
  ],
  "an unanswered put that never shows": [A, LOST_B, at(8, 9, GET, ok(1, "a"))],
  "an unanswered put that shows late": [
    A,
    LOST_B,
    at(4, 5, put("c"), ok(2)),
    at(8, 9, GET, ok(7, "b")),
  ],
  "an unanswered put that only a refusal shows": [A, LOST_B, at(4, 5, put("c", IF_FIRST), REFUSED)],
  "an unanswered put before a touch": [
    A,
    LOST_B,
    at(4, 5, { op: "touch" }, ok(5)),
    at(6, 7, GET, ok(5, "b")),
  ],
  "unanswered writes that need each other": [
    A,
    at(2, 3, put("7", IF_ABSENT), null),
    at(2, 3, ADD, null),
    at(2, 3, TAKE, null),
    at(8, 9, GET, ok(9, "8")),
  ],
  "a lock that is taken after its lease": [LEASED, at(9, 10, put("b", IF_ABSENT), ok(2))],
  "a value that a touch keeps": [
    LEASED,
    at(2, 3, { op: "touch" }, ok(2)),
    at(30, 31, GET, ok(2, "a")),
  ],
  "an add beyond its bound": [
    FIVE,
    at(2, 3, { ...ADD, max: 5 }, { status: "out-of-range", value: "5" }),
  ],
  "three windows that begin a TTL apart": windows(3, 20),
  "a TTL that starts before a get of the previous value": [
    A,
    at(0, 21, put("b", WAITED), ok(2)),
    at(19, 20, GET, ok(1, "a")),
    at(22, 23, GET, ABSENT),
  ],
  "a TTL that starts before an expiry which its put does not depend on": [
    LEASED,
    at(0, 13, put("b", WAITED), ok(2)),
    at(11, 12, GET, ABSENT),
    at(14, 15, GET, ABSENT),
  ],
  "an add to text": [A, at(2, 3, ADD, { status: "not-a-number" })],
};

const BAD: Record<string, KeyOperation[]> = {
  "a put that a touch refuses": [A, TOUCHED, at(4, 5, put("b", PAST_TOUCHES), REFUSED)],
  "a put past another put": [A, at(2, 3, put("a"), ok(2)), at(4, 5, put("b", PAST_TOUCHES), ok(3))],
  "a put that drops the expiry which it should keep": [
    A,
    TOUCHED,
    at(4, 5, put("b", PAST_TOUCHES), ok(3)),
    at(21, 22, GET, ok(3, "b")),
  ],
  "a needless touch that writes": [A, at(2, 3, IF_EXPIRING, ok(2))],
  "a needed touch that does not write": [LEASED, at(2, 3, IF_EXPIRING, ok(1))],
  "a stale get": [A, at(2, 3, put("b"), ok(2)), at(4, 5, GET, ok(1, "a"))],
  "a lost put": [A, at(2, 3, GET, ABSENT)],
  "a value that nobody wrote": [A, at(2, 3, GET, ok(1, "z"))],
  "a value that is read before its put began": [at(0, 1, GET, ok(1, "b")), LOST_B],
  "an unanswered put that shows and vanishes": [
    A,
    LOST_B,
    at(4, 5, GET, ok(2, "b")),
    at(6, 7, GET, ok(1, "a")),
  ],
  "an unanswered put that takes effect twice": [
    LOST_B,
    at(4, 5, GET, ok(2, "b")),
    at(6, 7, put("c"), ok(3)),
    at(8, 9, GET, ok(4, "b")),
  ],
  "an add that counts twice": [FIVE, at(2, 3, ADD, ok(2, "7"))],
  "a number that is handed out twice": [at(0, 5, ADD, ok(1, "1")), at(0, 5, ADD, ok(2, "1"))],
  "two holders of a lock": [
    at(0, 5, put("a", IF_ABSENT), ok(1)),
    at(0, 5, put("b", IF_ABSENT), ok(2)),
  ],
  "two swaps of one revision": [
    A,
    at(2, 5, put("b", IF_FIRST), ok(2)),
    at(2, 5, put("c", IF_FIRST), ok(3)),
  ],
  "a refusal without a reason": [A, at(2, 3, put("b", IF_FIRST), REFUSED)],
  "a value that is taken twice": [A, at(2, 5, TAKE, ok(2, "a")), at(2, 5, TAKE, ok(3, "a"))],
  "a touch that revives": [A, at(2, 3, { op: "delete" }, ok(2)), at(4, 5, { op: "touch" }, ok(3))],
  "a revision that falls across a delete": [
    A,
    at(2, 3, { op: "delete" }, ok(5)),
    at(4, 5, put("b"), ok(4)),
  ],
  "two changes with one revision": [A, at(0, 1, put("b"), ok(1))],
  "a revision that changes without a write": [A, at(2, 3, GET, ok(2, "a"))],
  "an add past its bound": [FIVE, at(2, 3, { ...ADD, max: 5 }, ok(2, "6"))],
  "a refused add within its bounds": [
    FIVE,
    at(2, 3, { ...ADD, min: 6, max: 6 }, { status: "out-of-range" }),
  ],
  "a lock that is taken during its lease": [LEASED, at(8, 9, put("b", IF_ABSENT), ok(2))],
  "three windows within two TTLs": windows(3, 19),
  "a TTL that starts before the previous write": [
    at(15, 16, put("a"), ok(1)),
    at(0, 17, put("b", WAITED), ok(2)),
    at(23, 24, GET, ABSENT),
  ],
  "a lease that starts before the previous one has ended": [
    LEASED,
    at(0, 11, put("b", { ...IF_ABSENT, ...WAITED }), ok(2)),
    at(18, 19, put("c", IF_ABSENT), ok(3)),
  ],
  "a value that outlives its lease": [LEASED, at(21, 22, GET, ok(1, "a"))],
  "an expired value that returns": [LEASED, at(11, 12, GET, ABSENT), at(13, 14, GET, ok(1, "a"))],
  "an add that sets the expiry of an existing key": [
    FIVE,
    at(2, 3, { ...ADD, lifetime: LEASE }, ok(2, "6")),
    at(30, 31, GET, ABSENT),
  ],
};

/** 64 clients add at once. One add in 100 is unanswered, and half of those take effect. */
function hotKey(count: number): KeyOperation[] {
  let sum = 0;
  return Array.from({ length: count }, (_, time) => {
    const [began, ended] = [time - ((time * 7) % 64), time + ((time * 13) % 64)];
    if (time % 200 !== 50) sum++;
    return at(began, ended, ADD, time % 100 === 50 ? null : ok(time + 1, String(sum)));
  });
}

describe("the linearizability checker", () => {
  test.each(Object.keys(GOOD))("accepts %s", (name) => {
    expect(checkLinearizable(GOOD[name] ?? [])).toEqual({ status: "linearizable" });
  });

  test.each(Object.keys(BAD))("rejects %s", (name) => {
    expect(checkLinearizable(BAD[name] ?? []).status).toBe("violated");
  });

  test("needs few steps for each operation of a hot key", () => {
    expect(checkLinearizable(hotKey(5000), 50).status).toBe("linearizable");
  });

  test("says so when it gives up", () => {
    const history = [...hotKey(1000), at(2000, 2001, GET, ABSENT)];
    expect(checkLinearizable(history, 50).status).toBe("undecided");
    expect(checkLinearizable(history).status).toBe("violated");
  });

  test("shows where the order ends", () => {
    expect(checkLinearizable([A, LOST_B, at(4, 5, GET, ABSENT)])).toEqual({
      status: "violated",
      explanation: [
        "Not linearizable. The longest valid order has 1 of 2 answered operations.",
        "It ends with:",
        '  [0, 1] put {"value":"a"} -> ok {"revision":1}',
        'The key is then "a", at revision 1.',
        "One of these must come next, and none can:",
        "  [4, 5] get -> absent",
        "Unanswered writes that do not help:",
        '  [2, ...] put {"value":"b"} -> no answer',
      ].join("\n"),
    });
  });
});
