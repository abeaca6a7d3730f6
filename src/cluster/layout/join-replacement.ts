/** `--replace`: does what `gyre cluster replace` does, but only for members that are down, and never accepts a loss. */

import { counted } from "../../core/base/counted.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { machineOf, usesMachines } from "../../core/layout/machines.ts";
import { asSingleNode } from "../../core/layout/stripes.ts";
import { lostShards } from "../../core/rebalance/lost-shards.ts";
import { successorsByStripe } from "../../core/rebalance/successors.ts";
import { withTargetLayout } from "../../core/rebalance/target-layout.ts";
import {
  describeNode,
  idPrefix,
  type NamedNode,
  nodesNamed,
  plainName,
} from "../../core/text/node-names.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { type KnownMembers, layoutMember } from "./known-members.ts";
import type { AdoptedLayout } from "./layout-store.ts";

/**
 * The next layout, or the end of a sentence that says why there is none.
 *
 * @param newcomers one node, or the members of one supervisor that ask to join, in the order of their stripes.
 */
export function replacement(
  { document, hash }: AdoptedLayout,
  name: string,
  newcomers: readonly [MemberEntry, ...MemberEntry[]],
  known: KnownMembers,
): LayoutDocument | string {
  if (!document.formed) return "the cluster is still forming. Start it without --replace";
  const old = replacedMembers(document, name, newcomers, known);
  if (typeof old === "string") return old;
  // Shards are a copy short, so a replacement does not wait for labels. Without them, a machine gets one member.
  const members = usesMachines(document)
    ? newcomers.map(layoutMember)
    : [asSingleNode(layoutMember(newcomers[0]))];
  const successors = successorsByStripe(old, members);
  const [pair = []] = successors;
  const command = `gyre cluster replace ${pair.map((id) => idPrefix(id ?? "")).join(" ")}`;
  const taken = document.change?.leaving.find(
    ({ id, successor }) => successors.has(id) && successor,
  );
  if (taken?.successor) {
    return `node ${idPrefix(taken.successor)} is already replacing it. Stop this node, or start it without --replace`;
  }
  if (!old.every(({ id }) => known.isDown(id))) {
    return `that node is not down. To have it hand off its data and leave: ${command}`;
  }
  const leaves = Array.from(successors, ([id, successor]) => ({ id, successor, isLost: true }));
  const next = withTargetLayout(document, { members, leaves }, hash);
  if (next.status !== "next") return "reason" in next ? next.reason : "nothing to change";
  const lost = lostShards(next.document).length;
  if (lost === 0) return next.document;
  return `acknowledged writes of ${counted(lost, "shard")} may be gone. To accept that: ${command} --accept-loss`;
}

/** A single node replaces one member. A supervisor replaces a machine, whichever of its members `name` matches. */
function replacedMembers(
  document: LayoutDocument,
  name: string,
  newcomers: readonly [MemberEntry, ...MemberEntry[]],
  known: KnownMembers,
): readonly LayoutMember[] | string {
  const storage = document.members.filter(({ role }) => role === "storage");
  const nodeOf = ({ id }: LayoutMember): NamedNode =>
    known.entryOf(id) ?? { id, url: "", peerUrl: "" };
  const named = storage.filter(
    (member) => member.machine === plainName(name) || nodesNamed(name, [nodeOf(member)]).length > 0,
  );
  const [first] = named;
  if (first === undefined) return "no storage member has that name. Correct its --replace";
  const [{ cores }] = newcomers;
  const isOnMachine = (member: LayoutMember): boolean => machineOf(member) === machineOf(first);
  if (cores === undefined ? named.length > 1 : !named.every(isOnMachine)) {
    const nodes = named.map(nodeOf);
    return `that matches ${nodes.map((node) => describeNode(node, nodes)).join(", ")}. Give an id in --replace`;
  }
  if (cores === undefined) return named;
  const onMachine = storage.filter(isOnMachine);
  if (newcomers.length >= cores) return onMachine;
  // The supervisor's other members still have their directories.
  const lost = onMachine.filter(({ stripe }) => newcomers.some((one) => one.stripe === stripe));
  return lost.length > 0
    ? lost
    : "no member of that machine has its stripe. Start it without --replace";
}
