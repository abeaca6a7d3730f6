/** How long to wait after a lost round. */
import type { Needs } from "../replica/context.ts";
import type { Route } from "../routing/route.ts";

const ROUND_TRIP_MIN_MS = 1;
/** One stalled owner must not make the others wait for long. */
const ROUND_TRIP_MAX_MS = 400;
const SETBACK_FIRST_MS = 25;
const DOUBLINGS_MAX = 3;

/** A random time of up to two round trips, which lets one of two competing owners finish. */
export function contentionMs(r: Needs<"env" | "membership" | "self">, { owners }: Route): number {
  let roundTripMs = ROUND_TRIP_MIN_MS;
  for (const owner of owners.all) {
    if (owner === r.self || r.membership.liveness(owner) !== "up") continue;
    roundTripMs = Math.max(roundTripMs, r.membership.roundTripMs(owner));
  }
  return r.env.random.below(Math.ceil(2 * Math.min(roundTripMs, ROUND_TRIP_MAX_MS)) + 1);
}

/** Waits and timeouts double with each attempt that reached too few owners. */
export function growthOf(setbacks: number): number {
  return 1 << Math.min(setbacks, DOUBLINGS_MAX);
}

export function setbackMs(setbacks: number): number {
  return SETBACK_FIRST_MS * growthOf(setbacks);
}
