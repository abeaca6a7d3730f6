import { describe, expect, test } from "bun:test";
import {
  ballotOf,
  promiseOf,
  promiseRecord,
  TERM_STEPS,
  valueSiblingOf,
  withoutPromise,
} from "../../../../src/core/atomic/columns.ts";
import { etagOfRevision } from "../../../../src/core/atomic/revision.ts";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import { equalRecords, mergeRecords } from "../../../../src/core/records/record.ts";
import { valuesIntact } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord } from "../../../../src/core/records/version.ts";
import {
  AtomicKey,
  addOf,
  GET,
  putOf,
  revisionOf,
  START_MS,
  writeOf,
} from "../../../support/atomic-key.ts";
import { createTestHasher } from "../../../support/hasher.ts";

const hasher = await createTestHasher();

describe("the columns", () => {
  test("a merge keeps the highest ballot and the highest promise, in any order", () => {
    const key = new AtomicKey();
    key.run(writeOf(putOf("old")));
    const old = key.row as CausalRecord;
    key.run(writeOf({ op: "delete" }));
    const newer = key.row as CausalRecord;
    const parts = [promiseRecord(START_MS + 9), old, promiseRecord(START_MS + 2), newer];
    const merged = parts.reduce(mergeRecords);
    expect(equalRecords(merged, parts.toReversed().reduce(mergeRecords))).toBe(true);
    expect([ballotOf(merged), promiseOf(merged)]).toEqual([key.ballot, START_MS + 9]);
    expect(equalRecords(withoutPromise(merged), newer)).toBe(true);
    expect(valuesIntact(hasher, merged)).toBe(true);
  });

  test("an accepted value is a promise for its term, and a promise is no value", () => {
    const key = new AtomicKey();
    key.run(GET);
    expect(promiseOf(mergeRecords(promiseRecord(5), key.row as CausalRecord))).toBe(START_MS);
    expect([ballotOf(promiseRecord(5)), ballotOf(null), promiseOf(null)]).toEqual([0, 0, 0]);
    expect(valueSiblingOf(promiseRecord(5))).toBeUndefined();
  });
});

describe("revisions", () => {
  test("rise with every change, across deletes and when the clock goes back", () => {
    const key = new AtomicKey();
    const changes = [
      putOf("1"),
      addOf(0),
      { op: "touch", expiresAtMs: 0 },
      { op: "take" },
    ] as const;
    const revisions = [...changes, { op: "delete" } as const, ...changes].map((change, i) => {
      key.nowMs += i === 0 ? 60_000 : -1_000;
      return revisionOf(key.run(writeOf(change)));
    });
    expect(revisions).toEqual(revisions.map((_, i) => (START_MS + 60_000) * 1000 + i));
  });

  test("are no lower than the ballot, which lies above all that was reaped", () => {
    const key = new AtomicKey();
    key.nowMs = 1_000;
    expect(revisionOf(key.run(writeOf(putOf("a"))))).toBe(key.ballot);
  });

  test("a batch that changes nothing keeps its ballot, but a new term writes the same revision", () => {
    const key = new AtomicKey();
    const revision = revisionOf(key.run(writeOf(putOf("a"))));
    const { ballot } = key;
    key.run(GET);
    expect(ballotOf(key.row)).toBe(ballot);
    key.ballot += TERM_STEPS;
    expect(revisionOf(key.run(GET))).toBe(revision);
    expect(ballotOf(key.row)).toBe(key.ballot);
  });
});

