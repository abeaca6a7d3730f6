import { dataOf } from "./atomic-columns.ts";
import { compareDots, covers, entryOf } from "./context.ts";
import { holds, isLive, liveSiblings } from "./record.ts";
import type { CausalRecord, Sibling } from "./version.ts";

/** How a read chooses among siblings. Messages and settings store the index, so new ones are appended. */
export const CONFLICT_POLICIES = ["majority", "latest", "siblings"] as const;
export type ConflictPolicy = (typeof CONFLICT_POLICIES)[number];

export interface Resolution {
  /** The siblings to return: at most one for `majority` and `latest`, all live ones for `siblings`. None means 404. */
  readonly chosen: readonly Sibling[];
  /** Sibling counts of the merged record. A retried write counts once among the live ones. */
  readonly live: number;
  readonly deletedOrExpired: number;
}

export interface ResolveArgs {
  /** The merge of all responses. */
  readonly record: CausalRecord;
  /** The records of the owners that have responded; null where the key is absent. */
  readonly responses: readonly (CausalRecord | null)[];
  /** The number of owners, whether or not they have responded: the n of the vote. */
  readonly owners: number;
  /** This many owners hold each acknowledged write, unless its write quorum was smaller. Defaults to `owners`. */
  readonly holdersMax?: number;
  readonly policy: ConflictPolicy;
  readonly nowMs: number;
}

/**
 * Tombstones and expired siblings compete like values, and if one wins, nothing is chosen. Otherwise a deleted key
 * would reappear whenever more replicas held an older value.
 */
export function resolve(args: ResolveArgs): Resolution {
  const { nowMs } = args;
  const record = dataOf(args.record);
  const alive = liveSiblings(record, nowMs);
  const deletedOrExpired = record.siblings.length - alive.length;
  const shown = withoutRepeats(alive);
  const live = shown.length;
  if (live === 0 || args.policy === "siblings" || record.siblings.length === 1) {
    return { chosen: shown, live, deletedOrExpired };
  }
  const winner = args.policy === "latest" ? newestOf(record.siblings) : electedOf(args);
  const chosen = winner !== undefined && isLive(winner, nowMs) ? [winner] : [];
  return { chosen, live, deletedOrExpired };
}

/** A write that two coordinators took under one Idempotency-Key appears once, as the newer sibling. Keeps the order. */
function withoutRepeats(siblings: readonly Sibling[]): readonly Sibling[] {
  const isRepeat = (sibling: Sibling): boolean =>
    sibling.idempotencyKey !== "" &&
    siblings.some(
      (other) =>
        other.idempotencyKey === sibling.idempotencyKey &&
        other.bodyDigest === sibling.bodyDigest &&
        isNewer(other, sibling),
    );
  if (siblings.length < 2 || !siblings.some(isRepeat)) return siblings;
  return siblings.filter((sibling) => !isRepeat(sibling));
}

/**
 * The `majority` policy. A strict sibling is outvoted if too few owners can hold it, because then it provably never
 * reached its write quorum. It stays eligible if it may have replaced a sibling that did. The newest eligible sibling
 * wins. Counting votes alone would return the older of two acknowledged writes in 6 of 54 cases.
 */
function electedOf(args: ResolveArgs): Sibling | undefined {
  const { responses, owners, record, holdersMax = owners } = args;
  const silent = owners - responses.length;
  // The shard may have fewer owners now than when the write was acknowledged.
  const hasReached = (sibling: Sibling): boolean =>
    sibling.sloppy ||
    heldBy(responses, sibling) + silent >= Math.min(sibling.writeQuorum, holdersMax);
  const reached = record.siblings.filter(hasReached);
  const eligible = record.siblings.filter(
    (sibling) => reached.includes(sibling) || mayHaveReplaced(args, reached, sibling),
  );
  if (eligible.length > 0) return newestOf(eligible);
  const most = Math.max(0, ...record.siblings.map((sibling) => heldBy(responses, sibling)));
  return newestOf(record.siblings.filter((sibling) => heldBy(responses, sibling) === most));
}

/**
 * True when an owner that holds the sibling has seen a write that was since replaced, and no other owner proves that
 * something else replaced it. This sibling may then have replaced an acknowledged write, and outvoting it would return
 * a value older than both. An owner that itself holds a sibling short of its quorum proves nothing.
 *
 * @param reached the siblings that may have reached their quorums.
 */
function mayHaveReplaced(
  { responses, record }: ResolveArgs,
  reached: readonly Sibling[],
  sibling: Sibling,
): boolean {
  const found = responses.filter((response) => response !== null);
  const holders = found.filter((response) => holds(response, sibling));
  const others = found.filter((response) => !holds(response, sibling));
  const failed = record.siblings.filter((one) => !reached.includes(one));
  const proofs = others.filter((response) => !failed.some((one) => holds(response, one)));
  const isReplaced = (other: Sibling): boolean =>
    proofs.some((response) => covers(response.context, other.dot) && !holds(response, other));
  const fallen = others.flatMap(({ siblings }) => siblings.filter((one) => !holds(record, one)));
  if (holders.length === 0 || !fallen.every(isReplaced)) return true;
  return holders.some(({ context }) =>
    context.some(({ actor, epoch, counter }) => {
      const known = Math.max(
        0,
        ...proofs.map((response) => entryOf(response.context, actor, epoch)),
      );
      const standing = record.siblings.filter(
        ({ dot }) =>
          dot.actor === actor &&
          dot.epoch === epoch &&
          dot.counter > known &&
          dot.counter <= counter,
      );
      return counter - known > standing.length;
    }),
  );
}

function heldBy(responses: readonly (CausalRecord | null)[], sibling: Sibling): number {
  let held = 0;
  for (const response of responses) if (response !== null && holds(response, sibling)) held++;
  return held;
}

/** Orders by stamp, then by dot, so that every reader chooses the same sibling. */
export function newestOf(siblings: readonly Sibling[]): Sibling | undefined {
  let newest: Sibling | undefined;
  for (const sibling of siblings)
    if (newest === undefined || isNewer(sibling, newest)) newest = sibling;
  return newest;
}

function isNewer(a: Sibling, b: Sibling): boolean {
  return a.stamp > b.stamp || (a.stamp === b.stamp && compareDots(a.dot, b.dot) > 0);
}
