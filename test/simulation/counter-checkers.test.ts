import { describe, expect, test } from "bun:test";
import { ADDS_MAX, addsIn, amountOf, type CounterOp } from "./kinds/kind-history.ts";

const ADDS = Array.from({ length: ADDS_MAX }, (_, id) => ({ id, by: amountOf(id) }) as CounterOp);

const sumOf = (ids: readonly number[]): number => ids.reduce((sum, id) => sum + amountOf(id), 0);
const idsIn = (total: number) => addsIn(total, ADDS)?.map(({ id }) => id) ?? null;

describe("the total of a simulated counter", () => {
  test("tells which adds it holds", () => {
    for (const ids of [[], [0], [3], [1, 2, 3, 7, 31], ADDS.map(({ id }) => id)]) {
      expect(idsIn(sumOf(ids))).toEqual(ids);
    }
  });

  test("is refused if an add counts twice, or is subtracted without being held", () => {
    for (const { id, by } of ADDS) {
      expect(idsIn(sumOf([id, id]))).toBeNull();
      expect(idsIn(-by)).toBeNull();
    }
  });
});
