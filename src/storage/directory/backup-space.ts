/** Keeps a backup from filling its disk, which may be the one that the node's clients write to. */
import type { DiskSpace } from "../../env/disk.ts";
import type { Files } from "../../env/files.ts";
import { DataDirectoryError, failure } from "./data-directory-error.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

const MIB = 2 ** 20;
/** What the backup of a running node leaves free: enough for a full log and its checkpoint, and for some uploads. */
const SPARED_BYTES = 256 * MIB;
/** On a small disk it is at most 1/DISK_PARTS of that. */
const DISK_PARTS = 10;
const REMEDY = "Delete older backups, or choose another disk.";

export class BackupSpaceError extends DataDirectoryError {}

export interface BackupSpaceParts {
  readonly files: Files;
  /** The backup's directory, which exists. */
  readonly target: string;
  /** Absent if the node is stopped, and so needs no space. */
  readonly running?: {
    /** Whether a write of the node has found its disk full. Only that reveals a quota. */
    readonly isDiskFull?: () => boolean;
  };
}

/** Refuses a backup of these data directories that cannot fit. @throws BackupSpaceError */
export async function refuseUnlessFits(
  parts: BackupSpaceParts,
  directories: readonly string[],
): Promise<void> {
  const { files, target } = parts;
  let neededBytes = 0;
  for (const data of directories) {
    // Pages that are only in the log add little, and the checks during the copy cover them.
    neededBytes += files.sizeBytes(`${data}/gyre.db`) ?? 0;
    if (await areValuesCopied(files, data, target)) neededBytes += await bytesOfValues(files, data);
  }
  const space = await files.freeSpace(target);
  const sparedBytes = sparedBytesOf(parts, space);
  if (space.bytes === 0 || neededBytes + sparedBytes <= space.freeBytes) return;
  const spared = sparedBytes > 0 ? `, and must leave ${mebibytes(sparedBytes)} for clients` : "";
  throw new BackupSpaceError(
    `Cannot back up to ${target}: the backup needs ${mebibytes(neededBytes)}${spared}, ` +
      `but ${mebibytes(space.freeBytes)} are free. ${REMEDY}`,
  );
}

/** Call between the steps of a backup of `data`. @throws BackupSpaceError if the backup must give its space back. */
export async function stopIfSpaceIsNeeded(parts: BackupSpaceParts, data: string): Promise<void> {
  const { files, target, running } = parts;
  if (running === undefined) return;
  const space = await files.freeSpace(target);
  const isFull = running.isDiskFull?.() === true && isSameDisk(files, data, target);
  if (!isFull && space.freeBytes >= sparedBytesOf(parts, space)) return;
  const state = isFull ? "the disk is full" : `only ${mebibytes(space.freeBytes)} are left`;
  throw new BackupSpaceError(
    `Cannot finish the backup ${target}: ${state}, and clients need the space. ${REMEDY}`,
  );
}

/** Also on another device: the volumes of one pool, as in ZFS and Btrfs, share their free space. */
function sparedBytesOf({ running }: BackupSpaceParts, { bytes }: DiskSpace): number {
  return running === undefined ? 0 : Math.min(SPARED_BYTES, bytes / DISK_PARTS);
}

function isSameDisk(files: Files, a: string, b: string): boolean {
  const deviceOf = (path: string): string | undefined => files.idOf(path)?.split(":")[0];
  return deviceOf(a) === deviceOf(b);
}

/** Only an attempt tells: no hard link crosses two mounts of one device, and some file systems have none. */
async function areValuesCopied(files: Files, data: string, target: string): Promise<boolean> {
  const path = `${data}/${VALUES_DIRECTORY}`;
  for await (const name of files.valueFiles(path, true).names()) {
    try {
      return !(await files.canLink(`${path}/${name}`, `${target}/${name}`));
    } catch (error) {
      // A running member may have removed the value since it was listed.
      if (files.exists(`${path}/${name}`)) throw failure(`write to ${target}`, REMEDY, error);
    }
  }
  return false;
}

async function bytesOfValues(files: Files, data: string): Promise<number> {
  const path = `${data}/${VALUES_DIRECTORY}`;
  const values = files.valueFiles(path, true);
  let bytes = 0;
  for await (const name of values.names()) bytes += values.sizeBytes(name) ?? 0;
  return bytes;
}

function mebibytes(bytes: number): string {
  return `${(bytes / MIB).toFixed(1)} MiB`;
}
