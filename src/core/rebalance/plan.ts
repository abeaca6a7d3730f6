/** Forecasts a rebalance: how many shards move from which node to which, to reach the target layout. */
import type { NodeId } from "../base/ids.ts";
import type { Assignment, LayoutDocument } from "../layout/layout.ts";
import { placeNextPolicy, targetAssignments } from "./target-assignments.ts";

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
const FORECASTS = new WeakMap<LayoutDocument, RebalanceForecast>();

export function forecast(document: LayoutDocument): RebalanceForecast {
  const known = FORECASTS.get(document) ?? computeForecast(document);
  FORECASTS.set(document, known);
  return known;
}

/** Does one policy's part of the work of `forecast`, which is cached. False if none was left. */
export function advanceForecast(document: LayoutDocument): boolean {
  return placeNextPolicy(document);
}

function computeForecast(document: LayoutDocument): RebalanceForecast {
  const target = targetAssignments(document);
  const moves = new Map<string, { from: NodeId | null; to: NodeId | null; shards: number }>();
  let shards = 0;
  for (const [policy, wanted] of Object.entries(target)) {
    const present: Assignment = document.assignments[policy] ?? [];
    for (const [partition, next] of wanted.entries()) {
      const owners = present[partition] ?? [];
      const gone = owners.filter((owner) => !next.includes(owner));
      const come = next.filter((owner) => !owners.includes(owner));
      if (gone.length + come.length > 0) shards++;
      for (let slot = 0; slot < Math.max(gone.length, come.length); slot++) {
        const [from, to] = [gone[slot] ?? null, come[slot] ?? null];
        const name = `${from}>${to}`;
        const move = moves.get(name) ?? { from, to, shards: 0 };
        move.shards++;
        moves.set(name, move);
      }
    }
  }
  return {
    before: shardsByOwner(document.assignments),
    after: shardsByOwner(target),
    moves: [...moves.values()].sort(
      (a, b) => b.shards - a.shards || (nameOf(a) < nameOf(b) ? -1 : 1),
    ),
    shards,
  };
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

function shardsByOwner(
  assignments: Readonly<Record<string, Assignment>>,
): ReadonlyMap<NodeId, number> {
  const shards = new Map<NodeId, number>();
  for (const assignment of Object.values(assignments)) {
    for (const owners of assignment) {
      for (const owner of owners) shards.set(owner, (shards.get(owner) ?? 0) + 1);
    }
  }
  return shards;
}
