/** The cluster version during and after an upgrade. Each check returns its faults. */
import {
  CLUSTER_VERSION,
  PREVIOUS_CLUSTER_VERSION,
} from "../../../src/core/layout/cluster-version.ts";
import { askWhenReady, jsonOf, until } from "../../support/harness/requests.ts";
import type { ServeCluster } from "../../support/harness/serve-cluster.ts";
import { filesOf } from "../../support/released/released-data.ts";

async function versionAt(url: string): Promise<number | undefined> {
  const response = await askWhenReady(`${url}/v1/cluster`);
  return jsonOf<{ clusterVersion?: number }>(response).clusterVersion;
}

/** `urls`: the upgraded nodes. REQUIRES: another node runs the previous release. */
export async function checkNotRisen(urls: readonly string[]): Promise<string[]> {
  const versions = await Promise.all(urls.map(versionAt));
  return versions.every((version) => version === PREVIOUS_CLUSTER_VERSION)
    ? []
    : [`beside the previous release, the cluster versions are ${versions}`];
}

/** @throws Error if it does not rise. */
export async function untilRisen({ nodes }: ServeCluster): Promise<void> {
  for (const { url } of nodes) {
    const hasRisen = async () => (await versionAt(url)) === CLUSTER_VERSION || undefined;
    await until(`the cluster version to rise at ${url}`, hasRisen);
  }
}

/** REQUIRES: the version has risen, the node is stopped, and its next start is with the previous release. */
export async function checkCannotGoBack(cluster: ServeCluster, index: number): Promise<string[]> {
  const before = filesOf(cluster.dataOf(index)).files;
  const node = await cluster.restartFor(index, 0);
  await until("the previous release to give up", () => node.hasEnded || undefined);
  const code = await node.ended;
  const after = filesOf(cluster.dataOf(index)).files;
  const faults = Object.keys(before)
    .filter((path) => before[path] !== after[path])
    .map((path) => `the previous release has changed ${path}`);
  if (code === 0 || !/Cannot open a database of format .*newer Gyre/.test(node.output))
    faults.push(`the previous release ended with ${code}, and gave no advice: ${node.output}`);
  return faults;
}
