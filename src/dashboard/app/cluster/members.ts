import { getJson } from "../kit/api.ts";
import { colourNodes } from "../kit/node-name.tsx";

export interface Member {
  readonly id: string;
  readonly region: string;
  readonly zone: string;
  readonly role: string;
  readonly url: string;
  readonly state: "up" | "suspect" | "down";
  readonly incarnation: number;
  readonly keys: number;
  readonly bytes: number;
  readonly inLayout: boolean;
  readonly clockIsOff: boolean;
  readonly roundTripMs: number;
  readonly hints: { readonly count: number; readonly bytes: number };
}

export interface Cluster {
  readonly self: string;
  readonly layout: { readonly version: number; readonly state: string };
  /** Sorted by region, then by id. */
  readonly nodes: readonly Member[];
}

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
