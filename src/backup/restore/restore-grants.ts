/** Reinstates the grants that ended when a namespace was deleted, in the restore that undoes the deletion. */
import { counted } from "../../core/base/counted.ts";
import { own } from "../../core/base/own.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError } from "../../program/platform/errors.ts";
import { jsonOf } from "../../program/remote/connection.ts";
import type { Manifest } from "../cluster/backup-files.ts";
import type { Catalog, Session } from "../cluster/backup-session.ts";
import type { Planned } from "./restore-plan.ts";
import { listTokens } from "./restore-tokens.ts";

export interface GrantFlags {
  readonly "reinstate-grants"?: boolean | undefined;
  readonly "with-tokens"?: boolean | undefined;
}

/** The grants for the name of one restored namespace that had ended before the restore. */
export interface RestoredGrants {
  readonly namespace: string;
  readonly reinstated: number;
  readonly ended: number;
}

/**
 * Whether the restore will reinstate grants. Call it before the first write.
 * @throws CliError if the flags ask for that, and it cannot be done.
 */
export async function willReinstate(
  session: Session,
  manifest: Manifest,
  target: Catalog,
  flags: GrantFlags,
): Promise<boolean> {
  const isOrigin = manifest.cluster === target.clusterId;
  if (flags["reinstate-grants"] !== true) return isOrigin && flags["with-tokens"] === true;
  if (!isOrigin) {
    throw new CliError(
      "Cannot use --reinstate-grants: the backup is of another cluster, so it does not tell which deletion it undoes. " +
        "Nothing was restored. Restore without the flag, and then see `gyre token reinstate --help`",
    );
  }
  // Proves that the command may manage tokens.
  await listTokens(session);
  return true;
}

/**
 * Reinstates only the grants of the very namespaces that were backed up, and counts those that stay ended.
 * @param ids of the restored namespaces, by name.
 */
export async function restoreGrants(
  session: Session,
  { endedGrants = {} }: Catalog,
  planned: readonly Planned[],
  ids: Readonly<Record<string, number>>,
  reinstates: boolean,
): Promise<RestoredGrants[]> {
  const restored: RestoredGrants[] = [];
  for (const { name, source, prefix } of planned) {
    const ended = own(endedGrants, name) ?? 0;
    if (ended === 0 || prefix !== "") continue;
    const body = {
      namespace: name,
      deletedId: source.namespace.id,
      namespaceId: own(ids, name) ?? 0,
    };
    const reinstated = reinstates ? await reinstate(session, body) : 0;
    restored.push({ namespace: name, reinstated, ended: Math.max(0, ended - reinstated) });
  }
  return restored;
}

async function reinstate(session: Session, body: Api<"ReinstateRequest">): Promise<number> {
  const request = {
    method: "POST",
    target: "/v1/grants/reinstate",
    body: JSON.stringify(body),
    repeatable: true,
    accept: [200],
  } as const;
  const response = await session.retryClosing(async () => (await session.admin()).send(request));
  return jsonOf<Api<"ReinstatedGrants">>(response).grants;
}

export function describeGrants({ namespace, reinstated, ended }: RestoredGrants): string {
  const done = `Reinstated ${counted(reinstated, "grant")} of access tokens for ${namespace}.\n`;
  const left = `Not reinstated: ${counted(ended, "grant")} of a deleted namespace ${namespace}. \`gyre token list\` shows whose, and \`gyre token reinstate ${namespace}\` lets them open this one.\n`;
  return (reinstated > 0 ? done : "") + (ended > 0 ? left : "");
}
