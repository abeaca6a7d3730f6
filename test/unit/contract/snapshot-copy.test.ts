/** The contract of SqliteDatabase.backupTo (src/env/sqlite.ts), on real files. */
import { afterAll, afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  closeSync,
  copyFileSync,
  openSync,
  readFileSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { join } from "node:path";
import { DatabaseReader } from "../../../runtimes/sqlite/database-reader.ts";
import { SnapshotCopy } from "../../../runtimes/sqlite/snapshot-copy.ts";
import type { SqliteDatabase, SqliteDriver } from "../../../src/env/sqlite.ts";
import { configureConnection, PAGE_BYTES } from "../../../src/storage/tables/schema.ts";
import { startChild } from "../../support/child.ts";
import { failingFsync } from "../../support/failing-fsync.ts";
import { checkpoint, openShared, startThread } from "../../support/shared-database.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";

/** One page each, which makes four slices. */
const ROWS = 1000;
const CHECKPOINT = "PRAGMA wal_checkpoint(PASSIVE)";

const probe = startChild(join(import.meta.dirname, "../runtimes/lock-probe-child.ts"), []);
const opened: SqliteDatabase[] = [];
let temporary: TemporaryDirectory;
let file: string;
let target: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  file = join(temporary.path, "gyre.db");
  target = join(temporary.path, "copy.db");
});
afterEach(() => {
  for (const database of opened.splice(0)) database.close();
  temporary.remove();
});
afterAll(async () => {
  probe.process.stdin?.end();
  await probe.ended;
});

/** Leaves every row at version 1. The commit of the later half is only in the log. */
function fill(database: SqliteDatabase): SqliteDatabase {
  opened.push(database);
  database.exec(`CREATE TABLE item (id INTEGER PRIMARY KEY, version INTEGER, padding BLOB);
    WITH RECURSIVE n(id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < ${ROWS})
    INSERT INTO item SELECT id, id <= ${ROWS / 2}, randomblob(3000) FROM n`);
  database.prepare(CHECKPOINT).all();
  database.exec("UPDATE item SET version = 1 WHERE version = 0");
  return database;
}

function openFilled(driver: SqliteDriver): SqliteDatabase {
  const database = driver.open(file);
  configureConnection(database, "process");
  database.exec("PRAGMA synchronous=OFF");
  return fill(database);
}

function expectSnapshot(driver: SqliteDriver): void {
  const copy = driver.open(target);
  opened.push(copy);
  expect(copy.prepare("PRAGMA integrity_check").all()).toEqual([{ integrity_check: "ok" }]);
  const versions = copy.prepare("SELECT version, count(*) AS count FROM item GROUP BY 1").all();
  expect(versions).toEqual([{ version: 1, count: ROWS }]);
}

function shrink(database: SqliteDatabase): void {
  database.exec("DELETE FROM item WHERE id > 100");
  database.exec("PRAGMA incremental_vacuum");
}

// On Windows such a read fails. Here the page has contents, which show whether it was read.
test("a backup never reads the page that SQLite locks at 1 GiB", async () => {
  const lockPage = 2 ** 30 / PAGE_BYTES;
  const sparse = openSync(file, "w");
  const ones = new Uint8Array(5 * PAGE_BYTES).fill(1);
  writeSync(sparse, ones, 0, ones.length, (lockPage - 2) * PAGE_BYTES);
  closeSync(sparse);
  const reader = new DatabaseReader(file, PAGE_BYTES);
  const sumsFrom = async (first: number, pages: number): Promise<number[]> => {
    const bytes = new Uint8Array(pages * PAGE_BYTES).fill(9);
    await reader.readPages(first, bytes);
    return Array.from({ length: pages }, (_, page) =>
      bytes.subarray(page * PAGE_BYTES, (page + 1) * PAGE_BYTES).reduce((sum, byte) => sum + byte),
    );
  };
  expect(await sumsFrom(lockPage - 2, 2)).toEqual([PAGE_BYTES, PAGE_BYTES]);
  expect(await sumsFrom(lockPage - 1, 3)).toEqual([PAGE_BYTES, 0, PAGE_BYTES]);
  expect(await sumsFrom(lockPage, 4)).toEqual([0, PAGE_BYTES, PAGE_BYTES, 0]);
  expect(reader.readPage(lockPage).includes(1)).toBe(false);
  expect(reader.readPage(lockPage + 1).includes(0)).toBe(false);
  reader.close();
});

