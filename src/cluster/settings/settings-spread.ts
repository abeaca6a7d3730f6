/** Sends one change of a namespace's settings to all members, and reports when it is in effect. */

import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { DECIDED } from "../layout/layout-codec.ts";
import { broadcast } from "../members/broadcast.ts";
import { VOTER_REQUEST } from "../members/cluster-limits.ts";
import { call } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import type { SettingName } from "./settings-change.ts";

type Outcome = "stored" | "outdated" | "unavailable";

/** One member's response. `deleted`: its layout no longer has the namespace. */
type Delivery = "stored" | "outdated" | "deleted";

type SpreadParts = Uses<"env" | "channel" | "self" | "layouts">;

interface Change {
  readonly names: readonly SettingName[];
  readonly deadlineMs: number;
  /** Sends the change to one member. Returns the settings that are later there. @throws PeerError */
  readonly deliver: (node: NodeId) => Promise<readonly SettingName[]>;
}

/**
 * - `stored`: a majority of the storage members has stored the change. So has every other reachable member, so a
 *   later put sees it on any of them.
 * - `outdated`: a majority responded, but some had a later value, or a layout without the namespace. This node has
 *   adopted that, and may retry.
 * - `unavailable`: no majority responded in time.
 */
export async function spreadSettings(parts: SpreadParts, change: Change): Promise<Outcome> {
  const { env, layouts, self } = parts;
  const members = layouts.current()?.document.members ?? [];
  const storage = members.filter(({ role }) => role === "storage").map(({ id }) => id);
  const outcomeOf = (deliveries: ReadonlyMap<NodeId, Delivery>): Outcome => {
    if ([...deliveries.values()].includes("deleted")) return "outdated";
    const responses = storage.flatMap((id) =>
      id === self ? "stored" : (deliveries.get(id) ?? []),
    );
    const needed = majorityOf(storage.length);
    if (responses.filter((delivery) => delivery === "stored").length >= needed) return "stored";
    return responses.length >= needed ? "outdated" : "unavailable";
  };
  const sentLayout = new Set<NodeId>();
  const deliveries = await broadcast<Delivery>(env.clock, {
    members: members.map(({ id }) => id).filter((id) => id !== self),
    deliver: (node) => deliver(parts, node, change, sentLayout),
    isEnough: (soFar, isAwaiting) => {
      const outcome = outcomeOf(soFar);
      return outcome === "outdated" || (outcome === "stored" && !isAwaiting);
    },
    deadlineMs: change.deadlineMs,
  });
  return outcomeOf(deliveries);
}

/** Null on failure. A member that is behind gets the layout, but only once: `sentLayout` has those that did. */
async function deliver(
  parts: SpreadParts,
  node: NodeId,
  change: Change,
  sentLayout: Set<NodeId>,
): Promise<Delivery | null> {
  try {
    const later = await change.deliver(node);
    return change.names.some((name) => later.includes(name)) ? "outdated" : "stored";
  } catch (error) {
    parts.env.logger.debug("settings-not-delivered", { node, error: String(error) });
    const code = error instanceof PeerError ? error.code : "";
    if (code === "stale_layout" && adopted(parts, error)) return "deleted";
    if (code !== "behind" || sentLayout.has(node)) return null;
    sentLayout.add(node);
    return (await sendLayout(parts, node)) ? await deliver(parts, node, change, sentLayout) : null;
  }
}

/** Adopts the newer layout in a member's refusal. The namespace is deleted in it. */
function adopted({ layouts, env }: SpreadParts, error: unknown): boolean {
  try {
    const { detail } = error as PeerError;
    if (detail instanceof Uint8Array) layouts.adoptEncoded(detail);
    return true;
  } catch (fault) {
    env.logger.warn("layout-not-adopted", { error: String(fault) });
    return false;
  }
}

/** Sends the layout to a member that does not know the namespace yet. False on failure. */
async function sendLayout({ channel, layouts, env }: SpreadParts, node: NodeId): Promise<boolean> {
  const known = layouts.known();
  if (known === undefined) return false;
  try {
    await call(channel, node, DECIDED, { layout: known.encoded, members: [] }, VOTER_REQUEST);
    return true;
  } catch (error) {
    env.logger.debug("announcement-failed", { node, error: String(error) });
    return false;
  }
}
