/** Offline operations on data directories. The CLI goes through these because it may not import storage. */

import { decodeLayout } from "../cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../cluster/layout/layout-store.ts";
import { VERSION } from "../config/node-config.ts";
import { isBytes } from "../core/base/bytes.ts";
import { orNull } from "../core/base/or-null.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { SqliteError } from "../env/sqlite.ts";
import { type BackupParts, makeBackup } from "../storage/directory/backup.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import type { DataDirectoryOptions } from "../storage/directory/data-directory-options.ts";
import { IDENTITY_FILES } from "../storage/directory/identity-file.ts";
import type { BackupMeta, Manifest } from "../storage/directory/manifest.ts";
import { requestRepair } from "../storage/directory/next-start.ts";
import { reading, readingAsync } from "../storage/directory/reading.ts";
import { type RestoreParts, restoreBackup } from "../storage/directory/restore.ts";
import {
  type DirectoryReport,
  mayAffectRows,
  verdictOf,
  verifyDirectory,
  whileStopped,
} from "../storage/directory/verify-directory.ts";
import { holdingsMeta, holdingsOf, holdsOnlyCopy } from "./holdings.ts";
import { accessIn, openIfReleased, type RestoredAccess } from "./restored-access.ts";
import { clusterIdOf, newCluster, sameCluster } from "./restored-cluster.ts";
import { isNodeBackup } from "./verify-node-backup.ts";

export type { DirectoryReport, Manifest, RestoredAccess };
export { verdictOf };

export type DataWorld = Pick<DataDirectoryOptions, "files" | "driver" | "hasher" | "clock">;

export type OnProgress = (rowsDone: number, rowsTotal: number) => Promise<void>;

/** @throws DataDirectoryError if there is no data directory at `path`, or a node is running on it. */
export async function verifyData(
  unlocked: DataWorld,
  path: string,
  onProgress: OnProgress,
): Promise<DirectoryReport> {
  return await whileStopped({ ...unlocked, path }, async (access) => {
    const world = { ...unlocked, ...access };
    const report = await verifyDirectory({ ...world, path, onProgress });
    if (report.database === null) return report;
    return { ...report, findings: [...report.findings, ...layoutFindings(world, path)] };
  });
}

/** Makes a stopped node look for damage at its next start, and repair it. @throws DataDirectoryError */
export async function requestDataRepair(world: DataWorld, path: string): Promise<void> {
  await whileStopped({ ...world, path }, ({ files }) =>
    Promise.resolve(requestRepair({ path, files })),
  );
}

function layoutFindings(world: DataWorld, path: string): DirectoryReport["findings"] {
  const where = "meta layout/document";
  let document: unknown;
  try {
    document = reading(
      world,
      `${path}/gyre.db`,
      (database) =>
        database.prepare("SELECT value FROM meta WHERE name = ?").get(DOCUMENT)?.["value"],
    );
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    return [{ kind: "unchecked", where, what: `a read failed: ${error.message}` }];
  }
  try {
    if (isBytes(document)) decodeLayout(document);
    return [];
  } catch (error) {
    return [
      { kind: "damage", where, what: error instanceof Error ? error.message : String(error) },
    ];
  }
}

export type BackupRequest = Pick<BackupParts, "data" | "target" | "withSecret">;

/** Backs up a stopped node. @throws DataDirectoryError */
export async function backupData(
  unlocked: DataWorld,
  request: BackupRequest,
  onProgress: OnProgress,
): Promise<Manifest> {
  if (isNodeBackup(unlocked.files, request.data)) {
    throw new DataDirectoryError(
      `Cannot back up ${request.data}: it is a backup, not a data directory. Copy it with \`rsync -a\`.`,
    );
  }
  return await whileStopped({ ...unlocked, path: request.data }, (access) =>
    backupLocked({ ...unlocked, ...access }, request, onProgress),
  );
}

