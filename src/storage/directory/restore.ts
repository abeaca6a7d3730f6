import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { type ClusterId, parseNodeId } from "../../core/base/ids.ts";
import type { Files } from "../../env/files.ts";
import {
  ACTOR_META,
  NODE_META,
  REBUILDING_META,
  RESTORED_MARK,
  RESTORED_META,
} from "../contract/meta-names.ts";
import { openSqliteDisk } from "../sqlite/open-sqlite-disk.ts";
import { mismatchesOf } from "./backup-check.ts";
import { attempt, DataDirectoryError } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import { fromMeta } from "./diagnosis.ts";
import { DirectoryLock } from "./directory-lock.ts";
import { encodeIdentity, type Identity } from "./identity.ts";
import { IDENTITY_FILES } from "./identity-file.ts";
import { type BackupMeta, decodeManifest, MANIFEST_FILE, type Manifest } from "./manifest.ts";
import { MANIFEST_REMEDY } from "./manifest-check.ts";
import { repairIfDamaged } from "./restore-repair.ts";
import { readValueList, VALUE_LIST_FILE } from "./value-list.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

/**
 * Added to the backup's boot count: the node may have started since, and peers accept only the highest count. It is far
 * below the largest jump that peers accept (INCARNATION_JUMP_MAX, 2^20).
 */
export const BOOTS_SKIPPED = 2 ** 16;
/**
 * An empty directory may contain our own locks, the directory that ext4 creates on every new file system, the
 * `.gitignore` that `rm DATA/*` leaves, and the databases that were kept of drained members, which an operator must not
 * delete to make way.
 */
const NOT_DATA: readonly string[] = ["lock", "supervisor", "lost+found", ".gitignore", "drained"];
/** The directory of a machine's member 0 also holds these, which belong to the machine. */
export const BESIDE_MEMBER_0: readonly string[] = ["machine.json", "members"];

export interface RestoreParts
  extends Pick<DataDirectoryOptions, "files" | "driver" | "hasher" | "isOnlyCopy"> {
  readonly backup: string;
  readonly target: string;
  /** Runs once the backup is checked and the target is locked, before any file is copied. */
  readonly first?: (() => Promise<void>) | undefined;
  /** Meta rows to write in every kind of restore; null deletes a row. */
  readonly addedMeta?: (
    found: RestoredMeta,
    manifest: Manifest,
  ) => ReadonlyMap<string, Uint8Array | null>;
  /** The cluster that the database belongs to, by its meta rows. Undefined if they name none. */
  readonly clusterIdOf?: (meta: BackupMeta) => ClusterId | undefined;
  /** Called if the backup had damage that lost no row, and the restored directory does not. */
  readonly onRepaired?: (fault: string) => void;
  /**
   * Null if the node rejoins a running cluster and learns the newest layout there. Otherwise only other restored nodes
   * can know a newer layout than the backup, and this function returns the node's identity and meta changes.
   */
  readonly afresh: ((found: RestoredMeta, manifest: Manifest) => Afresh) | null;
}

/** The meta rows of the backup. */
export interface RestoredMeta extends BackupMeta {
  names(prefix: string): readonly string[];
}

export interface Afresh {
  /** The ids under which the node starts: its own, or new ones. */
  readonly identity: Pick<Identity, "nodeId" | "clusterId">;
  /** Meta rows to write; null deletes a row. */
  readonly meta: ReadonlyMap<string, Uint8Array | null>;
}

/**
 * Creates a data directory from a backup. The node keeps its id and takes a new actor id. Its rows stay in a side table
 * until the other owners confirm them (replication/reaping/restored.ts). @throws DataDirectoryError. The target is then
 * unchanged.
 */
export async function restoreBackup(parts: RestoreParts): Promise<Manifest> {
  const { files, target } = parts;
  const manifest = await checkBackup(parts);
  attempt(`create ${target}`, "Choose another directory.", () => files.makeDirectory(target));
  refuseUnlessEmpty(files, target);
  // The lock keeps a node from starting on a half-restored directory.
  const lock = new DirectoryLock({ ...parts, path: target });
  try {
    refuseUnlessEmpty(files, target);
    await parts.first?.();
    return await fill({ ...parts, ...lock.access }, manifest);
  } finally {
    lock.release();
  }
}

function refuseUnlessEmpty(files: Files, target: string): void {
  const allowed = [...NOT_DATA, ...BESIDE_MEMBER_0];
  if (!files.list(target).every((name) => allowed.includes(name))) throw notEmpty(target);
}

export function notEmpty(target: string): DataDirectoryError {
  return new DataDirectoryError(
    `Cannot restore into ${target}: it is not empty. Choose another directory, or move its files away.`,
  );
}

