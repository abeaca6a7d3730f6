import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { colourNodes } from "../kit/node-name.tsx";

export type Member = Cluster["nodes"][number];
export type Cluster = Api<"Cluster">;

/** Sorts the nodes by region, then by id. */
export async function loadCluster(signal: AbortSignal): Promise<Cluster> {
  const cluster = await getJson<Cluster>("/v1/cluster", signal);
  colourNodes(cluster.nodes.map(({ id }) => id));
  const nodes = cluster.nodes.toSorted(
    (a, b) => a.region.localeCompare(b.region) || a.id.localeCompare(b.id),
  );
  return { ...cluster, nodes };
}

export const countUp = (nodes: readonly Member[]): string =>
  `${nodes.filter(({ state }) => state === "up").length} of ${nodes.length}`;