/** The same for a caller that holds the directory's lock. */
export async function backupLocked(
  world: DataWorld,
  request: BackupRequest,
  onProgress: OnProgress,
): Promise<Manifest> {
  const { data, target } = request;
  const before = await verifyDirectory({ ...world, path: data, onProgress });
  // A restore repairs any other damage.
  const damage = before.findings.find(mayAffectRows);
  if (verdictOf(before.findings) === "unknown") {
    const reason = before.findings.find((finding) => finding.kind === "unchecked")?.what;
    throw new DataDirectoryError(
      `Cannot back up ${data}: its database could not be checked, because ${reason}. Check the disk, and try again.`,
    );
  }
  if (damage !== undefined || before.identity === null) {
    const { where, what } = damage ?? { where: IDENTITY_FILES[0], what: "no copy of it is intact" };
    throw new DataDirectoryError(
      `Cannot back up ${data}: it is damaged (${where}: ${what}). Keep a copy of the directory (\`cp -a\`), then run ` +
        `\`gyre verify ${shellWord(data)} --repair\`, and follow its advice.`,
    );
  }
  const { nodeId, clusterId, boots } = before.identity;
  return await readingAsync(world, `${data}/gyre.db`, (source) =>
    makeBackup({
      ...world,
      version: VERSION,
      nowMs: world.clock.wallMs(),
      nodeId,
      clusterId,
      boots,
      source,
      target,
      data,
      withSecret: request.withSecret,
      holdingsOf,
      onProgress,
    }),
  );
}

export interface RestoreRequest {
  readonly backup: string;
  readonly data: string;
  readonly wholeCluster: boolean;
  /** Name of the new cluster to create from the backup. Undefined if the node returns to its original cluster. */
  readonly newCluster?: string | undefined;
}

export type Restored = Manifest & {
  readonly access: RestoredAccess;
  /** Absent if there are none. */
  readonly namespacesWithTransactions?: readonly string[];
  /** The damage that the restore has repaired. Absent if there was none. */
  readonly repaired?: string;
};

/** `first` is described in RestoreParts. @throws DataDirectoryError */
export async function restoreData(
  world: DataWorld,
  request: RestoreRequest,
  first?: RestoreParts["first"],
): Promise<Restored> {
  const { backup, data: target, wholeCluster, newCluster: name } = request;
  const { hasher } = world;
  let access: RestoredAccess = { isOpen: false, validTokens: [] };
  let holdings: Manifest["holdings"];
  let names: readonly string[] = [];
  let repaired: string | undefined;
  const goesBack = !wholeCluster && name === undefined;
  const alone = goesBack ? "running" : "none";
  const addedMeta: RestoreParts["addedMeta"] = (found, { nodeId }) => {
    access = accessIn(found, world.clock.wallMs());
    holdings = holdingsOf(found, nodeId);
    names = namespacesWithTransactions(found);
    const lacking = holdingsMeta(found, nodeId, wholeCluster ? "restored" : alone);
    return new Map([...openIfReleased(found), ...lacking]);
  };
  const afresh: RestoreParts["afresh"] = (found, manifest) =>
    name === undefined
      ? sameCluster(manifest)
      : newCluster(found, manifest, { name, wholeCluster, hasher });
  const parts = { backup, target, first, addedMeta, afresh: goesBack ? null : afresh };
  const manifest = await restoreBackup({
    ...world,
    ...parts,
    isOnlyCopy: holdsOnlyCopy,
    clusterIdOf,
    onRepaired: (fault) => {
      repaired = fault;
    },
  });
  return {
    ...manifest,
    ...(holdings !== undefined && { holdings }),
    access,
    ...(repaired !== undefined && { repaired }),
    ...(names.length > 0 && { namespacesWithTransactions: names }),
  };
}

function namespacesWithTransactions(meta: BackupMeta): readonly string[] {
  const stored = meta.get(DOCUMENT);
  const namespaces = stored && orNull(() => decodeLayout(stored).namespaces);
  return (namespaces ?? []).filter(({ transactions }) => transactions).map(({ name }) => name);
}
