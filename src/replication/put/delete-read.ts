/**
 * The read before a delete without a context. A blind delete replaces only what its coordinator holds, so a value that
 * was acknowledged elsewhere would survive as a sibling of the tombstone.
 */
import { isBelowQuorum } from "../../core/layout/consistency.ts";
import { EMPTY_RECORD, mergeRecords } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { mayHaveHints, OwnerPoll, type PollDeps } from "../get/owner-poll.ts";
import type { PollSlices } from "../get/poll-slices.ts";
import type { Needs } from "../replica/context.ts";
import { isConditional } from "../replica/precondition.ts";
import type { PutRequest } from "../replica/requests.ts";
import { type Plan, planOf } from "../routing/plan.ts";
import type { Route } from "../routing/route.ts";

type Deps = PollDeps & Needs<"counters">;

/** Whatever the delete's own level, which only says where its tombstone goes. */
const QUORUM = { level: "quorum" } as const;
/** A rebalance round that moves little data makes three layouts in a second. */
const LAYOUT_ROUNDS_MAX = 5;

/** A delete with a context replaces what its client has seen, and one with a condition what that was judged by. */
export function isReadingDelete(request: PutRequest): boolean {
  if (!request.content.deleted || request.context !== null) return false;
  return !isConditional(request) && !isBelowQuorum(request.consistency);
}

/** No other node can hold a write of the key, so the coordinator's own row is all there is to read. */
export function isOnlyHolder({ self }: Needs<"self">, route: Route): boolean {
  const { all } = route.owners;
  return all.length === 1 && all[0] === self && !mayHaveHints(route);
}

/**
 * What a list has read for this delete, or null if it must read for itself. A list reads only a quorum, and neither
 * looks for an earlier attempt nor for what a session has seen.
 */
export function listedContextOf(request: PutRequest, route: Route): PutRequest["context"] {
  const { listed = null, session, content } = request;
  if (listed === null || session !== null || content.idempotencyKey !== "") return null;
  return mayHaveHints(route) ? null : listed;
}

export interface DeleteRead {
  /** The merge of the records that were shown. Its siblings may lack their values. */
  readonly found: CausalRecord;
  readonly hasQuorum: boolean;
}

/**
 * Takes at most half of the time until `deadlineMs`, and never fails: a delete that reaches no read quorum goes ahead
 * with what it has heard.
 */
export async function readBeforeDelete(
  r: Deps,
  { key, session }: PutRequest,
  deadlineMs: number,
  slices: PollSlices | null,
): Promise<DeleteRead> {
  const { clock } = r.env;
  const untilMs = (clock.monotonicMs() + deadlineMs) / 2;
  // The session may have seen a write that only one owner has.
  const wantsAll = session?.minimum != null || session?.evicted !== undefined;
  let found = EMPTY_RECORD;
  for (let round = 0; round < LAYOUT_ROUNDS_MAX; round++) {
    const plan = planOf(r, { key, consistency: QUORUM, sloppy: false });
    if ("status" in plan || clock.monotonicMs() + quorumDistanceMs(r, plan) >= untilMs) break;
    const terms = { key, plan, untilMs, deadlineMs, wantsAll, isContinued: false, slices };
    const poll = new OwnerPoll(r, terms);
    await poll.run();
    found = mergeRecords(found, poll.record ?? EMPTY_RECORD);
    if (poll.isStale) continue;
    if (poll.hasQuorum) return { found, hasQuorum: true };
    break;
  }
  r.counters.blindDeletes++;
  return { found, hasQuorum: false };
}

/** The least time that a quorum takes. If the timeout allows only one such round trip, the write gets it. */
function quorumDistanceMs({ peerTimes }: Needs<"peerTimes">, { requirement }: Plan): number {
  const distances = requirement.owners.map((owner) => peerTimes.distanceMs(owner));
  return distances.sort((a, b) => a - b)[requirement.needed - 1] ?? 0;
}
