import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { bytesToHex } from "../../../../src/core/base/bytes.ts";
import { CONFLICT_POLICIES, resolve } from "../../../../src/core/records/conflict.ts";
import { withDot } from "../../../../src/core/records/context.ts";
import { freed, freedDot, isFreeable } from "../../../../src/core/records/freed.ts";
import { equalRecords, holds, mergeRecords } from "../../../../src/core/records/record.ts";
import { decodeRecord, encodeBody, encodeHead } from "../../../../src/core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../../../../src/core/records/version.ts";
import { arbitraryRecord, dotOf, siblingOf, tombstoneOf } from "../../../support/arbitraries.ts";

const EXPIRY_MS = 1_800_000_000_000;
const recordOf = (...siblings: Sibling[]): CausalRecord => ({
  context: siblings.map(({ dot }) => dot),
  siblings,
});
const expiring = (actor: number, expiresAtMs = EXPIRY_MS) =>
  siblingOf(dotOf(actor, 1, 1), { expiresAtMs });

test("a record is freeable once its last value has been expired for long enough", () => {
  const isDue = (...siblings: Sibling[]) => isFreeable(recordOf(...siblings), EXPIRY_MS + 101, 100);
  expect([isDue(expiring(1)), isDue(expiring(1), tombstoneOf(dotOf(2, 1, 1)))]).toEqual([
    true,
    true,
  ]);
  expect([
    isDue(expiring(1), expiring(2, EXPIRY_MS + 1)),
    isDue(expiring(1), expiring(2, 0)),
    isDue(tombstoneOf(dotOf(2, 1, 1))),
    isDue(...freed(recordOf(expiring(1))).siblings),
  ]).toEqual([false, false, false, false]);
});

test("a value whose tombstone is already covered is not freeable", () => {
  const { context, siblings } = recordOf(expiring(1));
  const record = { context: withDot(context, freedDot(dotOf(1, 1, 1))), siblings };
  expect(isFreeable(record, 2 * EXPIRY_MS, 0)).toBe(false);
});

test("a freed record decodes, replaces its original, and resolves as that does beside any other record", async () => {
  const property = fc.property(arbitraryRecord, arbitraryRecord, (drawn, other) => {
    const expire = ({ context, siblings }: CausalRecord): CausalRecord => ({
      context,
      siblings: siblings.map((one) => ({
        ...one,
        // Different actors often have the same stamp here, so the order of the dots matters. One actor never has.
        stamp: one.stamp + 100 * one.dot.epoch,
        expiresAtMs: !one.deleted && holds(drawn, one) ? EXPIRY_MS : one.expiresAtMs,
      })),
    });
    const [before, after, beside] = [expire(drawn), freed(expire(drawn)), expire(other)];
    expect(encodeBody(after).length).toBe(0);
    expect(equalRecords(decodeRecord(encodeHead(after), encodeBody(after)), after)).toBe(true);
    expect(equalRecords(mergeRecords(before, after), after)).toBe(true);
    // A write that replaces a value is newer than it, which records of this arbitrary need not be.
    fc.pre(before.siblings.every((one) => holds(mergeRecords(before, beside), one)));
    for (const policy of CONFLICT_POLICIES) {
      const shown = (own: CausalRecord) => {
        const record = mergeRecords(own, beside);
        return resolve({ record, responses: [record], owners: 1, policy, nowMs: EXPIRY_MS }).chosen;
      };
      expect(shown(after)).toEqual(shown(before));
    }
  });
  await fc.assert(property, { numRuns: 300, seed: 93 });
});

// Nodes of different versions must make the same tombstone.
test("a freed record keeps its bytes", () => {
  expect(bytesToHex(encodeHead(freed(recordOf(expiring(1)))))).toBe(
    "01020101010101010101010101010101010001010101010101010101010101010101010101010100018180f9c0c1c48203030280a0f1c2b134000000ef46db3751d8e999",
  );
});
