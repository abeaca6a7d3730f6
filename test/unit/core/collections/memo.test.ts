import { describe, expect, test } from "bun:test";
import { Memo } from "../../../../src/core/collections/memo.ts";

describe("a memo", () => {
  test("returns the last value set for that object, independently of other memos", () => {
    const [first, second] = [new Memo<object, number>(), new Memo<object, number>()];
    const [one, other] = [{}, {}];
    first.set(one, 1);
    expect([second.get(one), first.get(other)]).toEqual([undefined, undefined]);
    second.set(one, 2);
    expect([first.get(one), second.get(one)]).toEqual([1, 2]);
    first.set(one, 3);
    expect([first.get(one), second.get(one)]).toEqual([3, 2]);
  });

  test("is not carried over to a copy of the object", () => {
    const memo = new Memo<object, number>();
    const one = { siblings: [] };
    memo.set(one, 1);
    expect(Reflect.ownKeys(one)).toEqual(["siblings"]);
    expect(memo.get({ ...one })).toBeUndefined();
  });
});
