/** Starts a node's storage on what a crash has left, and reads it. */
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Hasher } from "../../../src/core/base/hasher.ts";
import type { Files } from "../../../src/env/files.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../src/env/sqlite.ts";
import { IDENTITY_FILES } from "../../../src/storage/directory/identity-file.ts";
import { openTestDirectory } from "../../support/data-directories.ts";
import { storeOver } from "../../support/store-bench.ts";
import { unsyncedFiles } from "./watched-files.ts";
import { withoutFsyncs } from "./watched-sqlite.ts";
import { contentOf } from "./writes.ts";

/** The high-water mark is never synced. Its newest value is the one that asks most of the database. */
const SMALL_FILES = [...IDENTITY_FILES, "high-water"];

export interface System {
  readonly driver: SqliteDriver;
  readonly files: Files;
  readonly hasher: Hasher;
}

/** What the node then holds, or why it does not simply go on. */
export type Recovered = { readonly content: string } | { readonly damage: string };

/** `running` is the directory of the process that crashes. `scratch` is replaced. */
export function recover(
  system: System,
  { running, scratch }: { readonly running: string; readonly scratch: string },
  database: Buffer,
  log: Buffer,
): Recovered {
  rmSync(scratch, { recursive: true, force: true });
  mkdirSync(scratch);
  for (const name of SMALL_FILES)
    writeFileSync(join(scratch, name), readFileSync(join(running, name)));
  writeFileSync(join(scratch, "gyre.db"), database);
  writeFileSync(join(scratch, "gyre.db-wal"), log);
  try {
    return start(system, scratch);
  } catch (error) {
    return { damage: String(error) };
  }
}

function start({ driver, files, hasher }: System, path: string): Recovered {
  const connections: SqliteDatabase[] = [];
  const open: SqliteDriver["open"] = (file, options) => {
    const database = driver.open(file, { readOnly: options?.readOnly === true });
    const exec = database.exec.bind(database);
    database.exec = (sql) => exec(withoutFsyncs(sql));
    connections.push(database);
    return database;
  };
  const unsynced = unsyncedFiles(files);
  const directory = openTestDirectory({ name: driver.name, open }, path, "power", unsynced);
  try {
    const complaints = directory.logger.lines.filter(({ level }) => level !== "info");
    if (complaints.length > 0 || directory.forgotten !== false)
      return { damage: `the start logs ${complaints.map(({ event }) => event).join(", ")}` };
    const verdict = connections.at(-1)?.prepare("PRAGMA integrity_check").get();
    if (verdict?.["integrity_check"] !== "ok") return { damage: JSON.stringify(verdict) };
    return { content: contentOf(storeOver(hasher, directory.disk)) };
  } finally {
    directory.close();
  }
}
