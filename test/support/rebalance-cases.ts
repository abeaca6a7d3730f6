/** Step-by-step rebalances for tests. */
import { expect } from "bun:test";
import type { NodeId } from "../../src/core/base/ids.ts";
import type { LayoutDocument, Leaver } from "../../src/core/layout/layout.ts";
import { legalSuccessor } from "../../src/core/layout/layout-successor.ts";
import {
  type MemberFacts,
  nextStep,
  type RebalanceStep,
} from "../../src/core/rebalance/next-step.ts";
import { withMembers } from "./layout-at-once.ts";
import { first, hash, next } from "./layout-cases.ts";
import { member, nodeId } from "./placement-cases.ts";

/** A formed cluster of nodes 0 to `count` - 1, with replication factor `copies`. */
export function cluster(count: number, copies = 3): LayoutDocument {
  const one = first(count, { n: copies });
  if (count === 1) return one;
  const rest = Array.from({ length: count - 1 }, (_, i) => member(i + 1));
  return next(withMembers(one, rest, [], hash));
}

export const leaver = (number: number, parts: Partial<Leaver> = {}): Leaver => ({
  id: nodeId(number),
  successor: null,
  isLost: false,
  ...parts,
});

/** Members that do at once what each document asks of them. */
export function diligent(document: LayoutDocument, away: ReadonlySet<NodeId> = new Set()) {
  const { version, change } = document;
  return (node: NodeId): MemberFacts => {
    const isUp = !away.has(node);
    const copied = isUp ? (change?.round?.id ?? 0) : 0;
    return {
      isUp,
      hasResponded: isUp,
      isAway: !isUp,
      version,
      copied,
      emptyUnder: isUp ? version : 0,
      deliveredUnder: isUp ? (change?.moved ?? 0) : 0,
      mayVote: isUp,
    };
  };
}

export function stepOf(
  current: LayoutDocument,
  factsOf: (node: NodeId) => MemberFacts = diligent(current),
  shardsMax = 5,
): RebalanceStep {
  return nextStep({ current, parentHash: hash, factsOf, shardsMax });
}

/** Takes steps until nothing is left to do. Each must be a legal successor. */
export function settle(start: LayoutDocument, away: ReadonlySet<NodeId> = new Set()) {
  const acts: string[] = [];
  let current = start;
  for (let i = 0; i < 200; i++) {
    const step = stepOf(current, diligent(current, away));
    if (step.status !== "next") return { current, acts, end: step.status };
    expect(legalSuccessor(current, step.document, hash)).toBeNull();
    acts.push(step.act);
    current = step.document;
  }
  throw new Error(`It never settles: ${acts.join(" ")}`);
}
