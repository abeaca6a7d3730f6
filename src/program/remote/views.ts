/** The responses in which older nodes omit fields. For all others, use `Api`. */
import type { NamespaceLimits } from "../../cluster/settings/namespace-settings.ts";
import { versionText } from "../../core/text/version-text.ts";
import type { Api } from "../../http/openapi/api.ts";

type Optional<T, Key extends keyof T> = Omit<T, Key> & Partial<Pick<T, Key>>;

export type NodeView = Optional<
  Api<"Cluster">["nodes"][number],
  "inLayout" | "clockIsOff" | "openAnyway" | "hints" | "peerUrl"
>;

export type ClusterView = Optional<
  Omit<Api<"Cluster">, "nodes">,
  "antiEntropy" | "reaping" | "restore" | "lastBackupMs" | "backupIntervalMs" | "isOpen"
> & { readonly nodes: readonly NodeView[] };

/** A node before 0.3.0 reports no member's version, so all that is known is that it is old itself. */
export function versionOf({ self, isOpen }: ClusterView, node: NodeView): string {
  return versionText(isOpen === undefined && node.id === self ? null : node.version);
}

export type NamespaceView = Optional<Api<"Namespace">, "kind" | keyof NamespaceLimits>;

/** Nodes of version 0.3.0 send neither `expiredBytes` nor `partitionKeys`. */
export type UsageView = Optional<Api<"Usage">["namespaces"][number], "expiredBytes">;
export type ClusterUsageView = Omit<Api<"Usage">, "namespaces"> & {
  readonly namespaces: readonly UsageView[];
};
export type TopView = Optional<Api<"Top">, "partitionKeys">;

/** Nodes up to version 0.3.0 send no `peerUrl` in these lists of members. */
export type MaybeWithPeerUrl<T, Key extends keyof T> = Omit<T, Key> & {
  readonly [List in Key]: T[List] extends readonly (infer Member extends { peerUrl: string })[]
    ? readonly Optional<Member, "peerUrl">[]
    : never;
};

/** Nodes up to version 0.2.0 send none of these four. */
export type ChangeView = Optional<
  MaybeWithPeerUrl<Api<"Change">, "members" | "newcomers">,
  "progress" | "rowsToHandOff" | "stalledMs" | "stalls"
>;
