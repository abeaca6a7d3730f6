/** Reads the state of a cluster from one node, of any version. */
import type { GyreClient } from "../../client/client.ts";
import type { Api } from "../../http/openapi/api.ts";
import { getJson, jsonOf, sendGet } from "../../program/remote/connection.ts";
import type { ChangeView, ClusterView, NamespaceView } from "../../program/remote/views.ts";
import type { ClusterState } from "./finding.ts";

export async function readState(client: GyreClient): Promise<ClusterState> {
  const cluster = await getJson<ClusterView>(client, "/v1/cluster");
  const members = cluster.nodes.filter(({ inLayout }) => inLayout !== false);
  if (cluster.layout.formed === false) {
    return { cluster, members, ring: null, namespaces: [], change: null };
  }
  const [ring, { namespaces }, change] = await Promise.all([
    getJson<Api<"Ring">>(client, "/v1/cluster/ring"),
    getJson<{ readonly namespaces: readonly NamespaceView[] }>(client, "/v1/namespaces"),
    // Version 0.1.0 has no such route.
    sendGet(client, "/v1/cluster/change", [200, 404]),
  ]);
  return {
    cluster,
    members,
    ring,
    namespaces,
    change: change.status === 200 ? jsonOf<ChangeView>(change) : null,
  };
}
