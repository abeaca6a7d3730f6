/**
 * The layout remembers deleted namespaces, so that their grants end in the same decision as they do. A grant is for the
 * first namespace of its name whose id is at least its `firstId`, and for that one's heirs (docs/internals/grants.md).
 */
import type { Grant } from "../access/permit.ts";
import type { NamespaceId } from "../base/ids.ts";
import { parseNamespaceName } from "../base/key-rules.ts";
import { DELETIONS_KEPT_MIN, DELETIONS_MAX } from "../base/limits.ts";
import type { Deletion, LayoutDocument, NamespaceEntry } from "./layout.ts";

type WithDeletions = Pick<LayoutDocument, "deletions">;

const INDEXES = new WeakMap<readonly Deletion[], ReadonlyMap<string, readonly Deletion[]>>();

/** In the order of their ids, because two namespaces never have a name at the same time. */
export function deletionsNamed({ deletions }: WithDeletions, name: string): readonly Deletion[] {
  if (deletions === undefined) return [];
  let index = INDEXES.get(deletions);
  if (index === undefined) {
    index = Map.groupBy(deletions, (deletion) => deletion.name);
    INDEXES.set(deletions, index);
  }
  return index.get(name) ?? [];
}

/** The deleted namespaces that the grant has opened: its own, and then each heir. */
export function deletionsOf(document: WithDeletions, grant: Grant): readonly Deletion[] {
  if (grant.namespace === null || grant.isVoid === true) return [];
  const opened: Deletion[] = [];
  let fromId = grant.firstId ?? 0;
  for (const deletion of deletionsNamed(document, grant.namespace)) {
    if (deletion.id < fromId) continue;
    opened.push(deletion);
    if (deletion.heir === undefined) break;
    fromId = deletion.heir;
  }
  return opened;
}

/** The deletion that has ended the grant, if any. */
export function endOf(document: WithDeletions, grant: Grant): Deletion | undefined {
  const last = deletionsOf(document, grant).at(-1);
  return last?.heir === undefined ? last : undefined;
}

export function hasEnded(document: WithDeletions, grant: Grant): boolean {
  return grant.isVoid === true || endOf(document, grant) !== undefined;
}

/**
 * Forgets the older deletions that no grant depends on. The newest stay in any case, because a token that depends on
 * one may not have reached this node yet.
 *
 * @param grants those of all tokens that are not revoked.
 */
export function withoutUnusedDeletions(
  document: LayoutDocument,
  grants: readonly Grant[],
): LayoutDocument {
  const { deletions = [] } = document;
  const older = deletions.length - DELETIONS_KEPT_MIN;
  if (older <= 0) return document;
  const used = new Set(grants.flatMap((grant) => deletionsOf(document, grant)));
  return { ...document, deletions: deletions.filter((one, at) => at >= older || used.has(one)) };
}

/**
 * Passes the grants of a deleted namespace on to the present one of its name.
 *
 * @param parentHash hex SHA-256 of the encoded `current`.
 */
export function withHeir(
  current: LayoutDocument,
  deletedId: number,
  heir: NamespaceId,
  parentHash: string,
): LayoutDocument {
  const deletions = current.deletions?.map((one) =>
    one.id === deletedId ? { ...one, heir } : one,
  );
  return { ...current, version: current.version + 1, parent: parentHash, deletions };
}

/** Describes the first invariant of the deletions that the document violates, or returns null. */
export function checkDeletions(document: LayoutDocument): string | null {
  const { deletions, namespaces, nextNamespaceId, clusterVersion } = document;
  if (deletions === undefined) return null;
  if (clusterVersion === undefined) return "Deletions need a cluster version";
  if (deletions.length === 0 || deletions.length > DELETIONS_MAX)
    return `There must be 1 to ${DELETIONS_MAX} deletions, or no list`;
  const present = new Map(namespaces.map(({ name, id }) => [name, id]));
  const latest = new Map<string, number>();
  for (const { id, name, heir = id + 1 } of deletions) {
    if (!parseNamespaceName(name).ok) return `Deleted namespace ${id} has a malformed name`;
    if (id <= (latest.get(name) ?? 0) || id >= (present.get(name) ?? nextNamespaceId))
      return `Deleted namespace ${name} has an id out of order`;
    if (heir <= id) return `Deleted namespace ${name} is newer than its heir`;
    latest.set(name, id);
  }
  return null;
}

/** A namespace that is gone must be remembered, and only a present one of the same name becomes an heir. */
export function checkDeletionChange(current: LayoutDocument, next: LayoutDocument): string | null {
  if (current.clusterVersion === undefined) return null;
  const present = new Map<number, NamespaceEntry>(next.namespaces.map((one) => [one.id, one]));
  const after = new Map(next.deletions?.map((one) => [one.id, one]));
  for (const { id, name } of current.namespaces) {
    if (!present.has(id) && after.get(id)?.name !== name)
      return `Namespace ${name} is gone but not listed as deleted`;
  }
  const { deletions = [] } = current;
  // The newest include the one that `next` adds.
  const older = deletions.length + 1 - DELETIONS_KEPT_MIN;
  for (const [at, { id, name, heir }] of deletions.entries()) {
    const now = after.get(id);
    if (now === undefined && at < older) continue;
    if (now?.name !== name) return `The deletion of namespace ${name} is missing`;
    if (now.heir !== heir && present.get(now.heir ?? 0)?.name !== name)
      return `The heir of namespace ${name} is not the present one of that name`;
  }
  return null;
}
