/** Decides whether a node that asks to join is added, takes a member's place, or waits for an operator. */

import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument, LayoutMember } from "../../core/layout/layout.ts";
import { usesMachines, withoutLabel } from "../../core/layout/machines.ts";
import { stayingMembers } from "../../core/layout/staying.ts";
import { lostShards } from "../../core/rebalance/lost-shards.ts";
import { withTargetLayout } from "../../core/rebalance/target-layout.ts";
import { AWAITS_ORDER } from "../../core/text/admission-text.ts";
import { describeNode, idPrefix, type NamedNode, nodesNamed } from "../../core/text/node-names.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { labelWait } from "./join-labels.ts";
import type { AdoptedLayout } from "./layout-store.ts";

export type JoinTerms =
  | { readonly act: "add" }
  /** `document` is the next layout. */
  | { readonly act: "replace"; readonly document: LayoutDocument }
  /** `reason` is worded for the operator. */
  | { readonly act: "wait"; readonly reason: string };

/** What this node knows of the members, itself included. */
export interface KnownMembers {
  entryOf(node: NodeId): MemberEntry | undefined;
  isDown(node: NodeId): boolean;
  /** The nodes that ask to join. */
  askers(): readonly MemberEntry[];
  /** Why the cluster cannot rebalance yet, even without the lost node. Null if it can. */
  rebalanceObstacle(document: LayoutDocument, lost: NodeId): string | null;
}

export function joinTerms(
  current: AdoptedLayout,
  newcomer: MemberEntry,
  known: KnownMembers,
): JoinTerms {
  const { document } = current;
  if (newcomer.replaces !== "") return replacement(current, newcomer, known);
  // A cluster that is still forming takes no orders, so no operator could admit the node.
  if (!document.formed) return addition(document, newcomer, known);
  const former = formerAt(document, newcomer, known);
  if (former !== undefined) {
    const old = idPrefix(former);
    return wait(
      `It has the peer address of member ${old}. If that node's disk is lost: ` +
        `gyre cluster replace ${old} ${idPrefix(newcomer.id)}`,
    );
  }
  return newcomer.joinsOnOrder ? wait(AWAITS_ORDER) : addition(document, newcomer, known);
}

function addition(document: LayoutDocument, newcomer: MemberEntry, known: KnownMembers): JoinTerms {
  if (newcomer.machine === undefined) return { act: "add" };
  const reason = labelWait(document, newcomer, [...stayers(document, known), ...known.askers()]);
  return reason === null ? { act: "add" } : wait(reason);
}

function stayers(document: LayoutDocument, known: KnownMembers): readonly MemberEntry[] {
  return stayingMembers(document).flatMap(({ id }) => known.entryOf(id) ?? []);
}

/**
 * The storage member whose address the newcomer has, typically after a restart with an empty disk. Adding the newcomer
 * would move shards between healthy nodes, and replacing the member later would move them back.
 */
function formerAt(
  { members, change }: LayoutDocument,
  newcomer: MemberEntry,
  known: KnownMembers,
): NodeId | undefined {
  if (newcomer.role !== "storage") return undefined;
  const isLost = (node: NodeId): boolean =>
    change?.leaving.some(({ id, isLost }) => id === node && isLost) === true;
  return members.find(
    ({ id, role }) =>
      role === "storage" && known.entryOf(id)?.peerUrl === newcomer.peerUrl && !isLost(id),
  )?.id;
}

/** Does what `gyre cluster replace` does, but only for a member that is down, and never accepts a loss. */
function replacement(
  { document, hash }: AdoptedLayout,
  newcomer: MemberEntry,
  known: KnownMembers,
): JoinTerms {
  const cannot = (why: string): JoinTerms =>
    wait(`It cannot replace ${JSON.stringify(newcomer.replaces)}: ${why}`);
  if (!document.formed) return cannot("the cluster is still forming. Start it without --replace");
  const named = nodesNamed(newcomer.replaces, storageNodes(document, known));
  const [old] = named;
  if (old === undefined) return cannot("no storage member has that name. Correct its --replace");
  if (named.length > 1) {
    const names = named.map((node) => describeNode(node, named));
    return cannot(`that matches ${names.join(", ")}. Give an id in --replace`);
  }
  const command = `gyre cluster replace ${idPrefix(old.id)} ${idPrefix(newcomer.id)}`;
  const successor = document.change?.leaving.find(({ id }) => id === old.id)?.successor ?? null;
  if (successor !== null)
    return cannot(
      `node ${idPrefix(successor)} is already replacing it. Stop this node, or start it without --replace`,
    );
  if (!known.isDown(old.id)) {
    return cannot(`that node is not down. To have it hand off its data and leave: ${command}`);
  }
  const obstacle = known.rebalanceObstacle(document, old.id);
  if (obstacle !== null) return cannot(obstacle);
  const leaves = [{ id: old.id, successor: newcomer.id, isLost: true }];
  // Shards are a copy short, so a replacement does not wait for labels. It takes the old member's place as it is.
  const member = layoutMember(newcomer);
  const members = [usesMachines(document) ? member : withoutLabel(member)];
  const next = withTargetLayout(document, { members, leaves }, hash);
  if (next.status !== "next") return cannot("reason" in next ? next.reason : "nothing to change");
  const lost = lostShards(next.document).length;
  if (lost === 0) return { act: "replace", document: next.document };
  return cannot(
    `acknowledged writes of ${lost} shards may be gone. To accept that: ${command} --accept-loss`,
  );
}

function storageNodes({ members }: LayoutDocument, known: KnownMembers): readonly NamedNode[] {
  return members
    .filter(({ role }) => role === "storage")
    .map(({ id }) => known.entryOf(id) ?? { id, url: "", peerUrl: "" });
}

export function layoutMember(entry: MemberEntry): LayoutMember {
  const { id, region, zone, weight, role, machine, stripe, cores } = entry;
  if (machine === undefined) return { id, region, zone, weight, role };
  return { id, region, zone, weight, role, machine, ...(cores !== undefined && { stripe, cores }) };
}

function wait(reason: string): JoinTerms {
  return { act: "wait", reason };
}
