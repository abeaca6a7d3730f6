/** How long to wait after a lost round. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Needs } from "../replica/context.ts";
import type { Route } from "../routing/route.ts";

const ROUND_TRIP_MIN_MS = 1;
/** One stalled owner must not make the others wait for long. */
const ROUND_TRIP_MAX_MS = 400;
const SETBACK_FIRST_MS = 25;
const DOUBLINGS_MAX = 3;

/** A random time of up to two round trips, which lets one of two competing owners finish. */
export function contentionMs(
  r: Needs<"env" | "membership" | "peerTimes" | "self">,
  { owners }: Route,
): number {
  let roundTripMs = ROUND_TRIP_MIN_MS;
  for (const owner of owners.all) {
    if (owner === r.self || r.membership.liveness(owner) !== "up") continue;
    // The measured round trip of a paused owner is its pause. A third of the cap is about three fast responses.
    const measuredMs = Math.min(
      r.membership.roundTripMs(owner),
      r.peerTimes.patienceMaxMs(owner) / 3,
    );
    roundTripMs = Math.max(roundTripMs, measuredMs);
  }
  return r.env.random.below(Math.ceil(2 * Math.min(roundTripMs, ROUND_TRIP_MAX_MS)) + 1);
}

/** How long a slow response of the node takes. A past stall must not lengthen a wait that has an alternative. */
export function slowResponseMs(
  r: Needs<"peerTimes">,
  node: NodeId,
  leftMs = Number.POSITIVE_INFINITY,
): number {
  return Math.min(r.peerTimes.patienceMs(node, leftMs), r.peerTimes.patienceMaxMs(node));
}

/** Waits and timeouts double with each attempt that reached too few owners. */
export function growthOf(setbacks: number): number {
  return 1 << Math.min(setbacks, DOUBLINGS_MAX);
}

export function setbackMs(setbacks: number): number {
  return SETBACK_FIRST_MS * growthOf(setbacks);
}
