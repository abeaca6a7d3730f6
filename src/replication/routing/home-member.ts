/**
 * On a machine with `--cores`, a key's home member decides where each write of the key is coordinated. Most requests
 * reach it over the local channel. A write that has stayed with its connection, as an upload does, is forwarded to it.
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { Needs } from "../replica/context.ts";
import { isResponsive, type Route, routeOf } from "./route.ts";

type Deps = Needs<"localChannel" | "membership">;

/** The home member, if that is another member of this machine and responds. Otherwise null. */
export function otherHomeMember(r: Deps & Needs<"peerTimes">, route: Route): NodeId | null {
  const { localChannel, membership } = r;
  if (localChannel === undefined) return null;
  const { layout, policy, partition } = route;
  const home = layout.memberFor(membership.self, policy, partition);
  if (home === membership.self || localChannel.indexOf(home) === undefined) return null;
  return isResponsive(r, home) ? home : null;
}

/** Whether `sender` is another member of this machine, and this one is the key's home member. */
export function isHomeMemberFor(r: Deps, sender: NodeId, key: Key): boolean {
  if (r.localChannel?.indexOf(sender) === undefined) return false;
  const layout = r.membership.layout();
  const route = layout === undefined ? undefined : routeOf(layout, key);
  return route?.layout.memberFor(sender, route.policy, route.partition) === r.membership.self;
}
