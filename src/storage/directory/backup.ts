import { isBytes } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import type { ClusterId, NodeId } from "../../core/base/ids.ts";
import { largeValueOf } from "../../core/records/large-value.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { Files } from "../../env/files.ts";
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";
import { RESTORED_META } from "../contract/meta-names.ts";
import { RESTORED_SIDE_TABLE } from "../contract/side-tables.ts";
import { isDamage } from "../repair/malformed-rows.ts";
import type { Durability } from "../tables/schema.ts";
import {
  BackupSpaceError,
  type BackupSpaceParts,
  refuseUnlessFits,
  stopIfSpaceIsNeeded,
} from "./backup-space.ts";
import { DataDirectoryError, failure } from "./data-directory-error.ts";
import type { DataDirectoryOptions } from "./data-directory-options.ts";
import {
  type BackedUpFile,
  encodeManifest,
  type Holdings,
  MANIFEST_FILE,
  type Manifest,
} from "./manifest.ts";
import { reading, readingAsync } from "./reading.ts";
import { valueFault } from "./value-check.ts";
import { VALUE_LIST_FILE, ValueListWriter } from "./value-list.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";
import { type DatabaseFigures, type Finding, verifyDatabase } from "./verify-database.ts";

const DATABASE_FILE = "gyre.db";
const SECRET_FILE = "secret";
/** Reading rows back takes no space, and a check after each slice would slow it. */
const SLICES_PER_SPACE_CHECK = 16;
/** Names the maker of a backup until its manifest is written (backups-directory.ts). */
export const UNFINISHED_FILE = "unfinished";

export interface BackupParts
  extends Pick<DataDirectoryOptions, "files" | "driver" | "hasher" | "holdingsOf">,
    Pick<BackupSpaceParts, "running"> {
  /** Gyre's version. */
  readonly version: string;
  readonly nowMs: number;
  readonly nodeId: NodeId;
  readonly clusterId: ClusterId | undefined;
  readonly boots: number;
  /** The data directory. REQUIRES: no large value in it is removed during the backup. */
  readonly data: string;
  /** The node's durability, if it is known. Only `power` has synced the files of large values. */
  readonly durability?: Durability;
  /** The open connection to its database. */
  readonly source: Pick<SqliteDatabase, "backupTo">;
  /** A directory that is empty or does not exist yet. */
  readonly target: string;
  /** Whether to include the data directory's `secret`. */
  readonly withSecret: boolean;
  readonly onProgress: (rowsDone: number, rowsTotal: number) => Promise<void>;
}

/** The copy failed verification. It is kept for inspection. */
class UnsoundBackupError extends DataDirectoryError {}

/**
 * Writes a consistent copy of one node's database and its large values. Every row and value is read back before the
 * manifest is written. SQLite's check of the structure cannot yield, so it is left to the restore (restore-repair.ts).
 * @throws DataDirectoryError. The target is then unchanged, unless the copy failed verification.
 */
export async function makeBackup(parts: BackupParts): Promise<Manifest> {
  const { files, target } = parts;
  await prepareTarget(files, target);
  await refuseUnlessFits(parts, [parts.data]);
  try {
    return await fill(parts);
  } catch (error) {
    if (!(error instanceof UnsoundBackupError)) {
      for (const name of contentsOf(files, target))
        await files.removeDirectory(`${target}/${name}`);
    }
    throw error;
  }
}

/** Creates the directory of a backup. @throws DataDirectoryError unless it is empty and will last. */
export async function prepareTarget(files: Files, target: string): Promise<void> {
  const fault = files.destinationFault(target);
  if (fault !== null) throw new DataDirectoryError(`Cannot back up to ${target}: ${fault}.`);
  try {
    await files.makeDirectoryAsync(target);
  } catch (error) {
    throw failure(`create ${target}`, "Choose another directory.", error);
  }
  if (contentsOf(files, target).length > 0) {
    throw new DataDirectoryError(
      `Cannot back up to ${target}: it is not empty. Choose another one.`,
    );
  }
}

