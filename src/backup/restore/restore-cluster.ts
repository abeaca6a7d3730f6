/** `gyre restore DIR --url URL`: loads a cluster backup, or one of its namespaces, into a running cluster. */

import { GyreError } from "../../client/contract/errors.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { Totals } from "../cluster/backup-files.ts";
import {
  type Catalog,
  inSession,
  type Session,
  type SessionFlags,
} from "../cluster/backup-session.ts";
import type { Backup } from "../cluster/verify-backup.ts";
import { type AccessFlags, RestoreAccess } from "./restore-access.ts";
import { type Checked, checkRestored } from "./restore-check.ts";
import { Closing, type ClosingFlags, putNamespace } from "./restore-closing.ts";
import { type RestoredGrants, restoreGrants, willReinstate } from "./restore-grants.ts";
import { openRestoreJournal, type RestoreJournal } from "./restore-journal.ts";
import { originSetting, type Withheld, withheldOf } from "./restore-origins.ts";
import { type Planned, planRestore } from "./restore-plan.ts";
import { loadRecords } from "./restore-records.ts";
import {
  checkBackup,
  checkScope,
  refuseUnlessEmpty,
  type ScopeFlags,
  scopeOf,
} from "./restore-scope.ts";
import { RestoreServers } from "./restore-servers.ts";
import { type ListedToken, listTokens, loadTokens } from "./restore-tokens.ts";

export interface RestoreFlags extends AccessFlags, ScopeFlags, ClosingFlags {
  readonly resume?: string | undefined;
}

export interface Restored {
  readonly planned: readonly Planned[];
  readonly checked: Checked;
  /** With `--only-missing`: the backup's keys that had a value. */
  readonly kept: Totals | undefined;
  readonly tokens: readonly ListedToken[];
  readonly grants: readonly RestoredGrants[];
  /** The catalog of the cluster that was restored into. */
  readonly target: Catalog;
}

/**
 * These are restored after the keys, and have their defaults until then. A quota would refuse to raise a sequence, a
 * rate limit would slow the check down, and a protected namespace could not be deleted to start over.
 */
const LAST_SETTINGS: Readonly<Record<string, unknown>> = {
  bytesMax: null,
  requestsPerSecondPerNode: null,
  protected: false,
};

/** The backup is closed when this returns. */
export async function restoreCluster(
  platform: Platform,
  open: (isStopped: () => boolean) => Promise<Backup>,
  flags: RestoreFlags,
): Promise<{ readonly backup: Backup; readonly restored: Restored }> {
  checkScope(flags);
  return await withBackup(platform, open, flags, async (session, backup) => {
    const access = new RestoreAccess(session, backup, flags);
    const running = run(session, backup, flags, access);
    return { backup, restored: await running.finally(() => access.revokeOwnToken()) };
  });
}

export interface RestoredTokens {
  /** The backup's tokens as the cluster now has them. */
  readonly tokens: readonly ListedToken[];
  readonly withheld: Withheld;
}

/**
 * `--only-tokens`: leaves keys and namespaces alone, so the cluster may be in use. Nodes merge tokens, and a revocation
 * on either side wins.
 *
 * @param namesIn the namespaces that a token's body grants.
 */
export async function restoreOnlyTokens(
  platform: Platform,
  open: (isStopped: () => boolean) => Promise<Backup>,
  flags: SessionFlags & { readonly "grants-by-name"?: boolean | undefined },
  namesIn: (body: string) => readonly string[],
): Promise<RestoredTokens> {
  return await withBackup(platform, open, flags, async (session, { manifest, tokens }) => {
    // For the catalog, the node fetches its peers' tokens, and so any revocation that it has missed.
    const target = await session.catalog();
    const known = new Set((await listTokens(session)).map(({ id }) => id));
    const doubted =
      flags["grants-by-name"] === true ? [] : tokens.filter(({ id }) => !known.has(id));
    const withheld = withheldOf(manifest, target, doubted, namesIn);
    const left = new Set(withheld.tokens);
    const loaded = tokens.filter(({ id }) => !left.has(id));
    return { tokens: await loadTokens(session, loaded), withheld };
  });
}

async function withBackup<T>(
  platform: Platform,
  open: (isStopped: () => boolean) => Promise<Backup>,
  flags: SessionFlags,
  act: (session: Session, backup: Backup) => Promise<T>,
): Promise<T> {
  // Until the session begins, a signal ends the process.
  let running: Session | undefined;
  const backup = await open(() => running?.isStopped() === true);
  const ifReplaced = "The restore is incomplete: check --url, and run the command again";
  return await inSession(platform, flags, ifReplaced, (session) => {
    running = session;
    return act(session, backup);
  }).finally(() => backup.close());
}

