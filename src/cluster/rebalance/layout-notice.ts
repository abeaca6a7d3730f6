/**
 * A sole voter admits nodes on its own. If it then lost its disk while the newcomer was down, the other members would
 * vouch for an outdated layout. So before it decides, each of them durably notes that a newer layout may follow, and
 * vouches for none until it has that one (docs/internals/membership.md#after-a-lost-database).
 */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { requireVersion } from "../layout/acceptor.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import type { AdoptedLayout } from "../layout/layout-store.ts";
import { VOTER_REQUEST } from "../members/cluster-limits.ts";
import { call } from "../peers/wire/control-message.ts";
import { RING } from "./proposal.ts";

export type LayoutNoticeParts = Uses<"env" | "channel" | "self" | "layouts">;

export class LayoutNotice {
  readonly #parts: LayoutNoticeParts;

  constructor(parts: LayoutNoticeParts) {
    this.#parts = parts;
  }

  /** Notifies the members that must know before `next` is decided. Returns an obstacle, or null. */
  async send({ document }: AdoptedLayout, next: LayoutDocument): Promise<string | null> {
    const { self } = this.#parts;
    const present = new Set(document.members.map(({ id }) => id));
    const brings = next.members.some(({ id, role }) => role === "storage" && !present.has(id));
    if (!brings || document.voters.length > 1) return null;
    const lost = new Set(
      (next.change?.leaving ?? []).filter(({ isLost }) => isLost).map(({ id }) => id),
    );
    const others = document.members.filter(
      ({ id, role }) => role === "storage" && id !== self && !lost.has(id),
    );
    const sent = await Promise.all(others.map(({ id }) => this.#sendTo(id, document.version)));
    const silent = others.filter((_, i) => sent[i] === false).map(({ id }) => id);
    return silent.length === 0 ? null : adviceFor(silent);
  }

  /** Handles a `ring` notice. @throws PeerError */
  respond(version: number): void {
    const { layouts } = this.#parts;
    requireVersion(layouts, version);
    layouts.expectSuccessor();
  }

  async #sendTo(node: NodeId, version: number): Promise<boolean> {
    const { env, channel } = this.#parts;
    try {
      await call(channel, node, RING, { act: "notice", version }, VOTER_REQUEST);
      return true;
    } catch (error) {
      env.logger.debug("not-foretold", { node, error: String(error) });
      return false;
    }
  }
}

function adviceFor(nodes: readonly NodeId[]): string {
  return (
    "This cluster has one voter, which must notify all other storage nodes before it adds a node. " +
    `Start these, or remove them if they will never return: ${nodes.join(", ")}`
  );
}
