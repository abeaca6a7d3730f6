/**
 * Decides what to do with an atomic key's row from a restored backup. The row is judged whole, by its ballot: a part of
 * it would still cover the rest, and so delete a chosen value at the other owners.
 */
import { LEDGER_COLUMN, siblingIn } from "../records/atomic-columns.ts";
import { isLive, mergeRecords } from "../records/record.ts";
import type { OwnerReport, RestoredFate } from "../records/restored.ts";
import type { CausalRecord } from "../records/version.ts";
import { ballotOf, promiseRecord, termOf, valueSiblingOf, withoutPromise } from "./columns.ts";

/** REQUIRES: `reports` has one report from every other owner of the shard that is not permanently lost. */
export function decideRestoredAtomic(
  row: CausalRecord,
  reports: readonly OwnerReport[],
  nowMs: number,
): RestoredFate {
  const value = valueSiblingOf(row);
  const ballot = ballotOf(row);
  const newest = Math.max(0, ...reports.map(({ record }) => ballotOf(record)));
  if (value === undefined || newest > ballot) return { fate: "drop" };
  // An owner that still has this ballot or an earlier one proves that no later one was reaped.
  if (newest === 0 && reports.some((owner) => mayHaveReaped(owner, ballot))) {
    return { fate: isLive(value, nowMs) ? "quarantine" : "drop" };
  }
  // The promises that still matter come back with the rebuild. A row without a ledger needs its term as a stamp.
  const record = withoutPromise(row);
  if (siblingIn(row, LEDGER_COLUMN) !== undefined) return { fate: "merge", record };
  return { fate: "merge", record: mergeRecords(record, promiseRecord(termOf(ballot))) };
}

/** If the owner was restored too and its backup has this ballot, it had not reaped the row by then. */
function mayHaveReaped({ restored, horizon }: OwnerReport, ballot: number): boolean {
  return termOf(horizon) >= termOf(ballot) && ballotOf(restored) !== ballot;
}
