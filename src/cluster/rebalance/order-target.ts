/** Turns an operator's order into a target layout: members, weights, locations, departures and policies. */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument, LayoutMember, Leaver } from "../../core/layout/layout.ts";
import type { TargetLayout } from "../../core/rebalance/target-layout.ts";
import { labelWait } from "../layout/join-labels.ts";
import { layoutMember, stayingEntries } from "../layout/known-members.ts";
import type { OrderRefusal, RebalanceOrder } from "./control.ts";
import { invalid } from "./decisions.ts";
import { byMachines, type KnownNodes } from "./machine-replacement.ts";

/** An order may be repeated: departures that are under way or complete are not an error. */
export function targetLayoutOf(
  order: RebalanceOrder,
  known: KnownNodes,
): TargetLayout | OrderRefusal {
  const rest = withoutDeparted(order, known.document);
  return "status" in rest ? rest : targetLayoutOfRest(rest, known);
}

/** What remains of the order without the nodes that are gone. That is final, so no voter need confirm it. */
function withoutDeparted(
  order: RebalanceOrder,
  { members, removed }: LayoutDocument,
): RebalanceOrder | OrderRefusal {
  const isGone = (node: NodeId): boolean => removed.includes(node);
  const named = [...order.leave, ...order.remove, ...order.replace.map(({ node }) => node)];
  const gone = named.filter(isGone);
  if (gone.length === 0) return order;
  const late = order.replace.find(
    ({ node, by }) => isGone(node) && !members.some(({ id }) => id === by),
  );
  if (late !== undefined) {
    return invalid(
      `Node ${late.node} has already left, so ${late.by} cannot take its place: add it as a new node with gyre cluster plan`,
    );
  }
  const hasMore = order.takeIn || order.stay.length + Object.keys(order.policies).length > 0;
  if (gone.length === named.length && !hasMore) {
    const who = gone.length === 1 ? `Node ${gone[0]} has` : `Nodes ${gone.join(", ")} have`;
    return { status: "unchanged", reason: `${who} already left the cluster` };
  }
  return {
    ...order,
    leave: order.leave.filter((node) => !isGone(node)),
    remove: order.remove.filter((node) => !isGone(node)),
    replace: order.replace.filter(({ node }) => !isGone(node)),
  };
}

function targetLayoutOfRest(order: RebalanceOrder, known: KnownNodes): TargetLayout | OrderRefusal {
  const { document, newcomers, entryOf, isUp } = known;
  const isOrdered = (node: NodeId, isLost: boolean): boolean =>
    document.change?.leaving.some((one) => one.id === node && one.isLost === isLost) === true;
  const leave = order.leave.find((node) => !isUp(node) && !isOrdered(node, false));
  if (leave !== undefined) {
    return invalid(
      `Node ${leave} is down and cannot hand over its data: start it, or remove it if it will never return`,
    );
  }
  const remove = order.remove.find((node) => isUp(node) && !isOrdered(node, true));
  if (remove !== undefined) {
    return invalid(`Node ${remove} is up: let it leave, so that it hands over its data`);
  }
  const members = new Map<NodeId, LayoutMember>();
  const leaves: Leaver[] = [
    ...order.leave.map((id) => ({ id, successor: null, isLost: false })),
    ...order.remove.map((id) => ({ id, successor: null, isLost: true })),
  ];
  const stranger = order.replace.find(
    ({ by }) => ![...newcomers, ...document.members].some(({ id }) => id === by),
  );
  if (stranger !== undefined) {
    return invalid(
      `Node ${stranger.by} is not a member, and either does not ask to join or cannot be reached at its peer address: start it with --join, and see gyre cluster ring`,
    );
  }
  const { successors, admitted } = byMachines(order.replace, known);
  for (const [id, successor] of successors) leaves.push({ id, successor, isLost: !isUp(id) });
  for (const newcomer of admitted) {
    const others = stayingEntries(document, known).filter(({ id }) => !successors.has(id));
    const isAtRisk = newcomer.cores !== undefined && !order.takeIn;
    const reason = isAtRisk ? labelWait(document, newcomer, others) : null;
    if (reason !== null) return invalid(`Node ${newcomer.id} cannot join. ${reason}`);
    members.set(newcomer.id, layoutMember(newcomer));
  }
  if (order.takeIn) {
    for (const newcomer of newcomers) members.set(newcomer.id, layoutMember(newcomer));
    for (const { id, role } of document.members) {
      const entry = entryOf(id);
      if (entry === undefined) continue;
      // A storage node cannot become a gateway. It must leave and join as a new node.
      members.set(id, layoutMember({ ...entry, role: role === "storage" ? role : entry.role }));
    }
  }
  const { stay: stays, policies, acceptsFewerCopies, acceptsLoss } = order;
  const accepted = { acceptsFewerCopies, acceptsLoss };
  return { members: [...members.values()], leaves, stays, policies, ...accepted };
}
