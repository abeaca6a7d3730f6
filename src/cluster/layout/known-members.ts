/** What a member knows of the other nodes when it judges a request to join. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { stayingMembers } from "../../core/layout/staying.ts";
import type { MemberEntry } from "../members/member-entry.ts";

/** This node is included. */
export interface KnownMembers {
  entryOf(node: NodeId): MemberEntry | undefined;
  isDown(node: NodeId): boolean;
  /** The nodes that ask to join. */
  askers(): readonly MemberEntry[];
  /** Whether a node that asks to join responds at its peer address, as far as is known. */
  isReached(node: NodeId): boolean;
}

/** The entries of the members that are not leaving. */
export function stayingEntries(
  document: LayoutDocument,
  known: Pick<KnownMembers, "entryOf">,
): readonly MemberEntry[] {
  return stayingMembers(document).flatMap(({ id }) => known.entryOf(id) ?? []);
}

/** The member that a node asks to be. */
export function layoutMember(entry: MemberEntry): LayoutMember {
  const { id, region, zone, weight, role, machine, stripe, cores } = entry;
  const member = { id, region, zone, weight, role };
  if (machine === undefined) return member;
  return { ...member, machine, ...(cores !== undefined && { stripe, cores }) };
}
