/**
 * A restore closes a namespace to clients until its keys are back. That is part of the layout, so that a namespace can
 * be closed from its creation on, and no node knows it without knowing that.
 */
import type { LayoutDocument, NamespaceEntry } from "./layout.ts";

/** The id of a restore. It is the same in every run of one that is resumed. */
export const RESTORE_ID = /^[0-9a-f]{32}$/;

/** Names a namespace of another cluster. Unlike its name, that never passes to another tenant. */
export const ORIGIN = /^[0-9a-f]{32}\.[0-9]{1,10}$/;
export const ORIGIN_CHARACTERS_MAX = 43;

export function originOf(cluster: string, namespaceId: number): string {
  return `${cluster}.${namespaceId}`;
}

/** Why a namespace refuses a request, for its user. */
export function closedText(name: string): string {
  return `The namespace "${name}" is being restored, and is closed until the restore has passed its check`;
}

/**
 * Closes the namespace with this id for a restore, or with null opens it. REQUIRES: it exists, and this changes it.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function withRestoring(
  current: LayoutDocument,
  id: number,
  restoring: string | null,
  parentHash: string,
): LayoutDocument {
  const changed = ({ restoring: _, ...entry }: NamespaceEntry): NamespaceEntry =>
    restoring === null
      ? { ...entry, restores: (entry.restores ?? 0) + 1 }
      : { ...entry, restoring };
  return {
    ...current,
    version: current.version + 1,
    parent: parentHash,
    namespaces: current.namespaces.map((entry) => (entry.id === id ? changed(entry) : entry)),
  };
}

/**
 * Records where the keys of the namespace with this id come from.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function withOrigin(
  current: LayoutDocument,
  id: number,
  origin: string,
  parentHash: string,
): LayoutDocument {
  const namespaces = current.namespaces.map((one) => (one.id === id ? { ...one, origin } : one));
  return { ...current, version: current.version + 1, parent: parentHash, namespaces };
}
