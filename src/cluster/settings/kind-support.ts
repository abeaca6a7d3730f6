/** The first atomic or counters namespace needs every member to support kinds: older nodes cannot read its layout. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { hasKinds } from "../../core/layout/namespace-kind.ts";
import type { Uses } from "../layout/consensus-parts.ts";
import { PeerError } from "../peers/peer-channel.ts";

/** Keeps the advice within the length of a proposal's reason. */
const MEMBERS_NAMED_MAX = 8;

export interface KindSupportParts extends Uses<"self" | "members"> {
  /** Exchanges gossip with one member, which updates its entry. @throws PeerError */
  readonly askMember: (node: NodeId) => Promise<unknown>;
}

export class KindSupport {
  readonly #parts: KindSupportParts;

  constructor(parts: KindSupportParts) {
    this.#parts = parts;
  }

  /**
   * Asks the members themselves: an older node drops the ability when it relays an entry, and a member may just have
   * been downgraded. One that does not respond is judged by what it last reported.
   */
  async refresh(document: LayoutDocument): Promise<void> {
    const { members, askMember } = this.#parts;
    const ask = async (node: NodeId): Promise<void> => {
      const member = members.get(node);
      if (member?.state === "down" && member.entry.knowsKinds) return;
      try {
        await askMember(node);
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
      }
    };
    await Promise.all(this.#concerned(document).map(ask));
  }

  /** Advice about the members that are too old, or null if there is none. */
  obstacle(document: LayoutDocument): string | null {
    const { members } = this.#parts;
    const old = this.#concerned(document).filter(
      (id) => members.get(id)?.entry.knowsKinds !== true,
    );
    if (old.length === 0) return null;
    const names = old.slice(0, MEMBERS_NAMED_MAX).map((id) => {
      const url = members.get(id)?.entry.peerUrl;
      return url === undefined ? id : `${id} (${url})`;
    });
    if (old.length > names.length) names.push(`${old.length - names.length} more`);
    return (
      "All nodes must support atomic keys and counters. Upgrade these, and start them once if they " +
      `are down, or remove those that will never return: ${names.join(", ")}`
    );
  }

  /** Lost members are exempt: they will never read a layout. */
  #concerned(document: LayoutDocument): readonly NodeId[] {
    if (hasKinds(document)) return [];
    const lost = (document.change?.leaving ?? []).filter(({ isLost }) => isLost);
    return document.members
      .map(({ id }) => id)
      .filter((id) => id !== this.#parts.self && !lost.some((leaver) => leaver.id === id));
  }
}