function contentsOf(files: Files, target: string): string[] {
  return files.list(target).filter((name) => name !== UNFINISHED_FILE);
}

async function fill(parts: BackupParts): Promise<Manifest> {
  const { files, source, target, data } = parts;
  const copy = `${target}/${DATABASE_FILE}`;
  const proceed = (): Promise<void> => stopIfSpaceIsNeeded(parts, data);
  try {
    await source.backupTo(copy, proceed);
    await files.syncAsync(copy);
  } catch (error) {
    if (error instanceof SqliteError && error.cause instanceof BackupSpaceError) throw error.cause;
    throw failure(
      `copy the database to ${copy}`,
      isDamage(error)
        ? "A read has failed, or the database is damaged: `gyre verify` tells which."
        : "Free some space, or choose another disk.",
      error,
    );
  }
  refuseIfRestoring(parts, copy);
  const large = files.valueFiles(`${target}/${VALUES_DIRECTORY}`, true);
  const taken = new BackedUpValues(parts, (sibling) => valueFault(parts.hasher, large, sibling));
  const figures = await readBack(parts, copy, taken);
  const values = await taken.end();
  const holdings = readHoldings(parts, copy);
  const names = [DATABASE_FILE];
  if (values !== undefined) names.push(VALUE_LIST_FILE);
  if (parts.withSecret && files.exists(`${data}/${SECRET_FILE}`)) {
    await files.copy(`${data}/${SECRET_FILE}`, `${target}/${SECRET_FILE}`);
    names.push(SECRET_FILE);
  }
  const listed: BackedUpFile[] = [];
  for (const name of names) {
    const file = `${target}/${name}`;
    const sha256 = await files.sha256(file, proceed);
    listed.push({ name, bytes: files.sizeBytes(file) ?? 0, sha256 });
  }
  const manifest: Manifest = {
    gyre: parts.version,
    createdAtMs: Math.floor(parts.nowMs),
    nodeId: parts.nodeId,
    clusterId: parts.clusterId,
    boots: parts.boots,
    sequence: figures.sequence,
    rows: figures.rows,
    files: listed,
    ...(values !== undefined && { values }),
    ...(holdings !== undefined && { holdings }),
  };
  await files.writeAsync(`${target}/${MANIFEST_FILE}`, encodeManifest(manifest));
  return manifest;
}

/** Saves reading a copy that would be refused. It uses an index, so if it meets damage the read-back decides. */
function refuseIfRestoring(parts: BackupParts, copy: string): void {
  const isUndecided = (database: SqliteDatabase): boolean =>
    database.prepare("SELECT 1 FROM meta WHERE name = ?").get(RESTORED_META) !== undefined ||
    database.prepare("SELECT 1 FROM aside WHERE shelf = ? LIMIT 1").get(RESTORED_SIDE_TABLE) !==
      undefined;
  try {
    if (reading(parts, copy, isUndecided)) throw undecidedError();
  } catch (error) {
    if (!isDamage(error)) throw error;
  }
}

/**
 * A restored node keeps rows in a side table until their other owners respond. The backup does not verify those rows,
 * and a second restore would confuse such a row with the node's newer row for the same key.
 */
function undecidedError(): DataDirectoryError {
  return new DataDirectoryError(
    "Cannot back up now: the node was restored, and some of its rows still await confirmation by their other owners. " +
      "Try again when `restoredRows` of `/v1/cluster` is 0, and keep the backup that it was restored from until then.",
  );
}

/** Reads the copy, because the node's layout may have changed since. */
function readHoldings(parts: BackupParts, copy: string): Holdings | undefined {
  return reading(parts, copy, (database) => {
    const select = database.prepare("SELECT value FROM meta WHERE name = ?");
    const get = (name: string): Uint8Array | undefined => {
      const value = select.get(name)?.["value"];
      return isBytes(value) ? value : undefined;
    };
    return parts.holdingsOf?.({ get }, parts.nodeId);
  });
}

