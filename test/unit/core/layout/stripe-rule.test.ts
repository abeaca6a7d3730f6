import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { stripeTable } from "../../../../src/core/layout/stripe-rule.ts";

const upTo = (count: number): number[] => Array.from({ length: count }, (_, stripe) => stripe);

function stripesByPartition(stripes: readonly number[], partitions = 1024): number[] {
  return Array.from(stripeTable(stripes, partitions), (index) => stripes[index] as number);
}

function loads(stripes: readonly number[], among: readonly number[]): number[] {
  return stripes.map((stripe) => among.filter((one) => one === stripe).length);
}

test("any number of stripes have equal shares, also if they outnumber the partitions", () => {
  for (const partitions of [16, 1024]) {
    for (const stripes of upTo(33).slice(1).map(upTo)) {
      const shares = loads(stripes, stripesByPartition(stripes, partitions));
      expect(Math.max(...shares) - Math.min(...shares)).toBeLessThanOrEqual(1);
    }
  }
});

test("a stripe that comes or goes moves only its own partitions, whatever the holes are", async () => {
  await fc.assert(
    fc.property(fc.subarray(upTo(10), { minLength: 2 }), fc.nat(), (stripes, pick) => {
      const gone = stripes[pick % stripes.length];
      const before = stripesByPartition(stripes, 256);
      const after = stripesByPartition(
        stripes.filter((one) => one !== gone),
        256,
      );
      expect(before.filter((stripe, p) => stripe !== after[p] && stripe !== gone)).toEqual([]);
    }),
  );
});

test("the partitions of a missing stripe are spread over all others", () => {
  for (const hole of upTo(4)) {
    const stripes = upTo(5).filter((stripe) => stripe !== hole);
    expect(Math.max(...loads(stripes, stripesByPartition(stripes)))).toBeLessThan(1.07 * 256);
  }
});

test("every second or fourth partition, which a new machine takes first, has all stripes", () => {
  for (const stripes of [upTo(2), upTo(4)]) {
    for (const step of [2, 4]) {
      const taken = stripesByPartition(stripes).filter((_, p) => p % step === 0);
      expect(Math.min(...loads(stripes, taken))).toBeGreaterThan(
        (0.75 * taken.length) / stripes.length,
      );
    }
  }
});

// Every node computes the target layout by itself, so a change of the rule is a change of the protocol.
test("the rule is fixed", () => {
  expect(stripesByPartition(upTo(4), 16).join("")).toBe("2102231032310310");
  expect(stripesByPartition([0, 2, 3], 16).join("")).toBe("2002233032320320");
});
