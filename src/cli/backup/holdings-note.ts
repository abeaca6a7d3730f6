import { counted } from "../../core/base/counted.ts";
import type { Manifest } from "../../offline/data-tools.ts";
import type { MachineSummary } from "../../offline/machine-tools.ts";

export function isOfMachine(manifest: Manifest): manifest is MachineSummary {
  return "members" in manifest;
}

/** Says which shards a node's backup holds. Empty for a node that had not joined, or whose version does not tell. */
export function holdingsNote(manifest: Manifest): string {
  if (!isOfMachine(manifest)) return noteOfNode(manifest);
  const members = manifest.members
    .map((member) => {
      const heading = `Member ${member.stripe}: ${counted(member.rows, "row")} of node ${member.nodeId.slice(0, 8)}\n`;
      return heading + noteOfNode(member).replaceAll(/^(?=.)/gm, "  ");
    })
    .join("");
  return members + warningOfMachine(manifest);
}

/** Needed because a member that has lost its directory reports nothing missing. */
function warningOfMachine({ holdings }: Manifest): string {
  if (holdings === undefined || holdings.incomplete.count === 0) return "";
  return (
    `Warning: the backup lacks ${counted(holdings.incomplete.count, "shard")} of this machine, because a member has lost ` +
    "its data, or was still copying or rebuilding. Keep the earlier backup, and take another when all members have their data.\n"
  );
}

function noteOfNode({ holdings }: Manifest): string {
  if (holdings === undefined) return "";
  const { layoutVersion, isRebalancing, members, shards, held, incomplete } = holdings;
  const lines = [
    `It holds ${held.count} of ${counted(shards, "shard")}, as of layout version ${layoutVersion} with ${counted(members.length, "storage node")}.`,
  ];
  if (incomplete.count > 0) {
    lines.push(
      `Warning: the node was still copying or rebuilding ${counted(incomplete.count, "shard")}, which ` +
        "the backup does not count: their data is incomplete.",
    );
  }
  if (isRebalancing) {
    lines.push(
      "Warning: a rebalance was running, so the nodes' backups may be incomplete even together. " +
        "Prefer backups that were all taken before or after it.",
    );
  }
  return `${lines.join("\n")}\n`;
}
