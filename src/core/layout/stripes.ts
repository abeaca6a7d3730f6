/** Which member of a machine has which stripe. stripe-rule.ts tells which partitions belong to a stripe. */
import type { NodeId } from "../base/ids.ts";
import type { LayoutDocument, LayoutMember } from "./layout.ts";
import { membersByMachine, withoutLabel } from "./machines.ts";
import { stripeTable } from "./stripe-rule.ts";

/** A machine's members with the rule that divides the partitions among them. */
export interface StripedMachine {
  /** In the order of their stripes. */
  readonly members: readonly NodeId[];
  /** For each partition, an index in `members`. */
  readonly table: Uint16Array;
}

/** REQUIRES: the members are sorted by id, and there is one at least. */
export function stripedMachine(
  onMachine: readonly LayoutMember[],
  partitions: number,
): StripedMachine {
  const dealt = [...deal(onMachine, [({ stripe }) => stripe])].sort(([a], [b]) => a - b);
  const stripes = dealt.map(([stripe]) => stripe);
  return { members: dealt.map(([, id]) => id), table: stripeTable(stripes, partitions) };
}

/** The members that divide their machine's partitions among them. Storage members and gateways do so separately. */
export function stripeGroups(
  members: readonly LayoutMember[],
): readonly (readonly LayoutMember[])[] {
  const labelled = members.filter(({ machine }) => machine !== undefined);
  const storage = labelled.filter(({ role }) => role === "storage");
  const gateways = labelled.filter(({ role, cores }) => role === "gateway" && cores !== undefined);
  return [...membersByMachine(storage).values(), ...membersByMachine(gateways).values()];
}

/**
 * The members of `next`, where each that stays in a group has a stripe of its own. A supervised member gets the one
 * that it declares. Any other keeps the one that it had, or inherits that of the leaver that it succeeds, or gets the
 * lowest free one. A leaver keeps its stripe, which no longer counts.
 */
export function withStripes(
  before: readonly LayoutMember[],
  next: Pick<LayoutDocument, "members" | "change">,
): readonly LayoutMember[] {
  const leaving = next.change?.leaving ?? [];
  const leavers = new Set(leaving.map(({ id }) => id));
  const former = new Map(before.map((member) => [member.id, member]));
  const held: Claim = ({ id, machine }) =>
    former.get(id)?.machine === machine ? former.get(id)?.stripe : undefined;
  const declared: Claim = ({ stripe, cores }) => (cores === undefined ? undefined : stripe);
  const confirmed: Claim = (member) =>
    declared(member) === held(member) ? held(member) : undefined;
  const inherited: Claim = ({ id }) => {
    const leaver = leaving.find(({ successor }) => successor === id);
    return leaver && former.get(leaver.id)?.stripe;
  };
  const stripes = new Map<NodeId, number | undefined>();
  for (const onMachine of stripeGroups(next.members)) {
    const staying = onMachine.filter(({ id }) => !leavers.has(id));
    const dealt = deal(staying, [confirmed, declared, held, inherited]);
    for (const member of onMachine) stripes.set(member.id, held(member) ?? member.stripe ?? 0);
    for (const [stripe, id] of dealt) stripes.set(id, stripe);
  }
  return next.members.map((member) => {
    const stripe = stripes.get(member.id);
    return stripe === undefined ? member : { ...member, stripe };
  });
}

/** The stripe that a member asks for, if any. */
type Claim = (member: LayoutMember) => number | undefined;

/** Gives each member one stripe. An earlier kind of claim beats a later one, and the rest get the lowest free ones. */
function deal(
  onMachine: readonly LayoutMember[],
  claims: readonly Claim[],
): ReadonlyMap<number, NodeId> {
  const dealt = new Map<number, NodeId>();
  const waiting = new Set(onMachine);
  for (const claim of claims) {
    for (const member of waiting) {
      const stripe = claim(member);
      if (stripe === undefined || dealt.has(stripe)) continue;
      dealt.set(stripe, member.id);
      waiting.delete(member);
    }
  }
  let free = 0;
  for (const { id } of waiting) {
    while (dealt.has(free)) free++;
    dealt.set(free, id);
  }
  return dealt;
}

/** A member as it stands in for its whole machine, in a layout that has no labels yet. */
export function asSingleNode(member: LayoutMember): LayoutMember {
  return { ...withoutLabel(member), weight: member.weight * (member.cores ?? 1) };
}

/** The stripes below `cores` that none of a machine's members declares. */
export function missingStripes(
  cores: number,
  onMachine: readonly LayoutMember[],
): readonly number[] {
  const present = new Set(onMachine.map((one) => (one.cores === undefined ? -1 : one.stripe)));
  return Array.from({ length: cores }, (_, stripe) => stripe).filter((one) => !present.has(one));
}

/**
 * How many of the nodes that a new cluster waits for (`--bootstrap-expect`) are among the members. A supervisor counts
 * as one, once all its members are there. So no machine forms a cluster alone, and none begins with a rebalance.
 */
export function countTowardsExpect(members: readonly LayoutMember[]): number {
  const storage = members.filter(({ role }) => role === "storage");
  const supervised = storage.filter(({ cores }) => cores !== undefined);
  const complete = [...membersByMachine(supervised).values()].filter((onMachine) =>
    onMachine.some(({ cores = 1 }) => missingStripes(cores, onMachine).length === 0),
  );
  return storage.length - supervised.length + complete.length;
}
