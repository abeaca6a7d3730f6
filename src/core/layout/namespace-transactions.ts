/**
 * Every atomic namespace takes transactions, and its first one sets `transactions` in the layout. From then on its rows
 * may hold intents, which a node that did not know would read past. It is never unset: any row may still hold one.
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