describe("conditions", () => {
  test("of two creations in one batch only the first succeeds", () => {
    const key = new AtomicKey();
    const create = (text: string) => writeOf(putOf(text), { ifNoneMatch: { any: true } });
    const [first, second] = key.batch([create("a"), create("b")]);
    const etag = etagOfRevision(key.ballot);
    expect(first).toEqual({ status: "written", revision: key.ballot, etag });
    expect(second).toEqual({ status: "precondition-failed", etag });
    expect(key.text()).toBe("a");
  });

  test("a tag holds for its own revision only, and never for a tombstone", () => {
    const key = new AtomicKey();
    const ifMatch = { tags: ['"1"', etagOfRevision(revisionOf(key.run(writeOf(putOf("a")))))] };
    expect(key.run(writeOf(putOf("b"), { ifNoneMatch: ifMatch })).status).toBe(
      "precondition-failed",
    );
    expect(key.run(writeOf(putOf("a"), { ifMatch })).status).toBe("written");
    expect(key.run(writeOf({ op: "take" }, { ifMatch })).status).toBe("precondition-failed");
    const tags = [etagOfRevision(revisionOf(key.run(writeOf({ op: "delete" }))))];
    for (const wanted of [{ tags }, { any: true } as const]) {
      const result = key.run(writeOf(addOf(1), { ifMatch: wanted }));
      expect(result).toEqual({ status: "precondition-failed", etag: null });
    }
  });

  test("a context holds for the revision that it saw, and 0 for any absent key", () => {
    const key = new AtomicKey();
    const put = (seenRevision: number) => key.run(writeOf(putOf("a"), { seenRevision }));
    const first = revisionOf(put(0));
    expect(put(0).status).toBe("precondition-failed");
    expect(put(first).status).toBe("written");
    expect(put(first).status).toBe("precondition-failed");
    expect(put(revisionOf(key.run(writeOf({ op: "delete" })))).status).toBe("written");
    key.run(writeOf({ op: "delete" }));
    expect(put(first).status).toBe("precondition-failed");
    expect(put(0).status).toBe("written");
  });
});

describe("add", () => {
  test("counts from 0, and sets an expiry only when it creates the key", () => {
    const key = new AtomicKey();
    const expiresAtMs = START_MS + 10;
    expect(key.run(writeOf(addOf(-3, { expiresAtMs })))).toMatchObject({ value: -3, expiresAtMs });
    const later = () => writeOf(addOf(5, { expiresAtMs: START_MS + 99 }));
    expect(key.run(later())).toMatchObject({ value: 2, expiresAtMs });
    key.nowMs = expiresAtMs;
    expect(key.run(later())).toMatchObject({ value: 5, expiresAtMs: START_MS + 99 });
  });

  test("may reach a bound but not pass it", () => {
    const key = new AtomicKey();
    const add = (by: number) => key.run(writeOf(addOf(by, { min: -1, max: 2 })));
    expect(add(3)).toEqual({ status: "out-of-range", value: 0, expiresAtMs: 0 });
    expect(key.text()).toBeNull();
    expect([2, 1, -3, -1].map((by) => add(by).status)).toEqual([
      "added",
      "out-of-range",
      "added",
      "out-of-range",
    ]);
    expect(key.text()).toBe("-1");
  });

  test("leaves other text alone, and a number that would not stay exact", () => {
    for (const text of [
      "",
      "a",
      "1.5",
      "1e3",
      " 1",
      "1\n",
      "0x1",
      "-",
      `${2 ** 53 - 1}`,
      `-${2 ** 53}`,
    ]) {
      const key = new AtomicKey();
      key.run(writeOf(putOf(text)));
      expect(key.run(writeOf(addOf(1)))).toEqual({ status: "not-a-number" });
      expect(key.text()).toBe(text);
    }
  });
});

describe("expiry, touch and take", () => {
  test("a get writes the expiry, so that a slower clock cannot show the value again", () => {
    const key = new AtomicKey();
    key.run(writeOf(putOf("a", START_MS + 5)));
    key.nowMs += 5;
    expect(key.text()).toBeNull();
    key.nowMs -= 5;
    expect(key.text()).toBeNull();
  });

  test("touch moves the expiry, keeps the rest, and revives nothing", () => {
    const key = new AtomicKey();
    const touch = (expiresAtMs: number) => key.run(writeOf({ op: "touch", expiresAtMs }));
    expect(touch(0)).toEqual({ status: "absent" });
    key.run(writeOf(putOf("a", START_MS + 5)));
    expect(touch(START_MS + 9)).toMatchObject({ status: "touched", expiresAtMs: START_MS + 9 });
    key.nowMs += 8;
    expect(key.run(GET)).toMatchObject({
      value: { value: utf8Encode("a"), contentType: "text/x-test", metadata: '{"m":1}' },
    });
    key.nowMs += 1;
    expect(touch(0)).toEqual({ status: "absent" });
  });

  test("one take gets the value, and so does its retry", () => {
    const key = new AtomicKey();
    key.run(writeOf(putOf("code")));
    const take = writeOf({ op: "take" });
    const [first, second] = key.batch([take, writeOf({ op: "take" })]);
    expect(first).toMatchObject({ status: "taken", value: utf8Encode("code") });
    expect(second).toEqual({ status: "absent" });
    key.run(writeOf(putOf("next")));
    expect(first).toEqual(key.run(take));
    expect(key.text()).toBe("next");
  });
});
