/** Offline operations on data directories. The CLI goes through these because it may not import storage. */

import { decodeLayout } from "../cluster/layout/layout-codec.ts";
import { DOCUMENT } from "../cluster/layout/layout-store.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { VERSION } from "../node/node-config.ts";
import { type BackupParts, makeBackup } from "../storage/directory/backup.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import type { DataDirectoryOptions } from "../storage/directory/data-directory-options.ts";
import type { Manifest } from "../storage/directory/manifest.ts";
import { type RestoreParts, restoreBackup } from "../storage/directory/restore.ts";
import {
  type DirectoryReport,
  readingOnly,
  verifyDirectory,
  whileStopped,
} from "../storage/directory/verify-directory.ts";
import { holdingsMeta, holdingsOf } from "./holdings.ts";
import { accessIn, openIfReleased, type RestoredAccess } from "./restored-access.ts";
import { newCluster, sameCluster } from "./restored-cluster.ts";

export type { DirectoryReport, Manifest, RestoredAccess };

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
    const fault = report.database === null ? null : await layoutFault(world, path);
    if (fault === null) return report;
    const finding = { kind: "damage", where: "meta layout/document", what: fault } as const;
    return { ...report, findings: [...report.findings, finding] };
  });
}

/** Why the layout document cannot be read, or null. */
async function layoutFault(world: DataWorld, path: string): Promise<string | null> {
  return await readingOnly({ ...world, path }, (database) => {
    const row = database.prepare("SELECT value FROM meta WHERE name = ?").get(DOCUMENT);
    try {
      if (row?.["value"] instanceof Uint8Array) decodeLayout(row["value"]);
      return Promise.resolve(null);
    } catch (error) {
      return Promise.resolve(error instanceof Error ? error.message : String(error));
    }
  });
}

export type BackupRequest = Pick<BackupParts, "data" | "target" | "withSecret">;

/** Backs up a stopped node. @throws DataDirectoryError */
export async function backupData(
  unlocked: DataWorld,
  request: BackupRequest,
  onProgress: OnProgress,
): Promise<Manifest> {
  const { data, target } = request;
  return await whileStopped({ ...unlocked, path: data }, async (access) => {
    const world = { ...unlocked, ...access };
    const before = await verifyDirectory({ ...world, path: data, onProgress });
    const damage = before.findings.find((finding) => finding.kind === "damage");
    if (damage !== undefined || before.identity === null) {
      throw new DataDirectoryError(
        `Cannot back up ${data}: it is damaged (${damage?.where}: ${damage?.what}). Run \`gyre verify ${shellWord(data)}\` for details, and ` +
          "start the node to repair it from its peers.",
      );
    }
    const { nodeId, clusterId, boots } = before.identity;
    return await readingOnly({ ...world, path: data }, (source) =>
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
  });
}

export interface RestoreRequest {
  readonly backup: string;
  readonly data: string;
  readonly wholeCluster: boolean;
  /** Name of the new cluster to create from the backup. Undefined if the node returns to its original cluster. */
  readonly newCluster?: string | undefined;
}

/** @throws DataDirectoryError */
export async function restoreData(
  world: DataWorld,
  request: RestoreRequest,
): Promise<Manifest & { readonly access: RestoredAccess }> {
  const { backup, data: target, wholeCluster, newCluster: name } = request;
  const { hasher } = world;
  let access: RestoredAccess = { isOpen: false, validTokens: [] };
  let holdings: Manifest["holdings"];
  const goesBack = !wholeCluster && name === undefined;
  const alone = goesBack ? "running" : "none";
  const addedMeta: RestoreParts["addedMeta"] = (found, { nodeId }) => {
    access = accessIn(found, world.clock.wallMs());
    holdings = holdingsOf(found, nodeId);
    const lacking = holdingsMeta(found, nodeId, wholeCluster ? "restored" : alone);
    return new Map([...openIfReleased(found), ...lacking]);
  };
  const afresh: RestoreParts["afresh"] = (found, manifest) =>
    name === undefined
      ? sameCluster(manifest)
      : newCluster(found, manifest, { name, wholeCluster, hasher });
  const parts = { backup, target, addedMeta, afresh: goesBack ? null : afresh };
  const manifest = await restoreBackup({ ...world, ...parts });
  return { ...manifest, ...(holdings !== undefined && { holdings }), access };
}
