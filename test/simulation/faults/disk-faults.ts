/** Corrupts, fills and wipes disks, as far as the fault atlas allows and preferably where it hurts most. */
import { LARGE_VALUE_BYTES } from "../../../src/core/base/limits.ts";
import type { KeyState } from "../key-state.ts";
import type { RowPart } from "../sim-disk.ts";
import { largeNamesOf, type SimNode } from "../sim-node.ts";
import type { FaultKit } from "./fault-kit.ts";

interface Copy {
  readonly node: number;
  readonly key: KeyState;
}

const PARTS: readonly RowPart[] = ["head", "head", "body", "sum"];

export function forgetRow(kit: FaultKit): void {
  const { ledger, atlas } = kit.world;
  const copies: Copy[] = [...ledger.keys.values()].flatMap((key) =>
    key.owners.map((node) => ({ node, key })),
  );
  const copy = worst(
    kit,
    copies.filter(({ node, key }) => atlas.mayForgetRow(node, key)),
    ({ node, key }) => atlas.hurts(node, key),
  );
  if (copy === null) kit.world.count("damage withheld");
  else rot(kit, copy.node, copy.key);
}

/** Prefers a choice that hurts. Damage that other replicas repair at once tests little. */
export function worst<T>(
  kit: FaultKit,
  choices: readonly T[],
  hurts: (choice: T) => boolean,
): T | null {
  if (choices.length === 0) return null;
  const painful = kit.random.chance(0.8) ? choices.filter(hurts) : [];
  return kit.random.pick(painful.length > 0 ? painful : choices);
}

/** The cached row stays intact. A process notices the damage when it reads the disk, at the latest after a restart. */
function rot(kit: FaultKit, index: number, key: KeyState): void {
  const { world, random } = kit;
  const node = world.node(index);
  const part = random.pick(PARTS);
  if (rotValue(kit, node, key)) return;
  world.losses.lose(index, [key]);
  if (!node.disk.rot(key.namespace, key.bytes, random.below(1_000), part)) return;
  world.count(`row made unreadable in its ${part}`);
  kit.trace(`rot ${index} ${key.name} ${part}`);
  world.atlas.forgotRow(index, key);
  if (random.chance(0.5)) {
    kit.down(node);
    kit.later(random.between(1, 50), () => kit.up(node));
  }
  kit.workload.probe([key], random.between(10, 500));
}

/** For half of the rows with a large value, corrupts its file instead. The node notices when that piece is read. */
function rotValue(kit: FaultKit, node: SimNode, key: KeyState): boolean {
  const row = node.rowOf(key);
  if (row === undefined || !node.valueFiles.wereUsed) return false;
  const names = largeNamesOf(row);
  if (names.length === 0 || kit.files.chance(0.5)) return false;
  const name = kit.files.pick(names);
  if (!node.valueFiles.rot(name, kit.files.below(LARGE_VALUE_BYTES))) return false;
  kit.world.count("large value damaged");
  kit.trace(`rot ${node.index} ${key.name} in a file`);
  kit.world.atlas.lostValue(node.index, key);
  kit.workload.probe([key], kit.files.between(10, 500));
  return true;
}

export function loseDatabase(kit: FaultKit): void {
  const node = worstNode(kit);
  if (node === null) kit.world.count("damage withheld");
  else loseDatabases(kit, [node]);
}

/** REQUIRES: the atlas allows it. */
export function loseDatabases(kit: FaultKit, nodes: readonly SimNode[]): void {
  for (const node of nodes) kit.down(node);
  for (const node of nodes) wipe(kit, node);
}

function wipe(kit: FaultKit, node: SimNode): void {
  const { world } = kit;
  world.count("database lost");
  kit.trace(`lose ${node.index}`);
  const keys = world.atlas.keysAt(node.index);
  world.losses.lose(node.index, keys);
  world.setBacks.noticed(node.index);
  node.disk.lose();
  node.valueFiles.lose();
  node.forgotten = true;
  world.atlas.lostDatabase(node.index, keys);
  const downForMs = kit.downForMs();
  kit.later(downForMs, () => kit.up(node));
  // It takes part again once it has found the layout.
  for (const afterMs of [300, 900, 1_500, 2_500]) {
    kit.later(downForMs + afterMs, () => kit.workload.probe(world.atlas.keysAt(node.index), 400));
  }
}

function worstNode(kit: FaultKit): SimNode | null {
  const { nodes, atlas } = kit.world;
  return worst(
    kit,
    nodes.filter((one) => atlas.mayLoseDatabase(one.index)),
    (one) => atlas.keysAt(one.index).some((key) => atlas.hurts(one.index, key)),
  );
}

/** Makes a disk full for some commits, or for some time. */
export function fillDisk(kit: FaultKit): void {
  const { world, random } = kit;
  const node = random.pick(world.nodes);
  kit.trace(`full ${node.index}`);
  if (random.chance(0.6)) {
    world.count("disk full");
    node.disk.fullCommits += random.integer(1, 4);
    return;
  }
  world.count("disk full for a time");
  node.disk.full = true;
  node.valueFiles.full = true;
  kit.later(random.integer(200, 3_000), () => {
    node.disk.full = false;
    node.valueFiles.full = false;
  });
}

/** With every commit synced, a power cut can undo only a file's removal, or the end of a file that no row refers to. */
function cutPowerOfFiles(kit: FaultKit): void {
  const { nodes, options } = kit.world;
  if (options.workload.valuesInFiles === 0) return;
  const node = kit.files.pick(nodes);
  if (!node.alive) return;
  kit.down(node);
  node.valueFiles.cutPower(kit.files);
  kit.world.count("power cut under files");
  kit.trace(`power cut ${node.index}`);
  kit.later(kit.files.between(0, 2 * options.faults.downForMs), () => kit.up(node));
}

/** Discards commits that were not synced, provided that other nodes still have their data. */
export function cutPower(kit: FaultKit): void {
  const { world, random } = kit;
  if (world.options.durability !== "process") {
    cutPowerOfFiles(kit);
    return;
  }
  const node = random.pick(world.nodes.filter((one) => one.role === "storage"));
  const { atlas } = world;
  const keys = atlas.keysAt(node.index);
  if (!node.alive || atlas.isRotten(node.index) || !atlas.mayLoseDatabase(node.index)) return;
  kit.down(node);
  const heads = keys.map((key) => node.rowOf(key)?.head);
  node.disk.takeBack(random.integer(Math.min(1, node.disk.unsynced), node.disk.unsynced));
  node.valueFiles.cutPower(kit.files);
  world.count("power cut");
  kit.trace(`power cut ${node.index}`);
  atlas.lostDatabase(node.index, keys);
  keys.forEach((key, at) => {
    if (node.rowOf(key)?.head === heads[at]) return;
    world.weakOwners.weaken(node.index, key);
    world.count("power cut took a row back");
  });
  kit.later(kit.downForMs(), () => kit.up(node));
}
