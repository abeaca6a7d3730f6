/** The steps of a rebalance round. Each builds the next layout document; next-step.ts decides when to take it. */

import type { NodeId } from "../base/ids.ts";
import type { LayoutDocument, Rebalance, RebalanceRound } from "../layout/layout.ts";
import { withMachinePhases } from "../layout/machine-changes.ts";
import { UNCHANGED } from "../layout/staying.ts";
import { withStripes } from "../layout/stripes.ts";
import { assignmentsAfterRound } from "./target-assignments.ts";

function nextDocument(
  current: LayoutDocument,
  parentHash: string,
  parts: Partial<Omit<LayoutDocument, "version" | "parent">>,
): LayoutDocument {
  const next = { ...current, ...parts, version: current.version + 1, parent: parentHash };
  return withMachinePhases(current, next);
}

/** Records a step of a round. Requests made under older versions are refused from then on. */
function moved(current: LayoutDocument, round: RebalanceRound | null): Rebalance {
  return { ...(current.change ?? UNCHANGED), moved: current.version + 1, round };
}

export function begunRound(
  current: LayoutDocument,
  next: RebalanceRound["next"],
  parentHash: string,
): LayoutDocument {
  const round: RebalanceRound = { id: current.version + 1, phase: "copying", next };
  return nextDocument(current, parentHash, { change: moved(current, round) });
}

/** REQUIRES: the round is copying. */
export function switchedRound(
  current: LayoutDocument,
  round: RebalanceRound,
  parentHash: string,
): LayoutDocument {
  const change = moved(current, { ...round, phase: "switched" });
  return nextDocument(current, parentHash, { change });
}

/** The shards stay with their current owners. REQUIRES: the round is copying. */
export function abortedRound(current: LayoutDocument, parentHash: string): LayoutDocument {
  return nextDocument(current, parentHash, { change: moved(current, null) });
}

/** An operator stops the rebalance: a copying round is aborted, live leavers stay, and no new round begins. */
export function stoppedRebalance(current: LayoutDocument, parentHash: string): LayoutDocument {
  const before = current.change ?? UNCHANGED;
  const isCopying = before.round?.phase === "copying";
  const change = isCopying ? moved(current, null) : before;
  // Lost nodes remain leavers, so that no node waits for data that only they have.
  const leaving = before.leaving.filter(({ isLost }) => isLost);
  const stopped = { ...change, leaving, isPaused: true };
  // A leaver that stays after all may have the stripe of its successor.
  const members = withStripes(current.members, { members: current.members, change: stopped });
  return nextDocument(current, parentHash, { members, change: stopped });
}

/** REQUIRES: the round is switched. */
export function endedRound(
  current: LayoutDocument,
  voters: readonly NodeId[],
  parentHash: string,
): LayoutDocument {
  const change = moved(current, null);
  return nextDocument(current, parentHash, {
    assignments: assignmentsAfterRound(current),
    voters,
    change,
  });
}

export function withVoters(
  current: LayoutDocument,
  voters: readonly NodeId[],
  parentHash: string,
): LayoutDocument {
  return nextDocument(current, parentHash, { voters });
}

/** REQUIRES: the node is a leaver, owns nothing and is not a voter. */
export function withoutLeaver(
  current: LayoutDocument,
  leaver: NodeId,
  parentHash: string,
): LayoutDocument {
  const before = current.change ?? UNCHANGED;
  return nextDocument(current, parentHash, {
    members: current.members.filter(({ id }) => id !== leaver),
    removed: [...current.removed, leaver].sort(),
    change: { ...before, leaving: before.leaving.filter(({ id }) => id !== leaver) },
  });
}

export function withoutRegrouping(current: LayoutDocument, parentHash: string): LayoutDocument {
  const { regrouping: _, ...rest } = current;
  return nextDocument(rest, parentHash, {});
}

export function withoutRelabelling(current: LayoutDocument, parentHash: string): LayoutDocument {
  const { relabelling: _, ...rest } = current;
  return nextDocument(rest, parentHash, {});
}
