/** Forcing a layout in a restored cluster, to give up the members that have no backup. */
import type { NodeId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { OrderRefusal } from "./control.ts";
import { invalid, unavailable } from "./decisions.ts";
import type { RebalanceReports } from "./report.ts";

export function hasLayout(reports: RebalanceReports, node: NodeId): boolean {
  return (reports.get(node)?.version ?? 0) > 0;
}

/** The forced layout overrides all others. So every remaining storage member must confirm that it has no newer one. */
export function reunionObstacle(
  layout: ActiveLayout,
  reports: RebalanceReports,
  lost: readonly NodeId[],
): OrderRefusal | null {
  const { members, generation, version } = layout.document;
  const remaining = members
    .filter(({ id, role }) => role === "storage" && !lost.includes(id) && !layout.lost.has(id))
    .map(({ id }) => id);
  const silent = remaining.filter((id) => reports.get(id) == null);
  if (silent.length > 0) {
    return invalid(
      `These members of the restored cluster do not respond: ${silent.join(", ")}. Start them, or name them too if they have no backup`,
    );
  }
  const isBehind = [...reports.values()].some(
    (report) =>
      report !== null &&
      (report.generation === generation
        ? report.version > version
        : report.generation > generation),
  );
  return isBehind ? unavailable("Another member's backup has a newer layout: try again") : null;
}
