/** The first use of a feature needs every member to support it: older nodes cannot read its layout, or ignore it. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import type { Abilities } from "../members/member-entry.ts";
import { PeerError } from "../peers/wire/peer-channel.ts";
import type { Uses } from "./consensus-parts.ts";

/** Keeps the advice within the length of a proposal's reason. */
const MEMBERS_NAMED_MAX = 8;

export interface Feature {
  /** For messages. */
  readonly name: string;
  readonly ability: Extract<keyof Abilities, `knows${string}`>;
  readonly isUsed: (document: LayoutDocument) => boolean;
}

export interface FeatureSupportParts extends Uses<"self" | "members"> {
  /** Exchanges gossip with one member, which updates its entry. @throws PeerError */
  readonly askMember: (node: NodeId) => Promise<unknown>;
}

export class FeatureSupport {
  readonly #parts: FeatureSupportParts;

  constructor(parts: FeatureSupportParts) {
    this.#parts = parts;
  }

  /**
   * Asks the members themselves: an older node drops the ability when it relays an entry, and a member may just have
   * been downgraded. One that does not respond is judged by what it last reported.
   */
  async refresh(document: LayoutDocument, feature: Feature): Promise<void> {
    const { members, askMember } = this.#parts;
    const ask = async (node: NodeId): Promise<void> => {
      const member = members.get(node);
      if (member?.state === "down" && member.entry[feature.ability]) return;
      try {
        await askMember(node);
      } catch (error) {
        if (!(error instanceof PeerError)) throw error;
      }
    };
    await Promise.all(this.#concerned(document, feature).map(ask));
  }

  /** Advice about the members that are too old, or null if there is none. */
  obstacle(document: LayoutDocument, feature: Feature): string | null {
    const { members } = this.#parts;
    const old = this.#concerned(document, feature).filter(
      (id) => members.get(id)?.entry[feature.ability] !== true,
    );
    if (old.length === 0) return null;
    const names = old.slice(0, MEMBERS_NAMED_MAX).map((id) => {
      const url = members.get(id)?.entry.peerUrl;
      return url === undefined ? id : `${id} (${url})`;
    });
    if (old.length > names.length) names.push(`${old.length - names.length} more`);
    return (
      `All nodes must support ${feature.name}. Upgrade these, and start them once if they ` +
      `are down, or remove those that will never return: ${names.join(", ")}`
    );
  }

  /** Lost members are exempt: they will never read a layout. */
  #concerned(document: LayoutDocument, feature: Feature): readonly NodeId[] {
    if (feature.isUsed(document)) return [];
    const lost = (document.change?.leaving ?? []).filter(({ isLost }) => isLost);
    return document.members
      .map(({ id }) => id)
      .filter((id) => id !== this.#parts.self && !lost.some((leaver) => leaver.id === id));
  }
}
