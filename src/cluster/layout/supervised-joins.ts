/**
 * The members of a supervisor (`--cores`) join together, and the members that their machine already has take their new
 * weights in the same change. So the machine's share of the data stays the same, and each shard moves once.
 */

import { counted } from "../../core/base/counted.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { membersByMachine, usesMachines } from "../../core/layout/machines.ts";
import { stayingMembers } from "../../core/layout/staying.ts";
import { missingStripes } from "../../core/layout/stripes.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { type KnownMembers, layoutMember, stayingEntries } from "./known-members.ts";

/** Those of `nodes` that have the same supervisor as `member`. None if it has no supervisor. */
export function withSupervisorOf<Node extends LayoutMember>(
  member: LayoutMember,
  nodes: readonly Node[],
): readonly Node[] {
  if (member.cores === undefined) return [];
  return nodes.filter(
    ({ machine, cores, role }) =>
      machine === member.machine && cores === member.cores && role === member.role,
  );
}

/** For whom on its machine the newcomer waits. Null if each is a member that is up, or asks to join too. */
export function otherMembersWait(
  document: LayoutDocument,
  newcomer: MemberEntry,
  known: KnownMembers,
): string | null {
  if (newcomer.cores === undefined) return null;
  const present = [
    newcomer,
    ...stayingEntries(document, known).filter(({ id }) => !known.isDown(id)),
    ...known.askers().filter(({ id }) => known.isReached(id)),
  ];
  const missing = missingStripes(newcomer.cores, withSupervisorOf(newcomer, present));
  if (missing.length === 0) return null;
  return (
    `The ${counted(newcomer.cores, "member")} of machine ${newcomer.machine} join together, and these are missing: ` +
    `${missing.join(", ")}. If this lasts, see that machine's log, and open the peer ports of all its members`
  );
}

/** Why a supervised newcomer must wait for an operator, or null. */
export function stripeWait(
  document: LayoutDocument,
  newcomer: MemberEntry,
  known: KnownMembers,
): string | null {
  const { id, machine, stripe, cores, role } = newcomer;
  if (cores === undefined) return null;
  if (!usesMachines(document)) return null;
  // A cluster that is still forming takes no orders, so there the newcomer gets a free stripe.
  if (!document.formed || role !== "storage") return null;
  const holder = stayingEntries(document, known).find(
    (one) => one.machine === machine && one.stripe === stripe && one.role === role,
  );
  if (holder === undefined) return null;
  return (
    `Node ${idPrefix(holder.id)} is member ${stripe} of machine ${machine} already. If this is another machine, ` +
    `correct its --machine. If that node's disk is lost: gyre cluster replace ${idPrefix(holder.id)} ${idPrefix(id)}`
  );
}

/**
 * The members that must change for their machines to match their supervisors, once `joiners` are admitted. Other
 * options than `--cores`, and a member's first label, need a plan. Only a cluster that is still forming takes no plans,
 * and so labels the other members of a joiner's machine by itself.
 */
export function resizedMembers(
  document: LayoutDocument,
  joiners: readonly LayoutMember[],
  entryOf: (node: NodeId) => MemberEntry | undefined,
): readonly LayoutMember[] {
  const joined = new Set(joiners.flatMap(({ machine }) => machine ?? []));
  if (joined.size === 0 && !usesMachines(document)) return [];
  const staying = stayingMembers(document);
  const running = staying.flatMap(({ id }) => entryOf(id) ?? []);
  const machines = membersByMachine([...running, ...joiners].filter(({ machine }) => machine));
  const matching = new Set([...machines.values()].flatMap(wholeSupervisor));
  return staying.flatMap((member) => {
    const entry = entryOf(member.id);
    if (entry?.machine === undefined || entry.role !== member.role) return [];
    const isJoined = joined.has(entry.machine);
    if (entry.machine !== member.machine) {
      return isJoined && !document.formed ? layoutMember(entry) : [];
    }
    // A member gets another stripe than it declares while its predecessor stays after all.
    const isCurrent = entry.cores === member.cores && entry.stripe === member.stripe;
    if (isCurrent || !matching.has(member.id)) return [];
    if (member.cores === undefined && !isJoined) return [];
    return { ...member, weight: entry.weight, stripe: entry.stripe, cores: entry.cores };
  });
}

/** The supervised members of a machine, if they are exactly those that its supervisor wants. Otherwise none. */
function wholeSupervisor(onMachine: readonly LayoutMember[]): readonly NodeId[] {
  const supervised = onMachine.filter(({ cores }) => cores !== undefined);
  const { length } = supervised;
  const isWhole =
    supervised.every(({ cores }) => cores === length) &&
    missingStripes(length, supervised).length === 0;
  return isWhole ? supervised.map(({ id }) => id) : [];
}

/** Whether the node is left over from a larger `--cores`. It leaves, and never asks to join. */
export function isSurplus({ stripe = 0, cores }: Pick<LayoutMember, "stripe" | "cores">): boolean {
  return cores !== undefined && stripe >= cores;
}
