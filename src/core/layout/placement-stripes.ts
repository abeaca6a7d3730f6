/** The second level of placement: which member of a machine owns each partition that the machine was assigned. */
import type { NodeId } from "../base/ids.ts";
import { eachInSteps, type Steps } from "../base/steps.ts";
import type { Assignment } from "./layout.ts";
import { mix32 } from "./ring.ts";
import type { StripedMachine } from "./stripes.ts";

/** How far a member's load may lie from the mean of its machine, beyond rounding. */
const UNEVENNESS_MAX = 0.04;

/**
 * Follows the stripe rule. That divides all partitions evenly, but a machine that owns only some of them may happen to
 * have more of one stripe than of another. Then the fewest partitions that restore the balance go to another member.
 */
export function* pickMembers(
  { members, table }: StripedMachine,
  partitions: readonly number[],
  previous: Assignment | null,
): Steps<ReadonlyMap<number, NodeId>> {
  const owners = new Map<number, NodeId>();
  const byRule = members.map((): number[] => []);
  yield* eachInSteps(partitions, (partition) => {
    const member = table[partition] as number;
    byRule[member]?.push(partition);
    owners.set(partition, members[member] as NodeId);
  });
  for (const [giver, takers] of exceptions(byRule.map(({ length }) => length))) {
    const ids = takers.map((taker) => members[taker] as NodeId);
    const given = giveAway(members[giver] as NodeId, byRule[giver] as number[], ids, previous);
    for (const [partition, taker] of given) owners.set(partition, taker);
    yield;
  }
  return owners;
}

/** For each member that must give up partitions, the member that takes each of them. */
function exceptions(loadsByRule: readonly number[]): ReadonlyMap<number, readonly number[]> {
  const loads = [...loadsByRule];
  const mean = loads.reduce((sum, load) => sum + load, 0) / loads.length;
  const high = Math.max(Math.ceil(mean), mean * (1 + UNEVENNESS_MAX));
  const low = Math.min(Math.floor(mean), mean * (1 - UNEVENNESS_MAX));
  const takers = new Map<number, number[]>();
  for (;;) {
    const most = Math.max(...loads);
    const least = Math.min(...loads);
    if (most <= high && least >= low) return takers;
    const giver = loads.indexOf(most);
    const taker = loads.indexOf(least);
    loads[giver] = most - 1;
    loads[taker] = least + 1;
    takers.set(giver, [...(takers.get(giver) ?? []), taker]);
  }
}

/** Chooses a partition for each taker: one that it has already, or one that the giver would have to copy, or any. */
function giveAway(
  giver: NodeId,
  partitions: readonly number[],
  takers: readonly NodeId[],
  previous: Assignment | null,
): ReadonlyMap<number, NodeId> {
  const has = (node: NodeId, partition: number): boolean =>
    previous?.[partition]?.includes(node) === true;
  const offered = [...partitions].sort(
    (a, b) => Number(has(giver, a)) - Number(has(giver, b)) || mix32(a) - mix32(b),
  );
  const given = new Map<number, NodeId>();
  const unserved: NodeId[] = [];
  for (const taker of takers) {
    const kept = offered.findIndex((partition) => has(taker, partition));
    if (kept < 0) unserved.push(taker);
    else given.set(offered.splice(kept, 1)[0] as number, taker);
  }
  for (const [at, taker] of unserved.entries()) given.set(offered[at] as number, taker);
  return given;
}
