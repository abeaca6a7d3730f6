/**
 * Shards that have permanently lost so many owners that the survivors may lack acknowledged writes. Only an operator
 * may decide to continue with the survivors.
 */
import type { NodeId, PartitionId } from "../base/ids.ts";
import { own } from "../base/own.ts";
import { mapInSteps, type Steps } from "../base/steps.ts";
import { blockOf } from "../layout/consistency.ts";
import type { Assignment, LayoutDocument, Rebalance } from "../layout/layout.ts";
import { isSameSet } from "../layout/shard-owners.ts";
import { UNCHANGED } from "../layout/staying.ts";
import { targetInSteps } from "./target-assignments.ts";

export interface LostShard {
  readonly policy: string;
  readonly partition: PartitionId;
}

export function lostShards(document: LayoutDocument): readonly LostShard[] {
  const lost = lostNodes(document);
  if (lost.size === 0) return [];
  const round = (document.change ?? UNCHANGED).round;
  const found: LostShard[] = [];
  for (const [policy, assignment] of Object.entries(document.assignments)) {
    const moving = round?.phase === "switched" ? own(round.next, policy) : undefined;
    for (let partition = 0 as PartitionId; partition < assignment.length; partition++) {
      const next = moving?.get(partition);
      if (isLost(assignment[partition] ?? [], lost) || (next && isLost(next, lost)))
        found.push({ policy, partition });
    }
  }
  return found;
}

/**
 * Reduces each lost shard to its surviving owners. A shard with no survivor restarts empty on its target owners. Aborts
 * a round that is copying. REQUIRES: `document` is the next version, and is not decided yet.
 */
export function* writtenOff(document: LayoutDocument): Steps<LayoutDocument> {
  const lost = lostNodes(document);
  const before = document.change ?? UNCHANGED;
  const target = yield* targetInSteps(document);
  const leftOf = (owners: readonly NodeId[], instead: readonly NodeId[]): readonly NodeId[] => {
    if (!isLost(owners, lost)) return owners;
    const left = owners.filter((owner) => !lost.has(owner));
    return left.length > 0 ? left : instead;
  };
  const assignments: Record<string, Assignment> = {};
  const next: Record<string, Map<PartitionId, readonly NodeId[]>> = {};
  const round = before.round?.phase === "switched" ? before.round : null;
  for (const [policy, assignment] of Object.entries(document.assignments)) {
    const wanted = (partition: number) => target[policy]?.[partition] ?? [];
    assignments[policy] = yield* mapInSteps(assignment, (owners, partition) =>
      leftOf(owners, wanted(partition)),
    );
    const moving = round === null ? undefined : own(round.next, policy);
    if (moving === undefined) continue;
    next[policy] = new Map([...moving].map(([p, owners]) => [p, leftOf(owners, wanted(p))]));
  }
  const change: Rebalance = {
    ...before,
    moved: document.version,
    round: round === null ? null : { ...round, next },
  };
  return { ...document, assignments, change };
}

/** How many shards `next` writes off, and how many of those restart empty. No other order changes owners at once. */
export function shardsWrittenOff(
  current: LayoutDocument,
  next: LayoutDocument,
): { readonly lost: number; readonly empty: number } {
  let lost = 0;
  let empty = 0;
  for (const [policy, assignment] of Object.entries(current.assignments)) {
    for (const [partition, owners] of assignment.entries()) {
      const left = next.assignments[policy]?.[partition] ?? owners;
      if (isSameSet(owners, left)) continue;
      lost++;
      if (!left.some((owner) => owners.includes(owner))) empty++;
    }
  }
  return { lost, empty };
}

function lostNodes({ change }: LayoutDocument): ReadonlySet<NodeId> {
  const lost = (change ?? UNCHANGED).leaving.filter((leaver) => leaver.isLost);
  return new Set(lost.map(({ id }) => id));
}

function isLost(owners: readonly NodeId[], lost: ReadonlySet<NodeId>): boolean {
  if (owners.length === 0) return false;
  let left = 0;
  for (const owner of owners) if (!lost.has(owner)) left++;
  return left < blockOf(owners.length);
}
