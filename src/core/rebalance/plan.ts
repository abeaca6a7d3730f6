/** Forecasts a rebalance: how many shards move from which node to which, to reach the target layout. */
import type { NodeId } from "../base/ids.ts";
import { atOnce, cachedSteps, eachInSteps, type Steps } from "../base/steps.ts";
import type { Assignment, LayoutDocument } from "../layout/layout.ts";
import { type MachineKey, machineOf } from "../layout/machines.ts";
import { targetInSteps } from "./target-assignments.ts";

export interface ShardMove {
  /** The node that gives up the slot. Null when the shard gains an owner. */
  readonly from: NodeId | null;
  /** The node that takes the slot. Null when the shard loses an owner. */
  readonly to: NodeId | null;
  readonly shards: number;
}

export interface RebalanceForecast {
  /** How many shards each node owns before and after the rebalance. */
  readonly before: ReadonlyMap<NodeId, number>;
  readonly after: ReadonlyMap<NodeId, number>;
  /** Sorted by shard count, descending. */
  readonly moves: readonly ShardMove[];
  /** The number of shards whose owners change. */
  readonly shards: number;
}

/** Cached, because monitoring polls it repeatedly on the thread that serves clients. */
export const forecastInSteps: (document: LayoutDocument) => Steps<RebalanceForecast> =
  cachedSteps(computeForecast);

/** Blocks on a large layout, unless `forecastInSteps` has finished. */
export function forecast(document: LayoutDocument): RebalanceForecast {
  return atOnce(forecastInSteps(document));
}

function* computeForecast(document: LayoutDocument): Steps<RebalanceForecast> {
  const target = yield* targetInSteps(document);
  const moves = new Map<string, { from: NodeId | null; to: NodeId | null; shards: number }>();
  const machines = new Map(document.members.map((member) => [member.id, machineOf(member)]));
  let shards = 0;
  for (const [policy, wanted] of Object.entries(target)) {
    const present: Assignment = document.assignments[policy] ?? [];
    yield* eachInSteps(wanted, (next, partition) => {
      const owners = present[partition] ?? [];
      const gone = owners.filter((owner) => !next.includes(owner));
      const come = next.filter((owner) => !owners.includes(owner));
      if (gone.length + come.length > 0) shards++;
      for (const { from, to } of paired(gone, come, machines)) {
        const name = `${from}>${to}`;
        const move = moves.get(name) ?? { from, to, shards: 0 };
        move.shards++;
        moves.set(name, move);
      }
    });
  }
  return {
    before: yield* shardsByOwner(document.assignments),
    after: yield* shardsByOwner(target),
    moves: [...moves.values()].sort(
      (a, b) => b.shards - a.shards || (nameOf(a) < nameOf(b) ? -1 : 1),
    ),
    shards,
  };
}

/** Pairs the owners that a shard loses with those that it gains. A copy that stays on its machine is one pair. */
function paired(
  gone: readonly NodeId[],
  come: readonly NodeId[],
  machines: ReadonlyMap<NodeId, MachineKey>,
): readonly Omit<ShardMove, "shards">[] {
  const pairs: Omit<ShardMove, "shards">[] = [];
  const givers = [...gone];
  const takers: NodeId[] = [];
  for (const to of come) {
    const localGiver = givers.findIndex((from) => machines.get(from) === machines.get(to));
    if (localGiver < 0) takers.push(to);
    else pairs.push({ from: givers.splice(localGiver, 1)[0] ?? null, to });
  }
  for (let slot = 0; slot < Math.max(givers.length, takers.length); slot++) {
    pairs.push({ from: givers[slot] ?? null, to: takers[slot] ?? null });
  }
  return pairs;
}

function nameOf({ to, from }: ShardMove): string {
  return `${to ?? ""}${from ?? ""}`;
}

/** Whether there is no rebalance to stop: the layout matches its target, or the rebalance is already paused. */
export function isAtRest(document: LayoutDocument): boolean {
  const { change } = document;
  if (change === null || change.isPaused) return true;
  if (change.round !== null || change.leaving.length > 0) return false;
  return forecast(document).shards === 0;
}

function* shardsByOwner(
  assignments: Readonly<Record<string, Assignment>>,
): Steps<ReadonlyMap<NodeId, number>> {
  const shards = new Map<NodeId, number>();
  for (const assignment of Object.values(assignments)) {
    yield* eachInSteps(assignment, (owners) => {
      for (const owner of owners) shards.set(owner, (shards.get(owner) ?? 0) + 1);
    });
  }
  return shards;
}
