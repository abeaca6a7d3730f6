/** Decides whether a node that asks to join is added, takes a member's place, or waits. */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { AWAITS_ORDER, HAS_MEMBER_ADDRESS } from "../../core/text/admission-text.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { labelWait } from "./join-labels.ts";
import { replacement } from "./join-replacement.ts";
import { type KnownMembers, stayingEntries } from "./known-members.ts";
import type { AdoptedLayout } from "./layout-store.ts";
import { otherMembersWait, stripeWait, withSupervisorOf } from "./supervised-joins.ts";

export type JoinTerms =
  | { readonly act: "add" }
  /** `document` is the next layout. */
  | { readonly act: "replace"; readonly document: LayoutDocument }
  /** It `gather`s its machine's members, which is brief, or it `wait`s for an operator, for whom `reason` is worded. */
  | { readonly act: "gather" | "wait"; readonly reason: string };

export function joinTerms(
  current: AdoptedLayout,
  newcomer: MemberEntry,
  known: KnownMembers,
): JoinTerms {
  const { document } = current;
  const group = joiningWith(newcomer, known);
  // The `--replace` of one member speaks for its whole machine.
  const name = group.find(({ replaces }) => replaces !== "")?.replaces;
  if (name !== undefined) return replacing(current, name, group, known);
  // A cluster that is still forming takes no orders, so no operator could admit the node.
  if (!document.formed) return addition(document, newcomer, known);
  const former = formerAt(document, newcomer, known);
  if (former !== undefined) {
    const old = idPrefix(former);
    return wait(
      `${HAS_MEMBER_ADDRESS} ${old}. If that node's disk is lost: ` +
        `gyre cluster replace ${old} ${idPrefix(newcomer.id)}`,
    );
  }
  return newcomer.joinsOnOrder ? wait(AWAITS_ORDER) : addition(document, newcomer, known);
}

/** The newcomer and those of its supervisor's members that also ask to join, in the order of their stripes. */
function joiningWith(newcomer: MemberEntry, known: KnownMembers): [MemberEntry, ...MemberEntry[]] {
  if (newcomer.cores === undefined) return [newcomer];
  const others = withSupervisorOf(newcomer, known.askers()).filter(({ id }) => id !== newcomer.id);
  const group: [MemberEntry, ...MemberEntry[]] = [newcomer, ...others];
  return group.sort((a, b) => (a.stripe ?? 0) - (b.stripe ?? 0));
}

function addition(document: LayoutDocument, newcomer: MemberEntry, known: KnownMembers): JoinTerms {
  if (newcomer.machine === undefined) return { act: "add" };
  const reason = stripeWait(document, newcomer, known) ?? labelWaitOf(document, newcomer, known);
  if (reason !== null) return wait(reason);
  return gathering(document, newcomer, known) ?? { act: "add" };
}

function replacing(
  current: AdoptedLayout,
  name: string,
  group: readonly [MemberEntry, ...MemberEntry[]],
  known: KnownMembers,
): JoinTerms {
  const { document } = current;
  const [first] = group;
  const cannot = (why: string): JoinTerms =>
    wait(`It cannot replace ${JSON.stringify(name)}: ${why}`);
  const gather = usesMachines(document) ? gathering(document, first, known) : null;
  if (gather !== null) return gather;
  const next = replacement(current, name, group, known);
  if (typeof next === "string") return cannot(next);
  const mayShare = usesMachines(document) && first.cores !== undefined;
  const unlabelled = mayShare ? labelWaitOf(next, first, known) : null;
  return unlabelled === null ? { act: "replace", document: next } : wait(unlabelled);
}

function gathering(
  document: LayoutDocument,
  newcomer: MemberEntry,
  known: KnownMembers,
): JoinTerms | null {
  const reason = otherMembersWait(document, newcomer, known);
  return reason === null ? null : { act: "gather", reason };
}

function labelWaitOf(
  document: LayoutDocument,
  newcomer: MemberEntry,
  known: KnownMembers,
): string | null {
  return labelWait(document, newcomer, [...stayingEntries(document, known), ...known.askers()]);
}

/**
 * The storage member whose address the newcomer has, typically after a restart with an empty disk. Adding the newcomer
 * would move shards between healthy nodes, and replacing the member later would move them back.
 */
export function formerAt(
  { members, change }: LayoutDocument,
  newcomer: Pick<MemberEntry, "role" | "peerUrl">,
  known: Pick<KnownMembers, "entryOf">,
): NodeId | undefined {
  if (newcomer.role !== "storage") return undefined;
  const isLost = (node: NodeId): boolean =>
    change?.leaving.some(({ id, isLost }) => id === node && isLost) === true;
  return members.find(
    ({ id, role }) =>
      role === "storage" && known.entryOf(id)?.peerUrl === newcomer.peerUrl && !isLost(id),
  )?.id;
}

function wait(reason: string): JoinTerms {
  return { act: "wait", reason };
}
