/** How far an upgrade has come, for `gyre status` and `gyre doctor`. */
import {
  clusterVersionOf,
  firstReleaseOf,
  PREVIOUS_CLUSTER_VERSION,
} from "../../core/layout/cluster-version.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import { versionText } from "../../core/text/version-text.ts";
import type { ClusterView, NodeView } from "../../program/remote/views.ts";

/** Whether the cluster keeps the node out until it is upgraded. */
export function isRefusedAsTooOld(
  { clusterVersion = PREVIOUS_CLUSTER_VERSION }: ClusterView,
  { refused, version }: NodeView,
): boolean {
  if (refused === undefined || version === undefined) return false;
  return clusterVersionOf(version ?? undefined) < clusterVersion;
}

/** Null from a node that reports none. */
export function clusterVersionText({
  clusterVersion,
  clusterVersionWait,
}: ClusterView): string | null {
  if (clusterVersion === undefined) return null;
  if (clusterVersionWait === undefined) return `Cluster version: ${clusterVersion}`;
  return `Cluster version: still ${clusterVersion}, so a node can go back to ${firstReleaseOf(clusterVersion)}. ${clusterVersionWait}`;
}

/** Null unless members lag behind the newest one. A node that is refused as too old has a message of its own. */
export function unfinishedUpgrade(cluster: ClusterView): string | null {
  const known = cluster.nodes.filter(
    (node) => node.inLayout && node.version !== undefined && !isRefusedAsTooOld(cluster, node),
  );
  const [newest, ...older] = [...Map.groupBy(known, ({ version }) => versionText(version))].sort(
    ([a], [b]) => b.localeCompare(a, "en", { numeric: true }),
  );
  if (newest === undefined || older.length === 0) return null;
  const groups = older.map(
    ([release, nodes]) =>
      `${nodes.length === 1 ? "this member still runs" : "these members still run"} ${release}: ${nodes.map(({ id }) => idPrefix(id)).join(", ")}`,
  );
  return `Upgrade to ${newest[0]} unfinished: ${groups.join("; ")}`;
}
