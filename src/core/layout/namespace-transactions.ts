/**
 * Transactions are a setting of an atomic namespace. Unlike the others it is part of the layout, because a node that
 * ignored it would read past intents. It is never switched off: any row may still hold an intent.
 */
import type { LayoutDocument, NamespaceEntry } from "./layout.ts";

/** Whether any namespace has transactions. */
export function hasTransactions({ namespaces }: Pick<LayoutDocument, "namespaces">): boolean {
  return namespaces.some(({ transactions }) => transactions === true);
}

/** Why a namespace keeps its transactions, for its user. */
export function transactionsAreFixed({ name }: NamespaceEntry): string {
  return `Namespace ${name} has transactions, and they cannot be switched off`;
}

/**
 * Enables transactions in the namespace with this id. REQUIRES: it exists, and is atomic.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function withTransactions(
  current: LayoutDocument,
  id: number,
  parentHash: string,
): LayoutDocument {
  return {
    ...current,
    version: current.version + 1,
    parent: parentHash,
    namespaces: current.namespaces.map((entry) =>
      entry.id === id ? { ...entry, transactions: true } : entry,
    ),
  };
}
