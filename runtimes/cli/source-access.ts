/** Access to the stores that `gyre import` reads. SQLite and the Redis client load on first use. */
import { constants, existsSync } from "node:fs";
import { copyFile, mkdtemp, open, readdir, readFile, realpath, rm, stat } from "node:fs/promises";
import { tmpdir } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import type { SqliteDatabase, SqliteDriver } from "../../src/env/sqlite.ts";
import type {
  FolderEntry,
  PathFacts,
  SourceAccess,
  SqliteSnapshot,
} from "../../src/program/platform/source-access.ts";
import { named } from "./platform-files.ts";

const SQLITE_MAGIC = "SQLite format 3\0";

export function createSourceAccess(loadSqlite: () => Promise<SqliteDriver>): SourceAccess {
  return {
    inspect: async (path) => ({
      kind: await kindOf(path).catch(() => "other" as const),
      realPath: await realpath(path)
        .catch(async () => join(await realpath(dirname(path)), basename(path)))
        .catch(() => resolve(path)),
    }),
    listFolder: (path) => named("list", path, () => listFolder(path)),
    readFile: (path) => named("read", path, () => readFile(path)),
    openSqlite: async (path) => await openSnapshot(await loadSqlite(), path),
    connectRedis: async (server) =>
      await (await import("./redis-connection.ts")).connectRedis(server),
  };
}

async function kindOf(path: string): Promise<PathFacts["kind"]> {
  const information = await stat(path);
  if (!information.isFile()) return information.isDirectory() ? "folder" : "other";
  const file = await open(path, "r");
  try {
    const head = new Uint8Array(SQLITE_MAGIC.length);
    await file.read(head, 0, head.length, 0);
    return String.fromCharCode(...head) === SQLITE_MAGIC ? "sqlite" : "other";
  } finally {
    await file.close();
  }
}

async function listFolder(path: string): Promise<FolderEntry[]> {
  const entries = await readdir(path, { withFileTypes: true });
  // Sorted, so that an import reads its files in the same order on every file system.
  return entries
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .map((entry) => {
      if (entry.isDirectory()) return { name: entry.name, kind: "folder" };
      return { name: entry.name, kind: entry.isFile() ? "file" : "other" };
    });
}

/**
 * Even a read-only connection creates -wal and -shm files beside the database, and fails where it cannot. So only a
 * database that has them, and may be in use, is read in place. Any other is read from a private copy.
 */
async function openSnapshot(driver: SqliteDriver, path: string): Promise<SqliteSnapshot> {
  const folder = existsSync(`${path}-shm`) ? null : await mkdtemp(join(tmpdir(), "gyre-import-"));
  const opened = folder === null ? path : join(folder, "copy");
  let database: SqliteDatabase | undefined;
  const close = async (): Promise<void> => {
    database?.close();
    if (folder !== null) await rm(folder, { recursive: true, force: true });
  };
  try {
    for (const suffix of folder === null ? [] : ["", "-wal"]) {
      if (!existsSync(path + suffix)) continue;
      await named("copy", `${path + suffix} to ${tmpdir()}`, () =>
        copyFile(path + suffix, opened + suffix, constants.COPYFILE_FICLONE),
      );
    }
    database = driver.open(opened, { readOnly: true });
    // The first read fixes the snapshot and opens all files.
    database.exec("BEGIN; SELECT count(*) FROM sqlite_master");
    // Removing them now leaves no copy behind if the process is killed. Windows refuses until they are closed.
    if (folder !== null) await rm(folder, { recursive: true }).catch(() => undefined);
    return { database, close };
  } catch (error) {
    await close();
    throw error;
  }
}
