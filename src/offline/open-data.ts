/** Opens a node's data. Separate from node.ts, which runs over any disk: the simulator has no files. */
import { BELONGS, DOCUMENT } from "../cluster/layout/layout-store.ts";
import { bytesToHex } from "../core/base/bytes.ts";
import { parseNodeId } from "../core/base/ids.ts";
import { DiskFullError } from "../env/disk.ts";
import type { Env } from "../env/env.ts";
import { IN_MEMORY, type SqliteDriver, SqliteError } from "../env/sqlite.ts";
import { type DataDirectory, openDataDirectory } from "../storage/directory/data-directory.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import type { DataDirectoryOptions } from "../storage/directory/data-directory-options.ts";
import { IDENTITY_FILES } from "../storage/directory/identity-file.ts";
import { openSqliteDisk } from "../storage/sqlite/open-sqlite-disk.ts";
import { holdingsOf, holdsOnlyCopy } from "./holdings.ts";
import { MemoryValueFiles } from "./memory-value-files.ts";
import type { NodeData } from "./node-data.ts";

/** Small files that a node never locks, so that it may read them to see whether its disk works. */
export const PROBED_FILES: readonly string[] = IDENTITY_FILES;

/** @throws DataDirectoryError with advice for the operator. */
export function openData(options: DataDirectoryOptions): DataDirectory {
  return openDataDirectory({
    ...options,
    vitalMeta: [DOCUMENT],
    trustMeta: [BELONGS],
    holdingsOf,
    isOnlyCopy: holdsOnlyCopy,
  });
}

/** Whether a start has failed because of the data directory. A start also reads and writes it after `openData`. */
export function isDataFault(error: unknown): boolean {
  return [DataDirectoryError, SqliteError, DiskFullError].some((kind) => error instanceof kind);
}

/** In-memory data for a short-lived node. */
export function openScratchData(
  driver: SqliteDriver,
  { hasher, random }: Pick<Env, "hasher" | "random">,
): NodeData {
  const disk = openSqliteDisk(driver, IN_MEMORY, { hasher, durability: "power" });
  return {
    nodeId: parseNodeId(bytesToHex(random.bytes(16))),
    clusterId: undefined,
    setClusterId: () => undefined,
    disk,
    values: new MemoryValueFiles(),
    incarnation: 1,
    forgotten: false,
    close: () => disk.close(),
  };
}
