/** Disks that go back in time: an older backup is restored, or the newest commits are lost. */
import {
  ACTOR_META,
  REBUILDING_META,
  RESTORED_MARK,
  RESTORED_META,
} from "../../../src/storage/contract/meta-names.ts";
import type { SimNode } from "../sim-node.ts";
import type { FaultKit } from "./fault-kit.ts";

const BACKUPS_MAX = 3;
const LOG_DAMAGED = "newest commits lost";

export function takeBackup(kit: FaultKit): void {
  backUp(kit, kit.random.pick(kit.world.nodes));
}

function backUp(kit: FaultKit, node: SimNode): void {
  const { atlas } = kit.world;
  if (node.role !== "storage") return;
  // A backup with corrupt rows would fail its own check.
  if (atlas.isRotten(node.index)) return;
  const rows = [...kit.world.ledger.keys.values()].flatMap((key) => node.durableRowOf(key) ?? []);
  // The image holds a corrupt row until its repair is durable.
  if (rows.some((row) => atlas.isRottenRow(row))) return;
  // A row whose large value is corrupt or gone fails that check too.
  if (node.valueFiles.wereUsed && rows.some((row) => node.lacksValue(row))) return;
  node.backups.push({ rows: node.disk.image(), files: node.valueFiles.image() });
  // Keep the oldest, because it may predate a reap.
  if (node.backups.length > BACKUPS_MAX) node.backups.splice(1, 1);
}

/** Models `gyre restore`: a backup replaces the node's database, and all newer data is lost. */
export function restoreBackup(kit: FaultKit): void {
  const node = victim(kit);
  if (node === null) return;
  // A fresh backup still matches the other replicas.
  if (kit.other.chance(0.4)) backUp(kit, node);
  goBack(kit, node, kit.random.pick(node.backups), "backup restored", true);
}

/**
 * Models a damaged log: the database reverts to an earlier state. The log scan or the high-water file detects that
 * (src/storage/directory/database-file.ts), and the node rebuilds under a new actor id, as after a restore.
 */
export function loseNewest(kit: FaultKit): void {
  const node = victim(kit);
  const image = node?.backups.at(-1);
  if (node !== null && image !== undefined) {
    goBack(kit, node, image, LOG_DAMAGED, true);
  }
}

/**
 * Rolls a machine back to a snapshot. Nothing on its disk shows that, so only its peers can detect it
 * (src/replication/recovery/copy-check.ts).
 */
export function rollBack(kit: FaultKit): void {
  const { durability, reaping } = kit.world.options;
  // With durability=process a rollback looks like a power cut, and reaped values come back (docs/reference/nodes.md,
  // "Durability").
  if (durability === "process" && reaping !== null) return;
  const node = victim(kit);
  if (node === null) return;
  // Peers can detect a snapshot older than what they last recorded. A newer one must do no harm either.
  goBack(kit, node, kit.other.pick(node.backups), "disk rolled back", false);
}

/** `isKnown`: the disk shows the rollback, so the next open sets its rows apart. */
function goBack(
  kit: FaultKit,
  node: SimNode,
  image: SimNode["backups"][number],
  fault: string,
  isKnown: boolean,
): void {
  const { atlas, setBacks } = kit.world;
  kit.down(node);
  kit.world.count(fault);
  kit.trace(`${fault} ${node.index}`);
  const keys = atlas.keysAt(node.index);
  kit.world.losses.lose(node.index, keys);
  node.disk.putBack(image.rows);
  // A damaged log does not roll back the files, so some that the old rows refer to may be gone.
  if (fault !== LOG_DAMAGED) node.valueFiles.putBack(image.files);
  // The next start takes a new actor that no peer knows, so to the peers this is a power cut.
  const isPowerCut = !isKnown && kit.world.options.durability === "process";
  if (isPowerCut) for (const key of keys) kit.world.weakOwners.weaken(node.index, key);
  if (isKnown) markRestored(node);
  atlas.lostDatabase(node.index, keys);
  if (isKnown || isPowerCut) setBacks.noticed(node.index);
  else setBacks.wentBack(node);
  goOn(kit, node);
}

export function markRestored(node: SimNode): void {
  node.disk.mark({
    [ACTOR_META]: null,
    [REBUILDING_META]: new Uint8Array([1]),
    [RESTORED_META]: new Uint8Array([RESTORED_MARK]),
  });
  node.forgotten = true;
  // Restored rows do not count as copies until they are checked.
  node.disk.holdRestored();
}

/** A node with a backup, whose disk may be lost. */
function victim(kit: FaultKit): SimNode | null {
  const { nodes, atlas } = kit.world;
  const choices = nodes.filter((one) => one.backups.length > 0 && atlas.mayLoseDatabase(one.index));
  if (choices.length === 0) {
    kit.world.count("damage withheld");
    return null;
  }
  return kit.random.pick(choices);
}

function goOn(kit: FaultKit, node: SimNode): void {
  const downForMs = kit.downForMs();
  kit.later(downForMs, () => kit.up(node));
  for (const afterMs of [300, 900, 1_500]) {
    kit.later(downForMs + afterMs, () => {
      kit.workload.probe(kit.world.atlas.keysAt(node.index), 400);
    });
  }
}
