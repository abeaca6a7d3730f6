import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../runtimes/system/system-random.ts";
import type { Files } from "../../src/env/files.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { openData } from "../../src/offline/open-data.ts";
import type { DataDirectory } from "../../src/storage/directory/data-directory.ts";
import type { DataDirectoryOptions } from "../../src/storage/directory/data-directory-options.ts";
import { createTestHasher } from "./hasher.ts";
import { recordingLogger, TurnClock } from "./store-bench.ts";

const hasher = await createTestHasher();

export interface OpenedDirectory extends DataDirectory {
  readonly logger: ReturnType<typeof recordingLogger>;
}

/** A data directory on the real file system. */
export function openTestDirectory(
  driver: SqliteDriver,
  path: string,
  durability: "power" | "process" = "power",
  files: Files = createSystemFiles(driver),
  freeSpace?: DataDirectoryOptions["freeSpace"],
): OpenedDirectory {
  const logger = recordingLogger();
  const directory = openData({
    path,
    files,
    driver,
    random: createSystemRandom(),
    // Backups yield to the event loop, which is the real one here.
    clock: Object.assign(new TurnClock(), {
      endOfTurn: (act: () => void) => void setImmediate(act),
    }),
    logger,
    durability,
    hasher,
    ...(freeSpace !== undefined && { freeSpace }),
  });
  return Object.assign(Object.create(directory), { logger }) as OpenedDirectory;
}

/** The SHA-256 of every file below `path`. Reading them drops this process's locks on them. */
export function contentsOf(path: string): Record<string, string> {
  const names = readdirSync(path, { recursive: true, encoding: "utf8" }).sort();
  const sumOf = (file: string): string =>
    statSync(file).isFile() ? createHash("sha256").update(readFileSync(file)).digest("hex") : "";
  return Object.fromEntries(names.map((name) => [name, sumOf(join(path, name))]));
}

/**
 * For a directory that many tests start from and that is slow to build. The first call of the returned function runs
 * `build`, which must leave a closed directory without subdirectories at `path`. Later calls write the same files
 * again.
 */
export function builtOnce(build: () => void): (path: string) => void {
  let files: (readonly [name: string, bytes: Uint8Array])[] | undefined;
  return (path) => {
    rmSync(path, { recursive: true, force: true });
    if (files === undefined) {
      build();
      files = readdirSync(path)
        .sort()
        .map((name) => [name, readFileSync(join(path, name))]);
      return;
    }
    mkdirSync(path);
    for (const [name, bytes] of files) writeFileSync(join(path, name), bytes);
  };
}
