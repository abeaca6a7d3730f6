/** Sends a put's record to the other owners, and again under each newer layout that arrives meanwhile. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { mayBeFallback } from "../../core/layout/fallbacks.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { hostWaitEndMs } from "../../core/layout/second-host.ts";
import { DiskFullError } from "../../env/disk.ts";
import type { Needs, RecordSend } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import type { CoordinatedOutcome } from "../replica/replica.ts";
import type { Failure } from "../replica/requests.ts";
import { type PutPlan, withTermsOf } from "../routing/plan.ts";
import type { Route } from "../routing/route.ts";
import { FanOut, type Sent } from "./fan-out.ts";

type Deps = RecordSend &
  Needs<"actors" | "adoptRefusal" | "counters" | "peerTimes" | "replica" | "self" | "deadlines">;

/** A rebalance round that moves little data makes three layouts in a second. */
const LAYOUT_ROUNDS_MAX = 5;

export type Written = Extract<CoordinatedOutcome, { status: "written" }>;

type Row = Pick<Written, "record" | "head" | "sibling">;

export interface Spreading {
  /** The owner for which this node keeps the record as a fallback, or null. */
  readonly keptFor: NodeId | null;
  readonly deadlineMs: number;
  /** The pending local commit when the record is sent during the fsync. Null when it is already durable. */
  readonly durable: Promise<void> | null;
  /** Set if the owners were already sent the record under the first plan. */
  readonly sent?: Sent;
}

interface Spread {
  readonly isWon: boolean;
  readonly acks: AckCounts;
  readonly needed: number;
}

/** The acks of a put whose coordinator is the only owner. */
export const ALONE: AckCounts = { primary: 1, fallback: 0, of: 1 };

/** Whether this node is the key's only owner. */
export function isAlone({ self }: Deps, { owners: { all } }: Route): boolean {
  return all.length === 1 && all[0] === self;
}

/** `planAgain` plans the put under the layout of that moment. */
export async function spread(
  r: Deps,
  key: Key,
  written: Row,
  first: PutPlan,
  planAgain: () => PutPlan | Failure,
  { keptFor, deadlineMs: endMs, durable, sent }: Spreading,
): Promise<Spread> {
  let plan = withTermsOf(written.sibling, first);
  let fallbackFor = keptFor;
  let deadlineMs = endMs;
  /** Set once the put has had its quorum. Further rounds only seek a second host, and cannot make it fail. */
  let won: Spread | null = null;
  const { length } = plan.route.owners.all;
  let acks: AckCounts = {
    primary: Number(fallbackFor === null),
    fallback: Number(fallbackFor !== null),
    of: length,
  };
  for (let round = 0; round < LAYOUT_ROUNDS_MAX; round++) {
    const { needed } = plan;
    if (isAlone(r, plan.route) && fallbackFor === null) return { isWon: true, acks: ALONE, needed };
    const fanOut = new FanOut(r, plan, key, written, deadlineMs, round === 0 ? sent : null);
    const result = await fanOut.run(fallbackFor, round === 0 ? durable : null);
    acks = result.acks;
    if (result.outcome === "won") return { isWon: true, acks, needed };
    if (result.outcome === "lost") break;
    if (result.hasQuorum && won === null) {
      won = { isWon: true, acks, needed };
      deadlineMs = hostWaitEndMs(r.env.clock.monotonicMs(), endMs);
    }
    // Acknowledgements under the older layout do not count. The same record is sent again under the newer one.
    const again = planAgain();
    if ("status" in again) break;
    plan = withTermsOf(written.sibling, again);
    try {
      const held = await r.deadlines.until(deadlineMs, holdAgain(r, key, written, plan, keptFor));
      if (held === LATE) break;
      fallbackFor = held;
    } catch (error) {
      // This node could not store the record as an owner, but its hint or other nodes may hold it: the put is
      // indeterminate.
      if (error instanceof DiskFullError) break;
      throw error;
    }
  }
  return won ?? { isWon: false, acks, needed: plan.needed };
}

/**
 * Makes sure that this node still holds the record after a layout change, and returns the owner whose fallback it now
 * is, or null. An owner merges the record again before it counts itself: it may have been a fallback, or its row may
 * have been repaired since from owners that lack this write.
 */
async function holdAgain(
  { self, store, replica }: Deps,
  key: Key,
  written: Row,
  { route }: PutPlan,
  keptFor: NodeId | null,
): Promise<NodeId | null> {
  if (!route.owners.all.includes(self)) {
    if (keptFor === null) return null;
    return mayBeFallback(route.layout, route, self, keptFor) ? keptFor : null;
  }
  await store.whenDurable(replica.merge(key, written.record).sequence);
  return null;
}
