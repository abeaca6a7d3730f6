/**
 * Keys and tokens may come from two backups of a lost cluster, between which a name has passed to another tenant. So a
 * restore records where each namespace comes from, and `--only-tokens` compares that (docs/internals/grants.md).
 */
import { counted } from "../../core/base/counted.ts";
import { originOf } from "../../core/layout/namespace-restore.ts";
import type { Manifest, StoredTokens } from "../cluster/backup-files.ts";
import type { Catalog } from "../cluster/backup-session.ts";

/** The tokens that `--only-tokens` has not loaded. */
export interface Withheld {
  readonly tokens: readonly string[];
  /** Those that they name, and that the cluster lacks or has from elsewhere. */
  readonly namespaces: readonly string[];
}

/** The backup's own cluster has its tokens, and below cluster version 9 a grant knows nothing but a name. */
function comparesOrigins({ cluster }: Manifest, target: Catalog): boolean {
  return cluster !== target.clusterId && target.origins !== undefined;
}

/** The setting for a namespace that gets the keys of the backup's one with this id. */
export function originSetting(
  manifest: Manifest,
  target: Catalog,
  sourceId: number,
): { readonly origin?: string } {
  return comparesOrigins(manifest, target) ? { origin: originOf(manifest.cluster, sourceId) } : {};
}

/** The names under which the backup's grants would open other keys than they did, now or after a later restore. */
function foreignNames(manifest: Manifest, target: Catalog): ReadonlySet<string> {
  if (!comparesOrigins(manifest, target)) return new Set();
  const present = new Map(target.namespaces.map(({ id, name }) => [name, target.origins?.[id]]));
  const names = new Set(present.keys());
  for (const { namespace } of manifest.namespaces) {
    const { id, name } = namespace;
    if (present.get(name) === originOf(manifest.cluster, id)) names.delete(name);
    else names.add(name);
  }
  // It cannot be deleted, so its name never passes on.
  names.delete("default");
  return names;
}

/**
 * @param unknown the backup's tokens that the cluster lacks. The others keep the grants that they have there.
 * @param namesIn the namespaces that a token's body grants.
 */
export function withheldOf(
  manifest: Manifest,
  target: Catalog,
  unknown: StoredTokens,
  namesIn: (body: string) => readonly string[],
): Withheld {
  const foreign = foreignNames(manifest, target);
  const found = unknown
    .filter(({ revoked }) => !revoked)
    .map(({ id, body }) => ({ id, names: namesIn(body).filter((name) => foreign.has(name)) }))
    .filter(({ names }) => names.length > 0);
  const namespaces = [...new Set(found.flatMap(({ names }) => names))];
  return { tokens: found.map(({ id }) => id), namespaces };
}

export function describeWithheld({ tokens, namespaces }: Withheld): string {
  if (tokens.length === 0) return "";
  return (
    `NOT RESTORED: ${counted(tokens.length, "access token")} for ${namespaces.join(", ")}: ${tokens.join(", ")}\n` +
    "This cluster has not restored the namespaces that had those names in this backup, so the tokens could open another tenant's keys. " +
    "Restore these namespaces and run this again, or create new tokens. If the names belong to the same users, add --grants-by-name.\n"
  );
}
