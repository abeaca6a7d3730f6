/** A read of several keys at one instant (rule 11 of docs/internals/transactions.md). */
import { assert } from "../../core/base/assert.ts";
import type { Key } from "../../core/base/key.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import type { Budget, Read } from "../atomic/intents.ts";
import type { Decided, JobFailure } from "../atomic/job.ts";

export type ReadOutcome =
  { readonly status: "read"; readonly reads: readonly Decided<Read>[] } | JobFailure;

/**
 * Repeats the gets until two passes show the same revisions. A revision never returns, so each key had its value from
 * its first get to its second, and all had theirs between the passes. Null if they still differ after `passesMax`, or
 * at the deadline.
 */
export async function readTogether(
  atomic: AtomicKeys,
  keys: readonly Key[],
  budget: Budget,
  passesMax: number,
): Promise<ReadOutcome | null> {
  let before: readonly Decided<Read>[] | null = null;
  for (let passes = 0; passes < passesMax; passes++) {
    const outcomes = await Promise.all(keys.map((key) => atomic.committed(key, budget)));
    const failure = outcomes.find((outcome) => outcome.status !== "decided");
    if (failure !== undefined) return passes > 1 && atomic.intents.isOver(budget) ? null : failure;
    const reads = outcomes.filter((outcome) => outcome.status === "decided");
    const isStable = before !== null && haveSameRevisions(before, reads);
    if (isStable || keys.length === 1) return { status: "read", reads };
    before = reads;
  }
  return null;
}

function haveSameRevisions(a: readonly Decided<Read>[], b: readonly Decided<Read>[]): boolean {
  assert(a.length === b.length, "each pass must read all keys");
  return a.every(({ result }, at) => result.value.stamp === b[at]?.result.value.stamp);
}
