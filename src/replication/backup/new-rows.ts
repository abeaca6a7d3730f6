/**
 * Tells the rows that a backup may leave out, because their whole history began after the backup did. Ascending keys
 * always land ahead of its cursor, so a backup that read them all might never end.
 *
 * A row's sequence cannot tell this: it is high too if an old key was overwritten, or if an old write has just arrived
 * by handoff, repair or a rebalance. Its vector clock can. An actor takes a new, higher epoch for its first write to
 * each key (mint.ts), and a context keeps the epochs of the writes that were replaced. So a context that has only
 * epochs taken since the backup began covers no earlier write, on whichever node the row lies. Any other actor makes a
 * row old: those of earlier starts, of restored entries, and of atomic keys.
 *
 * Only compaction drops the epoch of a replaced write, and only a grace period after the newest write (compaction.ts).
 * So the epochs are used for half of that time.
 */
import { count, entries, mapped, struct } from "../../cluster/peers/wire/wire-struct.ts";
import type { ActorId } from "../../core/base/ids.ts";
import { orNull } from "../../core/base/or-null.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PlacedRow } from "../../storage/contract/record-store.ts";
import { actorId } from "../messages/data-messages.ts";
import type { Needs } from "../replica/context.ts";
import { keyOf } from "../replica/rows.ts";

/** They take 4 KB of a cursor, which must fit a URL. The rows of further actors count as old. */
export const START_ACTORS_MAX = 128;

export interface StartEpochs {
  /** The cluster's time before the first of them was read, in ms since 1970. */
  readonly atMs: number;
  /** An actor has taken each higher epoch after the backup began. */
  readonly epochs: ReadonlyMap<ActorId, number>;
}

export const startEpochs = struct<StartEpochs>({
  atMs: count,
  epochs: mapped(
    entries(actorId, count, START_ACTORS_MAX),
    (pairs): StartEpochs["epochs"] => new Map(pairs),
    (epochs) => [...epochs],
  ),
});

export type NewRowDeps = Needs<"clock" | "env" | "graceMs" | "may">;

export function isUsable({ clock, graceMs }: NewRowDeps, { atMs }: StartEpochs): boolean {
  return Math.abs(clock.nowForExpiryMs() - atMs) < graceMs / 2;
}

export function isNewRecord(
  r: NewRowDeps,
  start: StartEpochs | undefined,
  { context }: CausalRecord,
): boolean {
  if (start === undefined || context.length === 0) return false;
  const isLater = context.every(({ actor, epoch }) => epoch > (start.epochs.get(actor) ?? epoch));
  return isLater && isUsable(r, start);
}

/** A damaged row is never new, nor is one that has replaced a damaged row: its history is unknown. */
export function isNewRow(r: NewRowDeps, start: StartEpochs | undefined, row: PlacedRow): boolean {
  if (start === undefined || row.state !== "record") return false;
  const head = orNull(() => decodeHead(row.head));
  if (head === null || !isNewRecord(r, start, head)) return false;
  if (r.may.countForAllRows) return true;
  const key = keyOf(r, row.namespace, row.keyBytes);
  return key !== null && r.may.countForRow(key);
}
