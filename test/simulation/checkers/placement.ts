/**
 * All keys of a partition key have the same owners, and their rows lie in the ring partition of the partition key's own
 * hash. Their positions still differ, because sessions and Merkle trees tell keys apart by them. No two owners or
 * voters share a machine (machines.ts), whose members divide its partitions by stripe (stripes.ts).
 */
import { utf8Encode } from "../../../src/core/base/bytes.ts";
import type { LayoutDocument } from "../../../src/core/layout/layout.ts";
import type { KeyState } from "../key-state.ts";
import { machinesOf, presentOn } from "../machines/sharing.ts";
import { partitionKeyOf } from "../partition-keys.ts";
import type { SimNode } from "../sim-node.ts";
import type { World } from "../world.ts";
import { copiesPossible, misplacement } from "./machines.ts";
import { misstriping } from "./stripes.ts";

export function judgePlacement(world: World): void {
  judgeMachines(world);
  const groups = new Map<string, KeyState[]>();
  for (const key of world.ledger.keys.values()) {
    const partitionKey = partitionKeyOf(world.options, key);
    if (partitionKey === null) {
      if (world.options.partitionKeys && key.space !== "default") world.count("too few delimiters");
      continue;
    }
    const group = groups.get(`${key.space}/${partitionKey}`) ?? [];
    for (const other of group) judgePair(world, key, other);
    groups.set(`${key.space}/${partitionKey}`, [...group, key]);
    judgeRows(world, key, partitionKey);
  }
  if (groups.size > 1) world.count("several partition keys");
}

/** Worlds that rebalance have waited for this already (ring/rest.ts). */
function judgeMachines(world: World): void {
  const layout = world.options.machines && world.present[0]?.layout;
  if (layout === undefined) return;
  const misplaced = misplacement(layout, world.nodes);
  if (misplaced !== null) world.violate("placement", misplaced);
  const storage = world.present.filter(({ role }) => role === "storage");
  if (machinesOf(storage).length < world.options.copies) world.count("fewer machines than copies");
  judgeStripes(world, layout, storage);
}

function judgeStripes(world: World, layout: LayoutDocument, storage: readonly SimNode[]): void {
  for (const [name, policy] of Object.entries(layout.policies)) {
    // All nodes of the policy's regions are gone, so nothing is placed any more.
    if (copiesPossible(policy, storage) === 0) continue;
    const fault = misstriping(layout.members, layout.assignments[name] ?? []);
    if (fault !== null) world.violate("placement", `in policy ${name}, ${fault}`);
  }
  const sizes = machinesOf(storage).map(
    (one) => presentOn(one).filter(({ role }) => role === "storage").length,
  );
  if (sizes.some((size, at) => size > 1 && sizes.indexOf(size) < at))
    world.count("machines with equally many stripes");
  if (world.options.machines?.supervisors) world.count("supervised machines");
}

function judgePair(world: World, key: KeyState, other: KeyState): void {
  world.count(`${key.kind} keys share a partition key`);
  const ownersOf = ({ owners }: KeyState): string => owners.toSorted().join(" ");
  const both = `${key.name} and ${other.name}`;
  if (ownersOf(key) !== ownersOf(other)) {
    world.violate("placement", `${both} have the owners ${ownersOf(key)} and ${ownersOf(other)}`);
  }
  if (key.moves.some(({ writes }) => writes.length > 1)) world.count("shared partition key moved");
  const taken = positionsOf(world, other);
  if (positionsOf(world, key).some((position) => taken.includes(position))) {
    world.violate("placement", `${both} have the same position`);
  }
}

/** Does without the store's `hashOf` on purpose. */
function judgeRows(world: World, key: KeyState, partitionKey: string): void {
  const { hasher, options } = world;
  const hashed = utf8Encode(`....${partitionKey}`);
  new DataView(hashed.buffer, hashed.byteOffset).setUint32(0, key.namespace);
  const expected = Math.floor((hasher.hash64(hashed).hi / 2 ** 32) * options.partitions);
  for (const position of positionsOf(world, key)) {
    const partition = Math.floor((position / 2 ** 52) * options.partitions);
    if (partition === expected) continue;
    world.violate("placement", `${key.name} is stored in partition ${partition}, not ${expected}`);
  }
}

function positionsOf({ present }: World, key: KeyState): number[] {
  return [...new Set(present.flatMap((node) => node.rowOf(key)?.position ?? []))];
}
