import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { BoundedMap } from "../../../../src/core/collections/bounded-map.ts";

test("a bounded map keeps exactly the last keys that were added, whatever was deleted between", async () => {
  const step = fc.record({ key: fc.nat(11), isDelete: fc.nat(4).map((n) => n === 0) });
  const steps = fc.array(step, { minLength: 100, maxLength: 300 });
  await fc.assert(
    fc.property(fc.integer({ min: 1, max: 6 }), steps, (entriesMax, all) => {
      const map = new BoundedMap<number, number>(entriesMax);
      const keys = Array.from({ length: 12 }, (_, key) => key);
      let kept: number[] = [];
      for (const [at, { key, isDelete }] of all.entries()) {
        if (isDelete) {
          map.delete(key);
          kept = kept.filter((other) => other !== key);
        } else {
          map.set(key, at);
          if (!kept.includes(key)) kept = [...kept, key].slice(-entriesMax);
        }
        expect(map.get(key)).toBe(isDelete ? undefined : at);
        expect(keys.filter((one) => map.has(one))).toEqual(
          keys.filter((one) => kept.includes(one)),
        );
      }
    }),
    { numRuns: 30 },
  );
});
