import type { Api } from "../../../http/openapi/api.ts";
import { getJson } from "../kit/api.ts";
import { colourNodes } from "../kit/node-name.tsx";

export type Member = Cluster["nodes"][number];
export type Cluster = Api<"Cluster">;

/** Sorts the nodes by region, then by machine and stripe, then by id. */
export async function loadCluster(signal: AbortSignal): Promise<Cluster> {
  const cluster = await getJson<Cluster>("/v1/cluster", signal);
  colourNodes(cluster.nodes.map(({ id }) => id));
  const nodes = cluster.nodes.toSorted(
    (a, b) =>
      a.region.localeCompare(b.region) ||
      (a.machine ?? "").localeCompare(b.machine ?? "") ||
      (a.stripe ?? 0) - (b.stripe ?? 0) ||
      a.id.localeCompare(b.id),
  );
  return { ...cluster, nodes };
}

/** The nodes by region. The regions with the smallest share of nodes up come first, and in each those not up. */
export function regionsOf(nodes: readonly Member[]): [region: string, nodes: Member[]][] {
  const upLast = nodes.toSorted((a, b) => Number(isUp(a)) - Number(isUp(b)));
  const shareUp = (members: readonly Member[]): number =>
    members.filter(isUp).length / members.length;
  return [...Map.groupBy(upLast, ({ region }) => region)].sort(
    ([a, inA], [b, inB]) => shareUp(inA) - shareUp(inB) || a.localeCompare(b),
  );
}

/** The regions in which every node is down. */
export function deadRegions(nodes: readonly Member[]): string[] {
  return regionsOf(nodes)
    .filter(([, members]) => members.every(({ state }) => state === "down"))
    .map(([region]) => region);
}

/**
 * The nodes by machine label, with "" for those that have none. Machines keep the order of their first nodes, so those
 * with a node that is not up come first.
 */
export function machinesOf(nodes: readonly Member[]): [label: string, nodes: Member[]][] {
  return [...Map.groupBy(nodes, ({ machine = "" }) => machine)];
}

/** The labelled machines on which every node is down. */
export function deadMachines(nodes: readonly Member[]): string[] {
  return machinesOf(nodes)
    .filter(([label, members]) => label !== "" && members.every(({ state }) => state === "down"))
    .map(([label]) => label);
}

export const isUp = ({ state }: Member): boolean => state === "up";

export const countUp = (nodes: readonly Member[]): string =>
  `${nodes.filter(isUp).length} of ${nodes.length}`;
