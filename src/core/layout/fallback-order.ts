/** The order of an owner's fallbacks where members share machines. Puts and gets both follow it, and so they meet. */
import type { NodeId } from "../base/ids.ts";
import type { MachineKey } from "./machines.ts";

export interface ShardMachines {
  machineOf(node: NodeId): MachineKey;
  /** See ActiveLayout.memberFor. */
  memberFor(node: NodeId): NodeId;
}

/**
 * The machines take turns, because the next node is tried when one has failed, and its machine may have failed with it.
 * For the same reason, machines without an owner go before the owner's own in each turn. The machines of the other
 * owners come last: they count only while their own owners are missing too, and those need them first.
 *
 * A machine's first turn goes to its member for the shard, so that hints stay within the stripe.
 */
export function orderByMachine(
  clockwise: readonly NodeId[],
  owner: NodeId,
  owners: readonly NodeId[],
  { machineOf, memberFor }: ShardMachines,
): NodeId[] {
  const own = machineOf(owner);
  const owning = new Set(owners.map(machineOf));
  const turns = new Map<MachineKey, number>();
  const candidates = new Set(clockwise);
  const ordered = new Set(
    clockwise.flatMap((node) => (candidates.has(memberFor(node)) ? [memberFor(node), node] : node)),
  );
  const ranked = [...ordered].map((node) => {
    const machine = machineOf(node);
    const turn = turns.get(machine) ?? 0;
    turns.set(machine, turn + 1);
    const isOwn = machine === own;
    return { node, turn, own: Number(isOwn), last: Number(!isOwn && owning.has(machine)) };
  });
  ranked.sort((a, b) => a.last - b.last || a.turn - b.turn || a.own - b.own);
  return ranked.map(({ node }) => node);
}
