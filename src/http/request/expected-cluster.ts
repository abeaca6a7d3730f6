/** The Gyre-Cluster header of a request, by which a client with several endpoints keeps to one cluster. */

import { HttpProblem } from "../message/problem.ts";

export const CLUSTER_HEADER = "gyre-cluster";
/** Only asks for the header in the response. */
const ANY = "any";

/** @throws HttpProblem 503, so that clients and proxies try another node. */
export function checkCluster(expected: string | null, own: string): void {
  if (expected === null || expected === ANY || expected === own) return;
  throw new HttpProblem("other_cluster", `This node is in cluster ${own}, not in the expected one`);
}
