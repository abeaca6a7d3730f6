/**
 * A rebalance order, as the body of `POST /v1/cluster/plan` and inside a plan id. The id carries the whole order, so
 * any node can apply a plan that another node made.
 */
import type { z } from "zod";
import { NO_ORDER, type RebalanceOrder } from "../../cluster/rebalance/control.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { PlacementPolicy } from "../../core/layout/layout.ts";
import { canonicalPolicyText } from "../../core/layout/placement-policy.ts";
import type { NamedNode } from "../../core/text/node-names.ts";
import { badRequest, HttpProblem } from "../message/problem.ts";
import type { orderBody } from "../openapi/admin-bodies.ts";
import { findDeparted, findNodeOrMachine, shortId } from "../request/find-node.ts";
import { findReplacements, type PlacedNode } from "../request/find-replacements.ts";

type Mutable<T> = { -readonly [Name in keyof T]: T[Name] };

/**
 * An order that names nothing adds the waiting nodes. The name of a machine stands for all its nodes. An order may name
 * `departed` nodes, so that it can be repeated.
 * @throws HttpProblem 400, naming the node.
 */
export function parseOrder(
  body: z.output<ReturnType<typeof orderBody>>,
  nodes: readonly PlacedNode[],
  departed: readonly NamedNode[],
): RebalanceOrder {
  const findLeavers = (names: readonly string[] = []): NodeId[] => [
    ...new Set(
      names.flatMap(
        (name) => findDeparted(name, nodes, departed) ?? findNodeOrMachine(name, nodes),
      ),
    ),
  ];
  const leave = findLeavers(body.leave);
  const remove = findLeavers(body.remove);
  const stay = findNodes(body.stay ?? [], nodes);
  const replace = (body.replace ?? []).flatMap((pair) => findReplacements(pair, nodes, departed));
  const named = [...leave, ...remove, ...stay, ...replace.map(({ node }) => node)];
  const twice = named.find((node, index) => named.indexOf(node) !== index);
  if (twice !== undefined) {
    throw badRequest(`Node ${shortId(twice, nodes)} is named twice: want one action per node`);
  }
  return {
    takeIn: body.join ?? (named.length === 0 && body.policies === undefined),
    leave,
    remove,
    stay,
    replace,
    policies: body.policies ?? {},
    acceptsFewerCopies: body.acceptFewerCopies ?? false,
    acceptsLoss: body.acceptLoss ?? false,
  };
}

/** Drops duplicates. @throws HttpProblem 400, naming the node. */
export function findNodes(names: readonly string[], nodes: readonly NamedNode[]): NodeId[] {
  return [...new Set(names.flatMap((name) => findNodeOrMachine(name, nodes)))];
}

/** Such as `join+leave:129b5f54@3f9a`: the order, then the id that the cluster gave the plan. */
export function planIdText(order: RebalanceOrder, id: string, nodes: readonly NamedNode[]): string {
  const short = (node: NodeId) => shortId(node, nodes);
  const words = [
    ...(order.takeIn ? ["join"] : []),
    ...order.leave.map((node) => `leave:${short(node)}`),
    ...order.remove.map((node) => `remove:${short(node)}`),
    ...order.stay.map((node) => `stay:${short(node)}`),
    ...order.replace.map(({ node, by }) => `replace:${short(node)}:${short(by)}`),
    ...Object.entries(order.policies).map(([name, one]) => `copies:${name}:${copiesText(one)}`),
    ...(order.acceptsFewerCopies ? ["fewer-copies"] : []),
    ...(order.acceptsLoss ? ["loss"] : []),
  ];
  return `${words.join("+")}@${id}`;
}

/** @throws HttpProblem 400 for a malformed id, 409 for one that names an unknown node. */
export function parsePlanId(
  text: string,
  nodes: readonly NamedNode[],
): { readonly order: RebalanceOrder; readonly id: string } {
  const [, words = "", id = ""] = PLAN_ID.exec(text) ?? [];
  if (id === "") {
    throw badRequest(
      'Cannot read "plan": want the whole id of a plan, such as leave:129b5f54@3f9a0c1b2d4e5f60',
    );
  }
  const order: Mutable<RebalanceOrder> = { ...NO_ORDER };
  const known = (start = "") => {
    const meant = nodes.filter((node) => start !== "" && node.id.startsWith(start));
    const [node] = meant;
    if (node !== undefined && meant.length === 1) return node.id;
    const reason = `The plan names node ${start}, which is no longer in the cluster: make a new plan`;
    throw new HttpProblem("plan_outdated", reason);
  };
  for (const word of words.split("+")) {
    const [act, node, by] = word.split(":");
    if (act === "join") order.takeIn = true;
    else if (act === "fewer-copies") order.acceptsFewerCopies = true;
    else if (act === "loss") order.acceptsLoss = true;
    else if (act === "copies")
      order.policies = { ...order.policies, [node ?? ""]: parseCopies(by ?? "") };
    else if (act === "replace")
      order.replace = [...order.replace, { node: known(node), by: known(by) }];
    else if (act === "leave" || act === "remove" || act === "stay")
      order[act] = [...order[act], known(node)];
  }
  return { order, id };
}

const WORD =
  "(?:join|fewer-copies|loss|(?:leave|remove|stay):[0-9a-f]+|replace:[0-9a-f]+:[0-9a-f]+" +
  "|copies:[a-z0-9][a-z0-9=,_-]{0,62}:(?:\\d{1,3}|[a-z0-9-]+=\\d{1,3}(?:,[a-z0-9-]+=\\d{1,3})*))";
const PLAN_ID = new RegExp(`^(${WORD}(?:\\+${WORD})*)@([\\w.-]+)$`);

/** `3`, or `eu=2,us=1`: short, and unambiguous even for a region named n. */
function copiesText(policy: PlacementPolicy): string {
  return "n" in policy ? String(policy.n) : canonicalPolicyText(policy);
}

function parseCopies(text: string): PlacementPolicy {
  if (!text.includes("=")) return { n: Number(text) };
  const pairs = text.split(",").map((pair) => pair.split("="));
  return { regions: Object.fromEntries(pairs.map(([region, copies]) => [region, Number(copies)])) };
}