/** @throws UnsoundBackupError if the node's files or the backup's disk are damaged. */
async function readBack(
  parts: BackupParts,
  copy: string,
  values: BackedUpValues,
): Promise<DatabaseFigures> {
  const { hasher, data } = parts;
  const faults: Finding[] = [];
  let slices = 0;
  let figures: DatabaseFigures | null = null;
  try {
    figures = await readingAsync(parts, copy, (database) =>
      verifyDatabase({
        database,
        hasher,
        onFinding: (finding) => {
          if (finding.kind === "damage") faults.push(finding);
        },
        onProgress: async (rowsDone, rowsTotal) => {
          if (slices++ % SLICES_PER_SPACE_CHECK === 0) await stopIfSpaceIsNeeded(parts, data);
          await parts.onProgress(rowsDone, rowsTotal);
        },
        onSideRow: (sideTable) => {
          if (sideTable === RESTORED_SIDE_TABLE) throw undecidedError();
        },
        valueFault: async (sibling) => {
          await stopIfSpaceIsNeeded(parts, data);
          return await values.take(sibling);
        },
        structure: false,
      }),
    );
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    faults.push({ kind: "damage", where: DATABASE_FILE, what: error.message });
  }
  const [fault] = faults;
  if (fault === undefined && figures !== null) return figures;
  throw new UnsoundBackupError(
    `Cannot verify the backup ${copy}: ${counted(faults.length, "fault")}, the first in ${fault?.where}: ${fault?.what}. ` +
      "It has no manifest, and cannot be restored. Run `gyre verify` to check the node's own files.",
  );
}

/** Adds the large values that the database copy references to a backup. On the node's own disk they use no space. */
class BackedUpValues {
  readonly #files: Files;
  readonly #from: string;
  readonly #to: string;
  readonly #list: ValueListWriter;
  readonly #faultOf: (sibling: Sibling) => Promise<string | null>;
  readonly #areSynced: boolean;
  #count = 0;
  #bytes = 0;

  /** @param faultOf checks a value's file in the backup, and returns its fault or null. */
  constructor(
    { files, data, target, durability }: BackupParts,
    faultOf: (sibling: Sibling) => Promise<string | null>,
  ) {
    this.#files = files;
    this.#from = `${data}/${VALUES_DIRECTORY}`;
    this.#to = `${target}/${VALUES_DIRECTORY}`;
    this.#list = new ValueListWriter(files, `${target}/${VALUE_LIST_FILE}`);
    this.#faultOf = faultOf;
    this.#areSynced = durability === "power";
  }

  /** Returns the value's fault, or null. REQUIRES: a large value. @throws DataDirectoryError if the copy fails. */
  async take(sibling: Sibling): Promise<string | null> {
    const name = largeValueOf(sibling)?.name ?? "";
    const file = `${this.#to}/${name}`;
    // Several rows may reference one file, such as a fallback's hint and the node's own row.
    if (this.#files.exists(file)) return null;
    try {
      if (this.#count === 0) await this.#files.makeDirectoryAsync(this.#to);
      if (this.#files.exists(`${this.#from}/${name}`)) {
        await this.#files.share(`${this.#from}/${name}`, file);
        // A hard link is only as durable as the node's own file.
        if (!this.#areSynced) await this.#files.syncAsync(file);
      }
    } catch (error) {
      throw failure(`copy a value to ${file}`, "Free some space, or choose another disk.", error);
    }
    const fault = await this.#faultOf(sibling);
    if (fault !== null) return fault;
    this.#list.add({ name, sha256: await this.#files.sha256(file) });
    this.#count++;
    this.#bytes += this.#files.sizeBytes(file) ?? 0;
    return null;
  }

  /** Resolves once the files are durable. Undefined if there are none. */
  async end(): Promise<Manifest["values"]> {
    if (this.#count === 0) return undefined;
    await this.#list.end();
    await this.#files.syncDirectory(this.#to);
    return { count: this.#count, bytes: this.#bytes };
  }
}
