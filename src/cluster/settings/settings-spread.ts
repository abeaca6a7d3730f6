/** Sends one change of a namespace's settings to all members, and reports when it is in effect. */

import { isBytes } from "../../core/base/bytes.ts";
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import { isSettingsQuorum } from "../../core/layout/member-majority.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { DECIDED } from "../layout/layout-codec.ts";
import { VOTER_REQUEST } from "../members/cluster-limits.ts";
import { call } from "../peers/wire/control-message.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import { broadcast } from "../replicated/broadcast.ts";
import type { SettingName } from "./settings-change.ts";

type Outcome = "stored" | "outdated" | "unavailable";

/** One member's response. `deleted`: its layout no longer has the namespace. */
type Delivery = "stored" | "outdated" | "deleted";

type SpreadParts = Uses<"env" | "channel" | "self" | "layouts">;

interface Change {
  readonly namespace: NamespaceId;
  readonly names: readonly SettingName[];
  readonly deadlineMs: number;
  /** Sends the change to one member. Returns the settings that are later there. @throws PeerError */
  readonly deliver: (node: NodeId) => Promise<readonly SettingName[]>;
}

/**
 * - `stored`: a majority of the storage members has stored the change. So has every other reachable member, so a
 *   later put sees it on any of them.
 * - `outdated`: a majority responded, but some had a later value, or a layout with more members or without the
 *   namespace. This node has adopted that, and may retry.
 * - `unavailable`: no majority responded in time.
 */
export async function spreadSettings(parts: SpreadParts, change: Change): Promise<Outcome> {
  const { env, layouts, self } = parts;
  const asked = new Set(layouts.current()?.document.members.map(({ id }) => id));
  const outcomeOf = (deliveries: ReadonlyMap<NodeId, Delivery>): Outcome => {
    if ([...deliveries.values()].includes("deleted")) return "outdated";
    // A member may have sent a newer layout, whose majorities count from then on.
    const document = layouts.current()?.document;
    if (document === undefined) return "unavailable";
    const deliveryAt = (node: NodeId) => (node === self ? "stored" : deliveries.get(node));
    if (isSettingsQuorum(document, (node) => deliveryAt(node) === "stored")) return "stored";
    const hasNewMembers = document.members.some(({ id }) => !asked.has(id));
    const hasResponses = isSettingsQuorum(document, (node) => deliveryAt(node) !== undefined);
    return hasResponses || hasNewMembers ? "outdated" : "unavailable";
  };
  const sentLayout = new Set<NodeId>();
  const deliveries = await broadcast<Delivery>(env.clock, {
    members: [...asked].filter((id) => id !== self),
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
  const { version } = parts.layouts;
  try {
    const later = await change.deliver(node);
    return change.names.some((name) => later.includes(name)) ? "outdated" : "stored";
  } catch (error) {
    parts.env.logger.debug("settings-not-delivered", { node, error: String(error) });
    const code = error instanceof PeerError ? error.code : "";
    if (code === "stale_layout" && adopted(parts, error)) {
      const { layouts } = parts;
      if (layouts.known()?.active.namespaceById(change.namespace) === undefined) return "deleted";
      return layouts.version > version ? await deliver(parts, node, change, sentLayout) : null;
    }
    if (code !== "behind" || sentLayout.has(node)) return null;
    sentLayout.add(node);
    return (await sendLayout(parts, node)) ? await deliver(parts, node, change, sentLayout) : null;
  }
}

/** Adopts the newer layout in a member's refusal. */
function adopted({ layouts, env }: SpreadParts, error: unknown): boolean {
  try {
    const { detail } = error as PeerError;
    if (isBytes(detail)) layouts.adoptEncoded(detail);
    return true;
  } catch (fault) {
    env.logger.warn("layout-not-adopted", { error: String(fault) });
    return false;
  }
}

/** Sends the layout to a member that may not know it yet. False on failure. */
export async function sendLayout(
  { channel, layouts, env }: SpreadParts,
  node: NodeId,
): Promise<boolean> {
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
