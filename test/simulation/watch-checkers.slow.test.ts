/** Judges of watched keys, against hand-written histories. Planted bugs test the rest. */
import { describe, expect, test } from "bun:test";
import { createSystemHasher } from "../../runtimes/system/system-hasher.ts";
import { drawSmoke } from "./draw-smoke.ts";
import type { CounterOp } from "./kinds/kind-history.ts";
import { AtomicJudge } from "./watch/atomic-judge.ts";
import { CounterJudge } from "./watch/counter-judge.ts";
import { type Revision, WatchBook } from "./watch/watch-book.ts";
import { World } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;

/** Adds of 1 and 3 are acknowledged at 15 and 25 ms, and a delete of both, if any, at 35 ms. */
async function judgeOf(isDeleted: boolean): Promise<CounterJudge> {
  const world = new World(drawSmoke(1), await createSystemHasher(), false);
  const book = new WatchBook(world);
  const key = world.ledger.addKey("c", { name: "counters", isStrict: false, kind: "counters" });
  const ops = (isDeleted ? [1, 3, 0] : [1, 3]).map(
    (by, id): CounterOp => ({
      id,
      kind: by === 0 ? "delete" : "add",
      by,
      isStrict: true,
      isFinal: false,
      began: book.wallAt(10 * id + 10),
      ended: book.wallAt(10 * id + 15),
      status: "ok",
      total: null,
      expiresAtMs: NEVER,
      deletedMs: isDeleted ? book.wallAt(32) : NEVER,
    }),
  );
  world.kinds.counters.set(key, ops);
  await world.clock.run(100);
  return new CounterJudge(book, key);
}

const ABSENT = { key: "c" };
const total = (sum: number) => ({ key: "c", etag: `"${sum}@0"` });

describe("a watched counter", () => {
  test("must not count an add twice", async () => {
    const judge = await judgeOf(false);
    expect(judge.invented(total(4))).toBeNull();
    expect(judge.invented(total(5))).not.toBeNull();
  });

  test("must not lose an add that nobody has deleted", async () => {
    const judge = await judgeOf(false);
    expect([1, 4, 4, 1].map((sum) => judge.told(total(sum)))).toEqual([null, null, null, "op 1"]);
  });

  test("must not show a deleted add again", async () => {
    const judge = await judgeOf(true);
    const verdicts = [total(4), ABSENT, total(1)].map((data) => judge.told(data));
    expect(verdicts).toEqual([null, null, "the delete of op 0"]);
  });

  test.each([
    [false, 1, 20, "op 1"],
    [true, 4, 30, "the delete of op 0"],
  ])(
    "must reflect what precedes a mark, an add or a delete",
    async (isDeleted, sum, atMs, lacked) => {
      const judge = await judgeOf(isDeleted);
      judge.told(total(sum));
      expect([judge.marked(0, atMs), judge.marked(0, atMs + 10)]).toEqual([null, lacked]);
    },
  );
});

test("a deleted atomic key is omitted only on request, and must not step back afterwards", async () => {
  const world = new World({ ...drawSmoke(1), reaping: null }, await createSystemHasher(), false);
  const book = new WatchBook(world);
  const key = world.ledger.addKey("c", { name: "atomic", isStrict: true, kind: "atomic" });
  book.revisionsOf = () => [6, 8].map((stamp) => ({ value: { stamp, deleted: true } }) as Revision);
  const judge = new AtomicJudge(book, key);
  const put = (revision: number) => judge.told({ key: "c", revision }, true);
  expect([judge.told(ABSENT, true), put(5)]).toEqual([null, null]);
  expect(judge.told(ABSENT, false)).toBe("revision 5");
  expect([judge.told(ABSENT, true), put(5), put(7)]).toEqual([null, "revision 6", null]);
});
