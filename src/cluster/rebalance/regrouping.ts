/**
 * Copies namespace settings from the majorities of the old machines to one of the new (core/layout/member-majority.ts).
 */
import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { mayEndRegrouping, storageOf } from "../../core/layout/member-majority.ts";
import type { RebalanceReports } from "./report.ts";

/**
 * True if the joint phase may end. The first pass gathers all settings at this node, and the second spreads them.
 *
 * Only members that had adopted `document` beforehand take part. From then on they refuse changes from nodes with an
 * older layout. So a change under an older rule either has reached one of them before the first pass, or finds no
 * majority. A change under `document` itself needs a majority of the new machines anyway.
 *
 * @param sync exchanges settings with a member in both directions, and resolves to false on failure.
 */
export async function syncForRegrouping(
  document: LayoutDocument,
  reports: RebalanceReports,
  sync: (node: NodeId) => Promise<boolean>,
): Promise<boolean> {
  const pass = async (nodes: readonly NodeId[]): Promise<readonly NodeId[]> => {
    const isSynced = await Promise.all(nodes.map(sync));
    return nodes.filter((_, at) => isSynced[at]);
  };
  const adopters = storageOf(document.members)
    .map(({ id }) => id)
    .filter((id) => {
      const report = reports.get(id);
      return report?.generation === document.generation && report.version >= document.version;
    });
  const synced = await pass(await pass(adopters));
  return mayEndRegrouping(document, (node) => synced.includes(node));
}
