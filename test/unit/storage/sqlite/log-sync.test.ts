/** The fsyncs of a real data directory's log. */
import { afterEach, beforeEach, expect, test } from "bun:test";
import { cpSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { BackgroundSync } from "../../../../src/env/disk.ts";
import type { Files, SyncedFile } from "../../../../src/env/files.ts";
import { decodeHighWater } from "../../../../src/storage/directory/high-water.ts";
import { RenewableDatabase } from "../../../../src/storage/space/renewable-database.ts";
import { LogSync } from "../../../../src/storage/sqlite/log-sync.ts";
import { type OpenedDirectory, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const driver = await systemDriver();
const hasher = await createTestHasher();
const system = createSystemFiles(driver);
let temporary: TemporaryDirectory;
let path: string;
beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

function commitInBackground({ disk }: OpenedDirectory): BackgroundSync {
  const background = disk.background as BackgroundSync;
  background.begin();
  disk.setMeta("name", Uint8Array.of(1));
  disk.commit();
  return background;
}

test("the high-water mark counts a commit only when its fsync has ended", async () => {
  const directory = openTestDirectory(driver, path);
  const mark = (): number => decodeHighWater(readFileSync(join(path, "high-water")));
  const before = mark();
  const background = commitInBackground(directory);
  const synced = new Promise((done) => background.sync(done));
  commitInBackground(directory);
  expect(mark()).toBe(before);
  expect(await synced).toBe(null);
  expect(mark()).toBe(before + 1);
  background.syncNow();
  expect(mark()).toBe(before + 2);
  directory.close();
});

test("an fsync that is under way when the directory closes ends without an error", async () => {
  const directory = openTestDirectory(driver, path);
  const background = commitInBackground(directory);
  const synced = new Promise((done) => background.sync(done));
  directory.close();
  expect(await synced).toBe(null);
  expect(directory.logger.lines).toEqual([]);
});

test("a start after a kill writes the log again before it opens the database for writing", () => {
  const running = openTestDirectory(driver, path);
  commitInBackground(running);
  const killed = join(temporary.path, "killed");
  cpSync(path, killed, { recursive: true, filter: (name) => basename(name) !== "lock" });
  running.close();
  const steps: string[] = [];
  const files: Files = {
    ...system,
    rewrite: (name) => void steps.push(`rewrite ${basename(name)}`),
  };
  const open: typeof driver.open = (name, options) => {
    steps.push(`${options?.readOnly === true ? "read" : "open"} ${basename(name)}`);
    return driver.open(name, options);
  };
  openTestDirectory({ ...driver, open }, killed, "power", files).close();
  expect(steps.slice(0, 3)).toEqual(["read gyre.db", "rewrite gyre.db-wal", "open gyre.db"]);
});

test("a start gives up the reserve if writing the log again needs space, and fails if that does not help", () => {
  const running = openTestDirectory(driver, path);
  commitInBackground(running);
  const killed = join(temporary.path, "killed");
  cpSync(path, killed, { recursive: true, filter: (name) => basename(name) !== "lock" });
  running.close();
  const failing = (isFull: () => boolean): Files => ({
    ...system,
    rewrite: (name) => {
      if (isFull()) throw new Error("ENOSPC");
      system.rewrite(name);
    },
  });
  expect(() =>
    openTestDirectory(
      driver,
      killed,
      "power",
      failing(() => true),
    ),
  ).toThrow("ENOSPC");
  const reserve = join(killed, "reserve");
  system.append(reserve, new Uint8Array(4_096));
  const freeSpace = () => ({ bytes: 2 ** 30, freeBytes: 2 ** 29 });
  openTestDirectory(
    driver,
    killed,
    "power",
    failing(() => system.exists(reserve)),
    freeSpace,
  ).close();
  expect(system.exists(reserve)).toBe(false);
});

test("SQLite syncs each commit itself if the runtime cannot, and none with durability=process", () => {
  const { openSynced: _, ...weak } = system;
  for (const [durability, files] of [["power", weak] as const, ["process", system] as const]) {
    const directory = openTestDirectory(driver, path, durability, files);
    expect(directory.disk.background).toBeUndefined();
    directory.close();
  }
});

test("only commits in the background skip SQLite's fsync, and a new connection's log is the one that is synced", () => {
  const file = join(temporary.path, "gyre.db");
  const open = (): ReturnType<typeof driver.open> => {
    const opened = driver.open(file);
    opened.exec("PRAGMA journal_mode=WAL; PRAGMA synchronous=FULL; PRAGMA user_version=1");
    return opened;
  };
  const database = new RenewableDatabase(open());
  const logs: { isClosed: boolean; syncs: number }[] = [];
  const openLog = (): SyncedFile => {
    expect(statSync(`${file}-wal`).isFile()).toBe(true);
    const log = { isClosed: false, syncs: 0 };
    logs.push(log);
    const close = (): void => void Object.assign(log, { isClosed: true });
    return { sync: () => void log.syncs++, syncNow: () => void log.syncs++, close };
  };
  const sync = new LogSync(database, { durability: "power", hasher, openLog });
  const levels = (["background", "full", "background", "usual"] as const).map((mode) => {
    sync.use(mode);
    return database.prepare("PRAGMA synchronous").get()?.["synchronous"];
  });
  expect(levels).toEqual([1, 2, 1, 2]);
  database.renew(open);
  sync.use("background");
  sync.syncNow();
  expect(logs).toEqual([
    { isClosed: true, syncs: 0 },
    { isClosed: false, syncs: 1 },
  ]);
  database.close();
});