/** Everything that can be refused is checked before the first write. Tokens come last: they may revoke ours. */
async function run(
  session: Session,
  backup: Backup,
  flags: RestoreFlags,
  access: RestoreAccess,
): Promise<Restored> {
  const { platform } = session;
  const target = await access.firstCatalog();
  const unchecked = planRestore(backup.manifest, target, flags);
  const { withTokens } = access;
  if (withTokens) await listTokens(session);
  const reinstates = await willReinstate(session, backup.manifest, target, flags);
  const path = flags.resume ?? backup.journalPath(target.clusterId);
  const subject = [backup.subject, target.clusterId, ...scopeOf(flags)].join(" ");
  const journal = await openRestoreJournal(platform, path, subject);
  const isBegun = Object.keys(journal.state.namespaces).length > 0;
  await session.joinRestore(journal.state.id);
  const closing = new Closing(session, journal, target, unchecked, flags);
  if (isBegun) refuseRenewed(journal, target);
  else if (flags["only-missing"] !== true)
    await refuseUnlessEmpty(session, target.namespaces, unchecked, flags.namespace === undefined);
  await access.refuseOpening(target);
  const manifest = await checkBackup(session, backup, flags);
  const planned = planRestore(manifest, target, flags);
  await access.closeCluster(target);
  // Clients are using the namespaces that an earlier run has finished.
  const left = planned.filter(({ name }) => journal.state.passed?.includes(name) !== true);
  const work = { session, backup, target, planned: left, journal, closing, isResumed: isBegun };
  const checked = await restoreNamespaces(work).finally(() => closing.report());
  const grants = await restoreGrants(
    session,
    target,
    planned,
    journal.state.namespaces,
    reinstates,
  );
  const tokens = withTokens ? await loadTokens(session, backup.tokens) : [];
  // With its journal, the same command loads the missing keys again.
  if (checked.missing === 0 && closing.isOver) await journal.remove();
  return { planned, checked, kept: journal.state.kept, tokens, grants, target };
}

/** A run that has passed the checks before the first write. */
interface Work {
  readonly session: Session;
  readonly backup: Backup;
  readonly target: Catalog;
  readonly planned: readonly Planned[];
  readonly journal: RestoreJournal;
  readonly closing: Closing;
  readonly isResumed: boolean;
}

async function restoreNamespaces(work: Work): Promise<Checked> {
  const { session, planned, journal, closing, isResumed } = work;
  // A journal that cannot be written must stop the restore before it changes the cluster.
  if (!isResumed) await journal.save();
  await closing.begin(planned, isResumed);
  if (isResumed) {
    await session.platform.stderr.write(
      `resuming after ${counted(journal.state.keys, "key")}; those that the cluster no longer holds are restored again\n`,
    );
  } else await createNamespaces(work);
  const checked = await restoreKeys(work);
  // A namespace that stays closed stays unprotected, so that its restore can be abandoned.
  for (const one of planned.filter(({ name }) => !closing.staysClosed(name, checked))) {
    const last = lastSettingsOf(one);
    if (Object.keys(last).length > 0) await putNamespace(session, one.name, last);
  }
  await closing.end(checked);
  return checked;
}

async function restoreKeys(work: Work): Promise<Checked> {
  const { session, backup, target, planned, journal, closing, isResumed } = work;
  const servers = await RestoreServers.open(session, target.clusterId);
  const { state } = journal;
  const destinations = new Map(
    planned.map(({ name, prefix, onlyMissing, source: { namespace } }) => [
      namespace.id,
      { id: state.namespaces[name] ?? 0, name, kind: namespace.kind, prefix, onlyMissing },
    ]),
  );
  const confirmNamespaces = async (): Promise<void> => {
    const catalog = await session.catalog();
    closing.forgetEnded(catalog);
    refuseRenewed(journal, catalog);
    closing.confirmClosed();
  };
  try {
    await loadRecords(session, servers, backup, destinations, journal);
    // The check reads by name, and would list every key of a namespace that was created again.
    await confirmNamespaces();
    const options = {
      servers,
      destinations,
      reloadsMissing: isResumed,
      restarted: new Set(state.restarted),
    };
    const checked = await checkRestored(session, backup, options);
    await confirmNamespaces();
    return checked;
  } catch (error) {
    if (error instanceof GyreError && error.code === "namespace_not_found")
      await confirmNamespaces();
    throw error;
  }
}

function refuseRenewed({ state, path }: RestoreJournal, target: Catalog): void {
  for (const [name, id] of Object.entries(state.namespaces)) {
    if (target.namespaces.some((namespace) => namespace.id === id)) continue;
    throw new CliError(
      `The namespace ${name} was deleted since this restore began: remove ${path} to start over`,
    );
  }
}

async function createNamespaces(work: Work): Promise<void> {
  const { session, backup, target, planned, journal, closing } = work;
  const ids: Record<string, number> = {};
  for (const one of planned) {
    const { name, source, policy, partitionKey, transactions } = one;
    const existing = target.namespaces.find((namespace) => namespace.name === name);
    if (one.keepsSettings && existing !== undefined) {
      ids[name] = existing.id;
      continue;
    }
    const { name: _name, id: _id, placement: _placement, ...settings } = source.namespace;
    const postponed = Object.keys(lastSettingsOf(one)).map((each) => [each, LAST_SETTINGS[each]]);
    const origin = originSetting(backup.manifest, target, source.namespace.id);
    // With all settings at first, so that a cluster that does not accept one refuses now.
    const body = { ...settings, policy, partitionKey, transactions, ...origin };
    const created = await closing.put(name, body);
    // An application may have created it, and written to it, while the backup was being verified.
    if (existing === undefined) await closing.confirmEmpty([one]);
    ids[name] = created.id;
    if (postponed.length > 0) await putNamespace(session, name, Object.fromEntries(postponed));
  }
  journal.state.namespaces = ids;
  await journal.save();
}

/** None with `--prefix`: a run that resumes cannot tell a namespace that it has created from one that is in use. */
function lastSettingsOf({ prefix, onlyMissing, source: { namespace } }: Planned): object {
  if (prefix !== "" || onlyMissing) return {};
  return Object.fromEntries(Object.entries(namespace).filter(([name]) => name in LAST_SETTINGS));
}
