import { utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import type { ClusterId, NodeId } from "../../core/base/ids.ts";
import type { Disk, DiskSpace } from "../../env/disk.ts";
import type { Files } from "../../env/files.ts";
import type { Random } from "../../env/random.ts";
import type { ValueFiles } from "../../env/value-files.ts";
import { nextTurn, sleep } from "../../env/worker.ts";
import { ACTOR_META, NODE_META, REBUILDING_META } from "../contract/meta-names.ts";
import { Reserve, reserveBytesOf } from "../space/reserve.ts";
import type { SqliteDisk } from "../sqlite/sqlite-disk.ts";
import { makeBackup } from "./backup.ts";
import { BackupsDirectory } from "./backups-directory.ts";
import { attempt, DataDirectoryError, DirectoryLostError } from "./data-directory-error.ts";
import type { DatabaseFileOptions, DataDirectoryOptions } from "./data-directory-options.ts";
import { BIRTH_META, birthOf } from "./database-birth.ts";
import { DatabaseFile, type OpenedDatabase } from "./database-file.ts";
import { fromMeta } from "./diagnosis.ts";
import { DirectoryLock } from "./directory-lock.ts";
import { damageBehind } from "./escalation.ts";
import { settleOwner } from "./foreign-database.ts";
import { HighWater } from "./high-water.ts";
import type { DatabaseState } from "./identity.ts";
import { IdentityFile } from "./identity-file.ts";
import type { Manifest } from "./manifest.ts";
import { BOOTS_SKIPPED } from "./restore.ts";
import { KeptValues, MissingValuesSearch, pathOfValues } from "./values-directory.ts";

/** How often a backup tries to end the open transaction while the log is waiting for an fsync. */
const COMMIT_RETRY_MS = 5;

/** One node's data directory, locked for as long as it is open. */
export interface DataDirectory {
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId | undefined;
  /** Durable when it returns. */
  setClusterId(id: ClusterId): void;
  /** Records for later starts whether some rows exist on no other node. Durable when it returns. */
  setOnlyCopy(isOnlyCopy: boolean): void;
  readonly disk: Disk;
  /** May be a second old. Absent if the runtime cannot measure free space. */
  readonly freeSpace?: () => DiskSpace;
  /** The files of large values. Removals during a backup are deferred until it ends. */
  readonly values: ValueFiles;
  readonly missingValues: Pick<MissingValuesSearch, "workers">;
  /** How many times this directory has been opened, including this time. */
  readonly incarnation: number;
  /**
   * True if the node is old but its database is new, so rows, dots and promises may be lost. `rows`: promises and the
   * layout are intact, as after a power cut with `durability=process`.
   */
  readonly forgotten: boolean | "rows";
  /** The secret of a node that has none configured: 32 random bytes, created on first use and stored (mode 0600). */
  ownSecret(): Uint8Array;
  /**
   * Backs up the open database to `into`, or to a new directory under `backups`, one backup at a time. `commitNow` is
   * called first, so that the backup has the writes of the open transaction. It returns false if that stays open.
   * @throws DataDirectoryError
   */
  backup(version: string, commitNow: () => boolean, into?: string): Promise<BackedUp>;
  /** As BackupsDirectory.removeUnfinished. A machine's member must leave that to its supervisor. */
  removeUnfinishedBackups(): Promise<void>;
  /** Calls `failStop` if the path no longer leads to this directory. Every file operation by path does so too. */
  checkPath(): void;
  /** Closes the disk, if the store has not, and releases the lock. Idempotent. */
  close(): void;
  /** Closes as a crash would, and refuses all file access afterwards. Never throws, since the disk may be dead. */
  abandon(): void;
}

export interface BackedUp {
  readonly path: string;
  readonly manifest: Manifest;
}

type Space = DatabaseFileOptions["space"];

const SECRET_BYTES = 32;
const BIRTH_BYTES = 16;

/**
 * Creates, locks and opens a data directory.
 *
 * If the identity file expects a database that is empty, missing or damaged, the file is moved aside and a new one
 * starts rebuilding under a new actor id. A database that lost its newest commits is treated like a restored backup: it
 * rebuilds under a new actor id, with its rows in a side table. If some rows exist on no other node, a damaged database
 * stays in place, and the start either fails or drops the damaged meta rows. @throws DataDirectoryError
 */
export function openDataDirectory(options: DataDirectoryOptions): DataDirectory {
  const { path, files } = options;
  attempt(`create data directory ${path}`, "Choose another directory, or make it writable.", () =>
    files.makeDirectory(path),
  );
  // SQLite keeps the log beside the link's target, where the startup checks would not find it.
  if (files.isSymbolicLink(`${path}/gyre.db`)) {
    throw new DataDirectoryError(
      `Cannot use ${path}/gyre.db: it is a symbolic link. Move the whole directory, and pass its new path to --data.`,
    );
  }
  // The lock is a file, and may need space too.
  const lock = new DirectoryLock(options, () => spaceOf(options).reserve?.releaseForStart());
  try {
    const locked = { ...options, ...lock.access };
    const space = spaceOf(locked);
    space.reserve?.releaseForStart();
    return openLocked(locked, lock, space);
  } catch (error) {
    lock.release();
    throw error;
  }
}

function spaceOf(options: DataDirectoryOptions): Space {
  const { clock, files, random, logger, path, freeSpace, recentSpace, cores = 1 } = options;
  if (freeSpace === undefined) return {};
  const reserveBytes = reserveBytesOf(freeSpace().bytes, cores);
  return {
    reserve: new Reserve(files, random, `${path}/reserve`, reserveBytes),
    renewal: { clock, files, logger, cores, freeSpace: recentSpace ?? freeSpace },
  };
}

/** Large values must leave the database space to grow, or an upload that fills the disk would block small writes. */
function isNearlyFull({ freeSpace, cores = 1 }: DataDirectoryOptions, { reserve }: Space): boolean {
  if (freeSpace === undefined || reserve === undefined) return false;
  const { bytes, freeBytes } = freeSpace();
  return bytes > 0 && freeBytes < cores * reserve.bytes;
}

/** Older releases left the database and its damaged copies world-readable. */
function restrictDatabases({ path, files }: DataDirectoryOptions): void {
  attempt(`restrict access to ${path}`, "Make this user own its files.", () => {
    for (const name of files.list(path)) {
      if (name.startsWith("gyre.db")) files.closeToOthers(`${path}/${name}`);
    }
  });
}

/**
 * Releases up to 0.7.0 did not set `onlyCopy` when they restored. Until its first start, a restored directory has a
 * raised boot count and no `databaseBirth`. It counts as the only copy unless its layout proves otherwise.
 */
function markRestoredOnlyCopy(options: DataDirectoryOptions, file: IdentityFile): void {
  const { nodeId, boots, databaseBirth, onlyCopy } = file.identity;
  if (onlyCopy === true || databaseBirth !== undefined || boots < BOOTS_SKIPPED) return;
  const isOnlyCopy = fromMeta(options, "gyre.db", (meta) => options.isOnlyCopy?.(meta, nodeId));
  if (isOnlyCopy !== false) file.save({ onlyCopy: true });
}

function openLocked(
  options: DataDirectoryOptions,
  lock: DirectoryLock,
  space: Space,
): DataDirectory {
  const { path, files, random } = options;
  restrictDatabases(options);
  const valuesPath = pathOfValues(path, files);
  const file = new IdentityFile(options);
  settleOwner(options, file);
  markRestoredOnlyCopy(options, file);
  const highWater = attempt(
    `open ${path}/high-water`,
    "Make it readable and writable.",
    () => new HighWater(files, options.logger, `${path}/high-water`),
  );
  const search = new MissingValuesSearch(options, valuesPath);
  const { disk, state } = openDisk(options, file, highWater, { ...space, ...search.diskOptions });
  search.start();
  const valueFiles = files.valueFiles(valuesPath, options.durability === "power");
  const values = new KeptValues(valueFiles, () => disk.isTight || isNearlyFull(options, space));
  return {
    nodeId: file.identity.nodeId,
    get clusterId() {
      return file.identity.clusterId;
    },
    setClusterId: (clusterId) => file.save({ clusterId }),
    setOnlyCopy: (isOnlyCopy) => {
      if (file.isWritten && isOnlyCopy === (file.identity.onlyCopy === true)) return;
      file.save({ onlyCopy: isOnlyCopy || undefined });
    },
    disk,
    values,
    missingValues: search,
    incarnation: file.identity.boots,
    forgotten: state === "behind" ? "rows" : mayHaveForgotten(state),
    ...(options.freeSpace !== undefined && { freeSpace: options.recentSpace ?? options.freeSpace }),
    ownSecret: () => ownSecret(files, random, `${path}/secret`),
    ...backupsOf(options, file, disk, values),
    checkPath: lock.check,
    ...endings(options, lock, disk, () => {
      search.stop();
      highWater.close();
    }),
  };
}

function backupsOf(
  options: DataDirectoryOptions,
  file: IdentityFile,
  disk: SqliteDisk,
  values: KeptValues,
): Pick<DataDirectory, "backup" | "removeUnfinishedBackups"> {
  const { clock, path } = options;
  const directory = new BackupsDirectory({ ...options, maker: () => file.identity.nodeId });
  let backingUp = false;
  const backup: DataDirectory["backup"] = async (version, commitNow, into) => {
    if (backingUp) throw new DataDirectoryError("Cannot back up now: another backup is running");
    backingUp = true;
    const endKeeping = values.keep();
    const backupTo: SqliteDisk["backupTo"] = async (copy, proceed) => {
      while (!commitNow()) await sleep(clock, COMMIT_RETRY_MS);
      await disk.backupTo(copy, proceed);
    };
    const fill = (target: string): Promise<Manifest> =>
      makeBackup({
        ...options,
        ...file.identity,
        version,
        nowMs: clock.wallMs(),
        target,
        data: path,
        source: { backupTo },
        running: { isDiskFull: () => disk.isTight },
        withSecret: false,
        onProgress: () => nextTurn(clock),
      });
    try {
      if (into === undefined) return await directory.add(fill);
      return { path: into, manifest: await fill(into) };
    } finally {
      await endKeeping();
      backingUp = false;
    }
  };
  return { backup, removeUnfinishedBackups: () => directory.removeUnfinished() };
}

function endings(
  { path, logger }: DataDirectoryOptions,
  lock: DirectoryLock,
  disk: SqliteDisk,
  closeOthers: () => void,
): Pick<DataDirectory, "close" | "abandon"> {
  let isClosed = false;
  const end = (how: "close" | "abandon"): void => {
    if (isClosed) return;
    isClosed = true;
    try {
      disk[how]();
    } catch (error) {
      // The connection is closed, and only the cleanup of files was refused.
      if (!(error instanceof DirectoryLostError)) throw error;
    } finally {
      closeOthers();
      lock.release();
    }
  };
  return {
    close: () => end("close"),
    abandon: () => {
      lock.revoke();
      try {
        end("abandon");
      } catch (error) {
        logger.warn("directory-not-released", { path, reason: String(error) });
      }
    },
  };
}

function openDisk(
  options: DataDirectoryOptions,
  identityFile: IdentityFile,
  highWater: HighWater,
  space: Space,
): OpenedDatabase {
  const open = (damage: string | null): OpenedDatabase =>
    openDatabase({ ...options, space }, identityFile, highWater, damage);
  try {
    try {
      return open(null);
    } catch (error) {
      // With damage, every later start would fail in the same way.
      return open(damageBehind(options, error));
    }
  } catch (error) {
    highWater.close();
    throw error;
  }
}

function openDatabase(
  options: DatabaseFileOptions,
  identityFile: IdentityFile,
  highWater: HighWater,
  damage: string | null,
): OpenedDatabase {
  const { identity } = identityFile;
  let disk: SqliteDisk | null = null;
  try {
    const file = new DatabaseFile(options, identity, highWater, (database) =>
      identityFile.save({ database }),
    );
    const opened = file.open(identity.database, damage);
    disk = opened.disk;
    attempt(`write to database ${options.path}/gyre.db`, "Free some disk space.", () =>
      // The mark records a fully synced commit only under `durability=process`, so the last run may have used that.
      prepareDisk(opened.disk, identity.nodeId, opened.state, options, highWater.foundFull > 0),
    );
    file.scheduleRequestedScrub(disk);
    highWater.write(disk.lastCommit);
    identityFile.save({
      database: "ready",
      boots: identityFile.identity.boots + 1,
      databaseBirth: birthOf(disk),
    });
    file.started(opened.state);
    return opened;
  } catch (error) {
    // Keep the unclean-stop state for the next start to act on.
    disk?.abandon();
    throw error;
  }
}

function mayHaveForgotten(state: DatabaseState): boolean {
  return state !== "none" && state !== "ready";
}

/** Writes the meta rows that must exist before the database is used. */
function prepareDisk(
  disk: SqliteDisk,
  owner: NodeId,
  state: DatabaseState,
  { durability, random, trustMeta = [] }: DataDirectoryOptions,
  wasProcessDurable: boolean,
): void {
  const forgotten = mayHaveForgotten(state);
  disk.begin(true);
  disk.setMeta(NODE_META, utf8Encode(owner));
  if (disk.getMeta(BIRTH_META) === undefined) disk.setMeta(BIRTH_META, random.bytes(BIRTH_BYTES));
  if (forgotten) disk.setMeta(REBUILDING_META, new Uint8Array([1]));
  // Delete them now: if this start fails later, the next one finds the database ready.
  if (forgotten && state !== "behind") for (const name of trustMeta) disk.deleteMeta(name);
  // A power cut may also have undone acknowledged commits. Their dots must never be minted again.
  const mayLackCommits = disk.uncleanStop && (durability === "process" || wasProcessDurable);
  if (forgotten || mayLackCommits) disk.deleteMeta(ACTOR_META);
  disk.commit();
}

function ownSecret(files: Files, random: Random, file: string): Uint8Array {
  const stored = attempt(`read ${file}`, "Make it readable for this user.", () => files.read(file));
  if (stored === undefined) {
    const fresh = random.bytes(SECRET_BYTES);
    attempt(`write ${file}`, "Make the directory writable.", () => files.write(file, fresh));
    return fresh;
  }
  if (stored.length === SECRET_BYTES) return stored;
  throw new DataDirectoryError(
    `Cannot use secret ${file}: it has ${counted(stored.length, "byte")} instead of ${SECRET_BYTES}. Restore it from a backup.`,
  );
}
