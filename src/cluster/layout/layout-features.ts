/** Features that change the layout's format, so that older nodes cannot read a layout that uses them. */
import type { LayoutDocument } from "../../core/layout/layout.ts";
import { usesMachines } from "../../core/layout/machines.ts";
import { hasKinds } from "../../core/layout/namespace-kind.ts";
import { hasUsedPartitionKeys } from "../../core/layout/namespace-partition-key.ts";
import { hasTransactions } from "../../core/layout/namespace-transactions.ts";
import {
  HAS_KINDS_META,
  HAS_MACHINES_META,
  HAS_PARTITION_KEYS_META,
  HAS_TRANSACTIONS_META,
} from "../../env/meta-store.ts";
import type { Abilities } from "../members/member-entry.ts";

export interface LayoutFeature {
  /** For messages. */
  readonly name: string;
  readonly ability: "knowsKinds" | "knowsPartitionKeys" | "knowsMachines" | "knowsTransactions";
  /** The meta row that raises the format of the database. */
  readonly meta: string;
  readonly isUsed: (document: LayoutDocument) => boolean;
}

export const KINDS: LayoutFeature = {
  name: "atomic or counters namespaces",
  ability: "knowsKinds",
  meta: HAS_KINDS_META,
  isUsed: hasKinds,
};

export const PARTITION_KEYS: LayoutFeature = {
  name: "partition keys",
  ability: "knowsPartitionKeys",
  meta: HAS_PARTITION_KEYS_META,
  isUsed: hasUsedPartitionKeys,
};

export const MACHINES: LayoutFeature = {
  name: "machine labels",
  ability: "knowsMachines",
  meta: HAS_MACHINES_META,
  isUsed: usesMachines,
};

export const TRANSACTIONS: LayoutFeature = {
  name: "transactions",
  ability: "knowsTransactions",
  meta: HAS_TRANSACTIONS_META,
  isUsed: hasTransactions,
};

/** Newest first. A version that supports one also supports those after it. */
export function featuresOf(document: LayoutDocument): readonly LayoutFeature[] {
  return [TRANSACTIONS, MACHINES, PARTITION_KEYS, KINDS].filter(({ isUsed }) => isUsed(document));
}

/** The feature that keeps a node from reading the layout, if any. */
export function lackedFeature(
  document: LayoutDocument,
  node: Abilities,
): LayoutFeature | undefined {
  return featuresOf(document).find(({ ability }) => !node[ability]);
}
