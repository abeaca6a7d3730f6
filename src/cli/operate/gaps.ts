/** Shows the gaps of a restored cluster (docs/operations/backup.md). */

import { shardListText } from "../../core/layout/shard-list.ts";
import type { Api } from "../../http/openapi/api.ts";
import { counted } from "../kit/output.ts";

type RestoreView = Api<"Cluster">["restore"];

/** For `gyre status`. Empty in normal operation. */
export function restoreLines({ state, waitsFor, gaps, namespaces }: RestoreView): string[] {
  const lines: string[] = [];
  if (state === "checking") {
    const nodes = waitsFor.map((id) => id.slice(0, 8)).join(", ");
    lines.push(
      `Restore: comparing the nodes' backups${nodes === "" ? "" : `, waiting for ${nodes}`}. ` +
        "Give up a member that has no backup with `gyre cluster force NODE`",
    );
  }
  if (gaps.count > 0) {
    lines.push(
      `Restore INCOMPLETE: no backup holds ${counted(gaps.count, "shard")} (policy/partitions): ${shardListText(gaps)}`,
      `  Reads of their keys fail, in the namespaces: ${namespaces.join(", ")}`,
      "  Restore from other backups, or continue without that data: `gyre cluster accept-gaps`",
    );
  }
  return lines;
}
