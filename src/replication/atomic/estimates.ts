/** Whether a round can succeed, and how long it takes. These are opinions, and never affect safety. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Needs } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";

export type EstimateDeps = Needs<"membership" | "peerTimes" | "self">;

const MARGIN_FACTOR = 1.25;
/** Covers a sync of the disk, where the round trip is next to nothing. */
const MARGIN_MS = 5;

/** Whether a message to the node is likely to get a response. */
export function seemsUp(r: Needs<"membership" | "peerTimes">, node: NodeId): boolean {
  return r.membership.liveness(node) === "up" && !r.peerTimes.isSilent(node);
}

/** Whether that response is also likely to come in its usual time. */
export function isPrompt(r: Needs<"membership" | "peerTimes">, node: NodeId): boolean {
  return seemsUp(r, node) && !r.peerTimes.isOverdue(node);
}

/** False if too many of the key's owners seem down for a round to be won. */
export function seemsAvailable(r: EstimateDeps, key: Key): boolean {
  const layout = r.membership.layout();
  const owners = layout && routeOf(layout, key)?.owners;
  if (owners === undefined) return true;
  const isUp = (owner: NodeId): boolean => owner === r.self || seemsUp(r, owner);
  return [owners.reads, ...owners.writes].every(
    (set) => set.filter(isUp).length >= majorityOf(set.length),
  );
}

/** The round trip to the nearest majority of the key's owners. No round is quicker. */
export function roundMinMs(r: EstimateDeps, key: Key): number {
  const layout = r.membership.layout();
  const owners = (layout && routeOf(layout, key)?.owners.reads) ?? [];
  const distancesMs = owners.map((owner) => (owner === r.self ? 0 : r.peerTimes.distanceMs(owner)));
  return distancesMs.sort((a, b) => a - b)[majorityOf(owners.length) - 1] ?? 0;
}

/** The time to allow for something that has just taken `ms`. */
export function withMarginMs(ms: number): number {
  return MARGIN_FACTOR * ms + MARGIN_MS;
}
