/** After healing, all owners of a key hold the same bytes, no other node holds it, and no node is rebuilding. */
import { bytesToHex, utf8Decode } from "../../../src/core/base/bytes.ts";
import type { DiskRow } from "../../../src/env/disk.ts";
import { QUARANTINE_SIDE_TABLE } from "../../../src/storage/contract/side-tables.ts";
import type { KeyState } from "../key-state.ts";
import { largeNamesOf } from "../sim-node.ts";
import type { World } from "../world.ts";

function textOf(row: DiskRow | undefined): string {
  if (row === undefined) return "-";
  // File names differ between owners. The head holds the hashes of the values.
  const body = largeNamesOf(row).length > 0 ? "in files" : bytesToHex(row.body);
  return `${bytesToHex(row.head)}/${body}`;
}

/** Why the key has not converged, or null if it has. */
export function divergence(world: World, key: KeyState): string | null {
  const rows = key.owners.map((owner) => textOf(world.node(owner).rowOf(key)));
  const rotten = key.owners.find((owner) => world.ledger.rotten.has(`${owner}/${key.name}`));
  if (rotten !== undefined) return `${key.name} is unreadable at node ${rotten}`;
  if (new Set(rows).size === 1) return null;
  const lengths = key.owners.map((owner, i) => `${owner}: ${rows[i]?.length ?? 0}`);
  return `${key.name} differs between its owners (${lengths.join(", ")})`;
}

export function judgeStrayRows(world: World): void {
  for (const why of strayRows(world)) world.violate("convergence", why);
}

/** Rows at nodes that do not own them. After a rebalance such rows must be handed over and deleted. */
export function* strayRows(world: World): Generator<string> {
  for (const node of world.nodes) {
    if (node.part === "gone") continue;
    for (const row of node.disk.rows()) {
      const key = world.ledger.keyOf(row);
      const owners = key?.owners ?? world.ownersOfAppended.get(utf8Decode(row.key))?.();
      if (owners?.includes(node.index) === true) continue;
      yield `node ${node.index} holds a row of ${utf8Decode(row.key)}`;
    }
  }
}

/** Describes an undelivered hint or an unchecked restored row. Null if there is none. */
export function pendingSideRow(world: World): string | null {
  for (const node of world.nodes) {
    if (node.part === "gone") continue;
    // Quarantined rows stay until an operator deals with them.
    const row = node.disk.sideRows().find((one) => one.sideTable !== QUARANTINE_SIDE_TABLE);
    if (row === undefined) continue;
    return `node ${node.index} still keeps ${utf8Decode(row.key)} in the side table ${row.sideTable}`;
  }
  return null;
}
