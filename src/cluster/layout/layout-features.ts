/** Features that change the layout's format, so that older nodes cannot read a layout that uses them. */
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { hasKinds } from "../../core/layout/namespace-kind.ts";
import { hasUsedPartitionKeys } from "../../core/layout/namespace-partition-key.ts";
import { hasTransactions } from "../../core/layout/namespace-transactions.ts";
import type { Abilities } from "../members/member-entry.ts";

export interface LayoutFeature {
  /** For messages. */
  readonly name: string;
  readonly ability: "knowsKinds" | "knowsPartitionKeys" | "knowsMachines" | "knowsTransactions";
  readonly isUsed: (document: LayoutDocument) => boolean;
}

export const KINDS: LayoutFeature = {
  name: "atomic or counters namespaces",
  ability: "knowsKinds",
  isUsed: hasKinds,
};

export const PARTITION_KEYS: LayoutFeature = {
  name: "partition keys",
  ability: "knowsPartitionKeys",
  isUsed: hasUsedPartitionKeys,
};

export const MACHINES: LayoutFeature = {
  name: "machine labels",
  ability: "knowsMachines",
  isUsed: usesMachines,
};

export const TRANSACTIONS: LayoutFeature = {
  name: "transactions",
  ability: "knowsTransactions",
  isUsed: hasTransactions,
};

/** Newest first. A version that supports one also supports those after it. */
function featuresOf(document: LayoutDocument): readonly LayoutFeature[] {
  return [TRANSACTIONS, MACHINES, PARTITION_KEYS, KINDS].filter(({ isUsed }) => isUsed(document));
}

/** The feature that keeps a node from reading the layout, if any. */
export function lackedFeature(
  document: LayoutDocument,
  node: Abilities,
): LayoutFeature | undefined {
  return featuresOf(document).find(({ ability }) => !node[ability]);
}
