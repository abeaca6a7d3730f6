/** How the check of the final state treats the tombstones of freed values. */
import { expect, test } from "bun:test";
import { freed } from "../../src/core/records/freed.ts";
import { mergeRecords } from "../../src/core/records/record.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import { createTestHasher } from "../support/hasher.ts";
import { judgeFinalState } from "./checkers/final-state.ts";
import { dotOf, HandMade } from "./hand-made.ts";
import type { Op } from "./history.ts";

const hasher = await createTestHasher();

/** Executes a blind put of a value that has long expired. Only its coordinator stores it. */
function execute(
  made: HandMade,
  op: Op,
  { node, stamp }: { readonly node: number; readonly stamp: number },
  held: CausalRecord | null,
): CausalRecord {
  const dot = dotOf(2 * node, 1);
  const { context, siblings } = made.record(op, dot, held, null);
  const record = { context, siblings: siblings.map((one) => ({ ...one, stamp, expiresAtMs: 1 })) };
  if (held !== null) made.store(node, held);
  made.store(node, record, dot);
  return record;
}

function verdictsOn(made: HandMade, final: CausalRecord): string[] {
  made.store(0, final);
  judgeFinalState(made.world);
  return made.verdicts;
}

/** One put replaces another, whose stamp is 2. */
function replacedAt(stamp: number) {
  const made = new HandMade(hasher);
  const [older, newer] = [made.begin("put"), made.begin("put")];
  const first = execute(made, older, { node: 0, stamp: 2 }, null);
  const second = execute(made, newer, { node: 1, stamp }, first);
  made.acknowledge(older, 1);
  return { made, older, newer, first, second };
}

test("a tombstone may stay beside the write that replaced its value, but must not outrank it", () => {
  const verdicts = [3, 1].map((stamp) => {
    const { made, newer, first, second } = replacedAt(stamp);
    made.acknowledge(newer, 1);
    return verdictsOn(made, mergeRecords(freed(first), second));
  });
  expect(verdicts).toEqual([[], ["resurrected", "siblings-bounded"]]);
});

test("lost-writes: only the tombstone is left, and not the write that replaced its value", () => {
  const { made, newer, first, second } = replacedAt(3);
  made.acknowledge(newer, 1);
  const { context } = mergeRecords(freed(first), second);
  expect(verdictsOn(made, { ...freed(first), context })).toEqual(["lost-writes"]);
});

// Seeds 444, 534 and 542 of the profile `expiry`.
test("the freed retry of a replaced put stands for all that it has replaced", () => {
  const { made, older, newer, second } = replacedAt(3);
  made.acknowledge(newer, 1);
  older.repeats = 1;
  const retry = execute(made, older, { node: 2, stamp: 4 }, second);
  expect(verdictsOn(made, freed(retry))).toEqual([]);
});

test("a tombstone is not replaced by a retry that no owner has any more", () => {
  const made = new HandMade(hasher);
  const [retried, other] = [made.begin("put"), made.begin("put")];
  const first = execute(made, retried, { node: 0, stamp: 1 }, null);
  const second = execute(made, other, { node: 1, stamp: 2 }, first);
  made.acknowledge(other, 1);
  retried.repeats = 1;
  execute(made, retried, { node: 2, stamp: 3 }, second);
  expect(verdictsOn(made, freed(second))).toEqual([]);
});
