/**
 * Decides what to do with a row from a restored backup. The backup may predate a reap, and so hold a value whose
 * tombstone is gone from all nodes. Only the reap horizon distinguishes that from a value that only the backup has.
 */
import { covers } from "./context.ts";
import { holds, isLive, recordDescends } from "./record.ts";
import type { CausalRecord, Sibling, Stamp } from "./version.ts";

/** Another owner's report on the key, made after the restore. */
export interface OwnerReport {
  /** Its record, with or without values; null if it has none. */
  readonly record: CausalRecord | null;
  /** Its own pending restored row. This neither proves that a sibling is known nor justifies dropping one. */
  readonly restored: CausalRecord | null;
  /** The highest stamp ever reaped in the shard, as far as it knows. */
  readonly horizon: Stamp;
}

export type RestoredFate =
  | { readonly fate: "drop" }
  /** Never served, and dropped only by an operator. */
  | { readonly fate: "quarantine" }
  | { readonly fate: "merge"; readonly record: CausalRecord };

/** REQUIRES: `reports` has one report from every other owner of the shard that is not permanently lost. */
export function decideRestored(
  row: CausalRecord,
  reports: readonly OwnerReport[],
  nowMs: number,
): RestoredFate {
  const suspect = row.siblings.filter(
    (sibling) =>
      !reports.some((owner) => knows(owner, sibling)) &&
      reports.some((owner) => mayHaveReaped(owner, sibling)),
  );
  if (suspect.some((sibling) => isLive(sibling, nowMs))) {
    // Quarantine the whole row. Its context covers the suspect sibling, so merging the rest would delete other copies.
    return { fate: "quarantine" };
  }
  // Drop siblings that an owner has seen replaced, and reaped tombstones and expired values, which have nothing to
  // restore. Keep siblings that an owner holds: the row's context covers them, so a merge without them would delete
  // them.
  const forgotten = reports.some((owner) => holdsReplaced(owner, row)) ? [] : suspect;
  const siblings = row.siblings.filter(
    (sibling) => !forgotten.includes(sibling) && !reports.some((owner) => replaced(owner, sibling)),
  );
  if (siblings.length === 0) return { fate: "drop" };
  return { fate: "merge", record: { context: row.context, siblings } };
}

/**
 * A counter is merged whole or not at all: a part of it would drop a share at an owner that lacks the next total. It is
 * reaped only after its window, so a live share cannot have been reaped, and needs no quarantine.
 */
export function decideRestoredCounter(
  row: CausalRecord,
  reports: readonly OwnerReport[],
  nowMs: number,
): RestoredFate {
  const isKnown = reports.some(({ record }) => record !== null && recordDescends(record, row));
  const hasEnded = !row.siblings.some((sibling) => isLive(sibling, nowMs));
  return isKnown || hasEnded ? { fate: "drop" } : { fate: "merge", record: row };
}

function knows({ record }: OwnerReport, sibling: Sibling): boolean {
  return record !== null && covers(record.context, sibling.dot);
}

function replaced(owner: OwnerReport, sibling: Sibling): boolean {
  return owner.record !== null && knows(owner, sibling) && !holds(owner.record, sibling);
}

/** The owner still holds a sibling that the row replaced. So the replacement was never reaped, and is needed. */
function holdsReplaced({ record }: OwnerReport, row: CausalRecord): boolean {
  const isReplaced = (sibling: Sibling) => covers(row.context, sibling.dot) && !holds(row, sibling);
  return record?.siblings.some(isReplaced) === true;
}

/** If the owner was restored too and its backup holds this sibling, it had not reaped the sibling by then. */
function mayHaveReaped({ restored, horizon }: OwnerReport, sibling: Sibling): boolean {
  if (sibling.stamp > horizon) return false;
  return restored === null || !holds(restored, sibling);
}
