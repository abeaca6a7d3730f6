import type { NodeId } from "../core/base/ids.ts";
import type { ClusterOptions } from "./layout/cluster-options.ts";
import { DECIDED } from "./layout/layout-codec.ts";
import type { AdoptedLayout } from "./layout/layout-store.ts";
import { VOTER_REQUEST } from "./members/cluster-limits.ts";
import type { MemberEntry } from "./members/member-entry.ts";
import type { MemberList } from "./members/member-list.ts";

interface Announcing extends Pick<ClusterOptions, "channel" | "self" | "env"> {
  readonly members: MemberList;
  readonly own: () => MemberEntry;
}

/**
 * Sends a decided layout to its members and to all other known nodes. The members' addresses go with it, because a node
 * that adopts the layout may need them at once.
 */
export function announce(
  { channel, self, env, members, own }: Announcing,
  { document, encoded }: AdoptedLayout,
): void {
  const to = new Set<NodeId>(document.members.map((member) => member.id));
  for (const { entry } of members.others()) to.add(entry.id);
  to.delete(self);
  const present = document.members.map((member) => members.get(member.id)?.entry);
  const entries = [own(), ...present.filter((entry) => entry !== undefined)];
  const news = DECIDED.request.encode({ layout: encoded, members: entries });
  for (const node of to) {
    channel.send(node, DECIDED, news, VOTER_REQUEST).catch((error: unknown) => {
      env.logger.debug("announcement-failed", { node, error: String(error) });
    });
  }
}
