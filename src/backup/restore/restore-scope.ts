/**
 * Which keys a restore loads: all, a namespace, or a prefix. The backup must have them, and the cluster none,
 * unless it is to get only those that it lacks.
 */
import { pagesOf } from "../../client/operations/pages.ts";
import { isKeyTooLong } from "../../core/base/key-rules.ts";
import { KEY_BYTES_MAX } from "../../core/base/limits.ts";
import { valueBytesOfEntry } from "../../core/records/backup-entry.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import { terminalName } from "../../program/text/output.ts";
import type { Manifest } from "../cluster/backup-files.ts";
import type { Session } from "../cluster/backup-session.ts";
import type { Backup } from "../cluster/verify-backup.ts";
import type { PlanFlags, Planned } from "./restore-plan.ts";

export interface ScopeFlags extends PlanFlags {
  readonly "with-tokens"?: boolean | undefined;
  readonly "reinstate-grants"?: boolean | undefined;
}

/** @throws CliError (usage) */
export function checkScope({
  namespace,
  into,
  prefix,
  "with-tokens": withTokens,
  "reinstate-grants": reinstates,
  "only-missing": onlyMissing,
}: ScopeFlags): void {
  if (onlyMissing === true && namespace === undefined) {
    throw usageError("--only-missing needs --namespace: it adds keys to one namespace in use");
  }
  if (into !== undefined && namespace === undefined) {
    throw usageError("--into needs --namespace: it gives one namespace another name");
  }
  if (prefix !== undefined && namespace === undefined) {
    throw usageError("--prefix needs --namespace: it restores some keys of one namespace");
  }
  if (isKeyTooLong(prefix ?? "")) {
    throw usageError(`Cannot use a --prefix that is longer than a key, ${KEY_BYTES_MAX} bytes`);
  }
  if (reinstates === true && (prefix !== undefined || (into ?? namespace) !== namespace)) {
    throw usageError(
      "--reinstate-grants is for a namespace that comes back whole under its name, so it does not go with --prefix or --into",
    );
  }
  if (withTokens === true && namespace !== undefined) {
    throw usageError(
      "--with-tokens restores the tokens of the whole cluster, so it does not go with --namespace",
    );
  }
}

/** The flags that say which keys go where. Without `--prefix`, it is what the journals of earlier versions have. */
export function scopeOf(flags: PlanFlags): readonly (string | undefined)[] {
  const { namespace, into, prefix } = flags;
  if (flags["only-missing"] === true) return [namespace, into, prefix, "--only-missing"];
  return prefix === undefined ? [namespace, into] : [namespace, into, prefix];
}

/** With `--prefix`, the manifest counts only those keys. @throws CliError if there are none. */
export async function checkBackup(
  session: Session,
  backup: Backup,
  { namespace: name, prefix }: ScopeFlags,
): Promise<Manifest> {
  const source = backup.manifest.namespaces.find(({ namespace }) => namespace.name === name);
  if (prefix === undefined || source === undefined) return await backup.check(session);
  const found = { keys: 0, bytes: 0 };
  const manifest = await backup.check(session, (entry) => {
    if (entry.namespace !== source.namespace.id || !entry.key.startsWith(prefix)) return;
    found.keys += 1;
    found.bytes += valueBytesOfEntry(entry);
  });
  if (found.keys === 0) {
    throw new CliError(
      `The backup has no keys${withPrefix(prefix)} in ${name}. Nothing was restored. Check --prefix, or choose a backup from before they were deleted`,
    );
  }
  const namespaces = manifest.namespaces.map((one) =>
    one.namespace.name === name ? { ...one, ...found } : one,
  );
  return { ...manifest, namespaces };
}

function withPrefix(prefix: string): string {
  return prefix === "" ? "" : ` that begin with ${terminalName(JSON.stringify(prefix))}`;
}

export class NotEmptyError extends CliError {}

/** @throws NotEmptyError */
export async function refuseUnlessEmpty(
  session: Session,
  existing: readonly { readonly name: string }[],
  planned: readonly Planned[],
  isWhole: boolean,
): Promise<void> {
  for (const { name } of existing) {
    const prefix = isWhole ? "" : planned.find((one) => one.name === name)?.prefix;
    if (prefix === undefined) continue;
    const wanted = {
      namespace: name,
      prefix: prefix || undefined,
      limit: 1,
      conflict: "siblings",
    } as const;
    for await (const page of pagesOf(wanted, (next) =>
      session.retry(() => session.client.listPage(next)),
    )) {
      if (page.keys.length === 0) continue;
      throw new NotEmptyError(
        `The namespace ${name} of this cluster holds keys${withPrefix(prefix)}. Nothing was restored. ${wayOut(isWhole)}`,
      );
    }
  }
}

function wayOut(isWhole: boolean): string {
  if (isWhole)
    return "Restore into an empty cluster, one namespace at a time with --namespace (and --into for another name), or the access tokens alone with --only-tokens";
  return "To keep them and restore the others, add --only-missing. Or restore under another name with --into. To restore in their place, `gyre verify` the backup before you delete these keys";
}