for (const driver of await sqliteDrivers({ ownsProcess: true })) {
  describe(`a backup with ${driver.name}`, () => {
    test("is the database as of its start, and leaves turns for commits and checkpoints", async () => {
      const database = openFilled(driver);
      const checkpointNow = database.prepare(CHECKPOINT);
      let isCopied = false;
      const copied = database.backupTo(target).finally(() => {
        isCopied = true;
      });
      let turns = 0;
      for (; !isCopied; turns++) {
        database.exec(`UPDATE item SET version = version + 1 WHERE id % 20 = ${turns % 20}`);
        checkpointNow.all();
        await new Promise((next) => setImmediate(next));
      }
      await copied;
      expect(turns).toBeGreaterThan(1);
      expectSnapshot(driver);
    });

    test("keeps the pages that a checkpoint cuts off the file", async () => {
      const database = openFilled(driver);
      const copied = database.backupTo(target);
      shrink(database);
      database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
      expect(statSync(file).size).toBeLessThan(200 * PAGE_BYTES);
      await copied;
      expectSnapshot(driver);
    });

    test("keeps the pages that a checkpoint on the thread overwrites", async () => {
      const { database, checkpointer } = openShared(driver, file);
      await startThread(checkpointer);
      const copied = fill(database).backupTo(target);
      database.exec("UPDATE item SET version = 2");
      const checkpointed = checkpoint(checkpointer);
      expect(checkpointer.wait()).toBeNull();
      await Promise.all([copied, checkpointed]);
      expectSnapshot(driver);
    });

    test("leaves out an open transaction that has spilled into the log", async () => {
      const database = openFilled(driver);
      const logBytes = statSync(`${file}-wal`).size;
      database.exec("PRAGMA cache_size=10; PRAGMA cache_spill=10; PRAGMA shrink_memory");
      database.exec("BEGIN; UPDATE item SET version = 2");
      expect(statSync(`${file}-wal`).size).toBeGreaterThan(logBytes);
      await database.backupTo(target);
      expectSnapshot(driver);
    });

    test("leaves out a commit whose last page was not written", async () => {
      const database = openFilled(driver);
      database.exec("UPDATE item SET version = 2");
      const crashed = join(temporary.path, "crashed.db");
      copyFileSync(file, crashed);
      const log = readFileSync(`${file}-wal`);
      writeFileSync(`${crashed}-wal`, log.fill(0x55, log.length - 100));
      const stopped = driver.open(crashed, { readOnly: true });
      opened.push(stopped);
      await stopped.backupTo(target);
      expectSnapshot(driver);
    });

    test("saves pages in the copy itself once its memory is used up", async () => {
      const database = openFilled(driver);
      const reader = new DatabaseReader(file, PAGE_BYTES);
      writeFileSync(target, "");
      const copy = new SnapshotCopy(reader, target, 10 * PAGE_BYTES);
      database.exec("UPDATE item SET version = 2 WHERE id % 3 = 0");
      copy.beforeCheckpoint();
      database.prepare(CHECKPOINT).all();
      expect(statSync(target).size).toBeGreaterThan(0);
      await copy.run();
      reader.close();
      expectSnapshot(driver);
    });

    test("ends with the error of its caller's check", async () => {
      let slices = 0;
      const proceed = (): Promise<void> =>
        ++slices < 3 ? Promise.resolve() : Promise.reject(new Error("injected"));
      await expect(openFilled(driver).backupTo(target, proceed)).rejects.toThrow("injected");
      expect(statSync(target).size).toBe(2 * 2 ** 20);
    });

    test("leaves the database locked", async () => {
      await openFilled(driver).backupTo(target);
      probe.process.stdin?.write(`${file}\n`);
      expect(await probe.line()).toBe("locked");
    });

    test.each(["close", "abandon"] as const)("fails after %s of its connection", async (end) => {
      const database = openFilled(driver);
      const copied = database.backupTo(target);
      database[end]();
      await expect(copied).rejects.toThrow("the database was closed");
    });

    test("fails with its fsync, and the next one succeeds", async () => {
      const database = openFilled(driver);
      const fsync = await failingFsync();
      try {
        fsync.failNext("file");
        await expect(database.backupTo(`${target}.failed`)).rejects.toThrow("injected");
      } finally {
        fsync.restore();
      }
      await database.backupTo(target);
      expectSnapshot(driver);
    });

    test("that cannot save a page fails, but the checkpoint does not", async () => {
      const database = openFilled(driver);
      database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
      const reader = new DatabaseReader(file, PAGE_BYTES);
      const copy = new SnapshotCopy(reader, target, 0);
      database.exec("UPDATE item SET version = 2");
      // The target does not exist yet, so the spill fails.
      copy.beforeCheckpoint();
      writeFileSync(target, "");
      await expect(copy.run()).rejects.toThrow("ENOENT");
      reader.close();
    });
  });
}
