/** The second level of placement: which member of a machine owns each partition that the machine was assigned. */
import { assert } from "../base/assert.ts";
import type { NodeId } from "../base/ids.ts";
import { eachInSteps, type Steps } from "../base/steps.ts";
import type { Assignment, LayoutMember } from "./layout.ts";
import { sharesByWeight } from "./placement-shares.ts";
import { mix32 } from "./ring.ts";

/**
 * Divides a machine's partitions among its members by weight. A partition stays with its previous owner where that
 * member's share allows.
 *
 * Partitions are dealt in the order of their hashes, which is unrelated to the order in which a machine later gives
 * them up. It then takes about as many from each member, and few have to move between members to restore the shares.
 */
export function* pickMembers(
  members: readonly LayoutMember[],
  partitions: readonly number[],
  previous: Assignment | null,
): Steps<ReadonlyMap<number, NodeId>> {
  const index = new Map<NodeId, number>(members.map(({ id }, i) => [id, i]));
  const ownedBefore = members.map(() => 0);
  const slots: { readonly partition: number; readonly holders: readonly number[] }[] = [];
  yield* eachInSteps(partitions, (partition) => {
    const holders = (previous?.[partition] ?? []).flatMap((id) => index.get(id) ?? []);
    for (const holder of holders) ownedBefore[holder] = (ownedBefore[holder] as number) + 1;
    slots.push({ partition, holders });
  });
  // Before a machine is labelled, several of its members may own one partition. Those with a choice come last.
  slots.sort(
    (a, b) => a.holders.length - b.holders.length || mix32(a.partition) - mix32(b.partition),
  );
  const weights = members.map(({ weight }) => weight);
  const lacking = sharesByWeight(weights, partitions.length, ownedBefore);
  const lacks = (member: number) => lacking[member] as number;
  const owners = new Map<number, NodeId>();
  const give = (partition: number, member: number) => {
    owners.set(partition, (members[member] as LayoutMember).id);
    lacking[member] = lacks(member) - 1;
  };

  yield* eachInSteps(slots, ({ partition, holders }) => {
    const [neediest] = [...holders].sort((a, b) => lacks(b) - lacks(a) || a - b);
    if (neediest !== undefined && lacks(neediest) > 0) give(partition, neediest);
  });
  let taker = 0;
  yield* eachInSteps(slots, ({ partition }) => {
    if (owners.has(partition)) return;
    while (lacking[taker] === 0) taker++;
    assert(taker < members.length, "the members' shares do not cover their machine's partitions");
    give(partition, taker);
  });
  return owners;
}
