/** Reads the state of a cluster from one node. */

import type { GyreClient } from "../../client/client.ts";
import type { Api } from "../../http/openapi/api.ts";
import { getJson } from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { ChangeView, NamespaceView } from "../../program/remote/views.ts";
import type { ClusterState } from "./finding.ts";

export async function readState(client: GyreClient): Promise<ClusterState> {
  const cluster = await readCluster(client);
  const members = cluster.nodes.filter(({ inLayout }) => inLayout !== false);
  if (cluster.layout.formed === false) {
    return { cluster, members, ring: null, namespaces: [], change: null };
  }
  const [ring, { namespaces }, change] = await Promise.all([
    getJson<Api<"Ring">>(client, "/v1/cluster/ring"),
    getJson<{ readonly namespaces: readonly NamespaceView[] }>(client, "/v1/namespaces"),
    getJson<ChangeView>(client, "/v1/cluster/change"),
  ]);
  return { cluster, members, ring, namespaces, change };
}
