/** What `gyre doctor` examines, and what it reports. */
import type { Api } from "../../http/openapi/api.ts";
import type {
  ChangeView,
  ClusterView,
  NamespaceView,
  NodeView,
  UsageView,
} from "../../program/remote/views.ts";

/** In the order in which findings of one severity are shown. `--ignore` and `--json` use these names. */
export const CHECKS = [
  "formation",
  "quorum",
  "members",
  "links",
  "restore",
  "transactions",
  "disk-health",
  "disk-space",
  "quotas",
  "clocks",
  "access",
  "certificates",
  "rebalance",
  "rebuilding",
  "copies",
  "machines",
  "hosts",
  "durability",
  "voters",
  "zones",
  "regions",
  "disk-speed",
  "memory",
  "reaping",
  "backup",
  "encryption",
  "versions",
] as const;

export type Check = (typeof CHECKS)[number];

export interface Finding {
  readonly check: Check;
  /** `serious`: data or availability is at risk now, or after one more failure. */
  readonly severity: "serious" | "warning";
  readonly problem: string;
  /** Ends with a colon, because the command follows it. */
  readonly advice: string;
  /** Words in capitals stand for what only the operator knows. */
  readonly command: string;
}

export interface ClusterState {
  readonly cluster: ClusterView;
  /** Those of the layout. A node that only asks to join is none. */
  readonly members: readonly NodeView[];
  /** Null before the cluster has formed. */
  readonly ring: Api<"Ring"> | null;
  readonly namespaces: readonly NamespaceView[];
  /** Null before the cluster has formed. */
  readonly change: ChangeView | null;
}

export interface Examined extends ClusterState {
  /** The usage of each namespace that has a quota. */
  readonly quotas: readonly (UsageView & { readonly bytesMax: number })[];
  readonly nowMs: number;
  readonly backupAgeMaxMs: number;
  /** A `gyre` command that reaches the same cluster. */
  readonly commandLine: (words: string) => string;
}

const NAMED_MAX = 5;

/** `a, b, c, d, e and 7 more`. */
export function some(names: readonly string[]): string {
  const more = names.length - NAMED_MAX;
  return names.slice(0, NAMED_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
}
