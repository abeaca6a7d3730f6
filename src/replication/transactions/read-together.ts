/** A read of several keys at one instant (rule 11 of docs/internals/transactions.md). */
import { valueRevisionOf } from "../../core/atomic/touches.ts";
import { assert } from "../../core/base/assert.ts";
import type { Key } from "../../core/base/key.ts";
import type { AtomicKeys } from "../atomic/atomic-keys.ts";
import type { Budget, Read } from "../atomic/intents.ts";
import type { Decided, JobFailure, JobOutcome } from "../atomic/job.ts";

export type ReadOutcome =
  { readonly status: "read"; readonly reads: readonly Decided<Read>[] } | JobFailure;

type Reads = readonly Decided<Read>[];

/**
 * Repeats the gets until a pass is a snapshot. Null if none is after `passesMax`, or at the deadline.
 *
 * A key that shows the same revision in two gets had its value all the time between them. Every change raises the
 * revision, also a delete or an expiry. It returns to 0 only when the row is reaped, which needs the row to be
 * unchanged for longer than any request lasts.
 *
 * So if two passes agree, all keys had their values between the passes. If they differ in one key, the others are read
 * a third time. If these still agree, they had their values throughout the second pass, and so at the instant at which
 * that pass read the one key.
 *
 * With `ignoresTouches`, the same holds for the revisions at which the values were written. Otherwise two keys that
 * are touched all the time would never agree.
 */
export async function readTogether(
  atomic: AtomicKeys,
  keys: readonly Key[],
  budget: Budget,
  passesMax: number,
  ignoresTouches = false,
): Promise<ReadOutcome | null> {
  const contended = { ...budget, isContended: true };
  let before: Reads | null = null;
  /** The only key in which the last two passes differ. This pass keeps its read. */
  let kept: number | undefined;
  for (let passes = 0; passes < passesMax; passes++) {
    const outcomes: JobOutcome<Read>[] = await Promise.all(
      keys.map(
        (key, at) =>
          (at === kept && before?.[at]) || atomic.committed(key, passes < 2 ? budget : contended),
      ),
    );
    const failure = outcomes.find((outcome) => outcome.status !== "decided");
    if (failure !== undefined) return passes > 0 && atomic.intents.isOver(budget) ? null : failure;
    const reads = outcomes.filter((outcome) => outcome.status === "decided");
    const changed: number[] | null = before && changesBetween(before, reads, ignoresTouches);
    if (changed?.length === 0 || keys.length === 1) return { status: "read", reads };
    kept = changed?.length === 1 ? changed[0] : undefined;
    before = reads;
  }
  return null;
}

/** The indexes of the keys whose revisions differ. */
function changesBetween(a: Reads, b: Reads, ignoresTouches: boolean): number[] {
  assert(a.length === b.length, "each pass must have all keys");
  const revisionsOf = (reads: Reads): number[] =>
    reads.map(({ result: { value } }) => (ignoresTouches ? valueRevisionOf(value) : value.stamp));
  const later = revisionsOf(b);
  return revisionsOf(a).flatMap((revision, at) => (revision === later[at] ? [] : at));
}
