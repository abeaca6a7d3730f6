/** Names for the responses that several commands read. */
import type { Api } from "../../http/openapi/api.ts";

export type ClusterView = Api<"Cluster">;
export type NodeView = ClusterView["nodes"][number];
export type NamespaceView = Api<"Namespace">;
export type ClusterUsageView = Api<"Usage">;
export type UsageView = ClusterUsageView["namespaces"][number];
export type ChangeView = Api<"Change">;