async function fill(parts: RestoreParts, listed: Manifest): Promise<Manifest> {
  const { files, backup, target } = parts;
  /** The files that this call created. Cleanup removes only these. */
  const made: string[] = [];
  try {
    for (const { name } of listed.files) {
      // Record it first: a failed copy leaves a partial file.
      made.push(name);
      if (name !== VALUE_LIST_FILE) await files.copy(`${backup}/${name}`, `${target}/${name}`);
    }
    made.push("gyre.db-wal", "gyre.db-shm", VALUES_DIRECTORY);
    if (listed.values !== undefined) await copyValues(parts);
    const fault = repairIfDamaged(parts, `${target}/gyre.db`);
    if (fault !== null) parts.onRepaired?.(fault);
    const manifest = withIdsOfDatabase(parts, listed);
    const { afresh, isOnlyCopy } = markRestored(parts, manifest);
    // Otherwise a power cut could keep the name of the identity, and lose that of the database.
    await files.syncDirectory(target);
    // Written last, so that an interrupted restore leaves no identity and a node refuses the directory.
    const identity: Identity = {
      nodeId: afresh?.identity.nodeId ?? manifest.nodeId,
      clusterId: afresh === null ? manifest.clusterId : afresh.identity.clusterId,
      createdAtMs: manifest.createdAtMs,
      boots: manifest.boots + BOOTS_SKIPPED,
      database: afresh === null ? "doubtful" : "ready",
      // The node sets this from its layout too, but only after a start that could already discard the database.
      onlyCopy: isOnlyCopy || undefined,
    };
    for (const name of IDENTITY_FILES) {
      made.push(name);
      files.write(`${target}/${name}`, encodeIdentity(identity));
    }
    return manifest;
  } catch (error) {
    // Remove the identity first: a node would start empty on an identity without a database.
    for (const name of made.reverse()) await files.removeDirectory(`${target}/${name}`);
    throw error;
  }
}

/** The database has the ids too, under checksums, which a manifest of 0.8.0 or older lacks. */
function withIdsOfDatabase(parts: RestoreParts, manifest: Manifest): Manifest {
  const stored = fromMeta({ ...parts, path: parts.target }, "gyre.db", (meta) => ({
    owner: meta.get(NODE_META),
    clusterId: parts.clusterIdOf?.(meta),
  }));
  const nodeId = stored?.owner ? parseNodeId(utf8Decode(stored.owner)) : manifest.nodeId;
  const clusterId = stored?.clusterId ?? manifest.clusterId;
  if (nodeId !== manifest.nodeId || clusterId !== manifest.clusterId) {
    parts.onRepaired?.(`an id in ${MANIFEST_FILE} differs from the database's`);
  }
  return { ...manifest, nodeId, clusterId };
}

/** Copies instead of linking: the backup must survive damage to the restored directory and operator mistakes. */
async function copyValues({ files, backup, target }: RestoreParts): Promise<void> {
  const values = `${target}/${VALUES_DIRECTORY}`;
  files.makeDirectory(values);
  for (const { name } of readValueList(files, `${backup}/${VALUE_LIST_FILE}`)) {
    await files.copy(`${backup}/${VALUES_DIRECTORY}/${name}`, `${values}/${name}`);
  }
  await files.syncDirectory(values);
}

async function checkBackup({ files, backup }: RestoreParts): Promise<Manifest> {
  const file = `${backup}/${MANIFEST_FILE}`;
  const bytes = attempt(`read ${file}`, "", () => files.read(file));
  if (bytes === undefined) {
    if (!files.exists(backup))
      throw new DataDirectoryError(`Cannot restore ${backup}: there is no such directory`);
    throw new DataDirectoryError(
      `Cannot restore ${backup}: it has no ${MANIFEST_FILE}. It is not a backup, or an unfinished one.`,
    );
  }
  const manifest = attempt(`parse ${file}`, MANIFEST_REMEDY, () => decodeManifest(bytes));
  for await (const { where, what } of mismatchesOf(files, backup, manifest)) {
    throw new DataDirectoryError(
      `Cannot restore ${backup}: ${where} does not match the manifest (${what}). Use another copy of this backup if there is one, or else another backup.`,
    );
  }
  return manifest;
}

function markRestored(
  parts: RestoreParts,
  manifest: Manifest,
): { readonly afresh: Afresh | null; readonly isOnlyCopy: boolean } {
  const { driver, hasher, target } = parts;
  const disk = openSqliteDisk(driver, `${target}/gyre.db`, {
    durability: "power",
    hasher,
    expectData: true,
  });
  try {
    const found = {
      get: (name: string) => disk.getMeta(name),
      names: (prefix: string) => disk.metaNames(prefix),
    };
    const added = parts.addedMeta?.(found, manifest) ?? [];
    const afresh = parts.afresh?.(found, manifest) ?? null;
    disk.begin(true);
    disk.deleteMeta(ACTOR_META);
    disk.setMeta(REBUILDING_META, new Uint8Array([1]));
    disk.setMeta(RESTORED_META, new Uint8Array([RESTORED_MARK]));
    if (afresh !== null) disk.setMeta(NODE_META, utf8Encode(afresh.identity.nodeId));
    for (const [name, value] of [...added, ...(afresh?.meta ?? [])]) {
      if (value === null) disk.deleteMeta(name);
      else disk.setMeta(name, value);
    }
    disk.commit();
    const nodeId = afresh?.identity.nodeId ?? manifest.nodeId;
    return { afresh, isOnlyCopy: parts.isOnlyCopy?.(found, nodeId) ?? true };
  } finally {
    disk.close();
  }
}
