/** Read-ahead on real files. Only another process can see whether SQLite still has its POSIX lock. */
import { afterAll, afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync, rmdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { createDriver } from "../../../runtimes/sqlite/sqlite-connection.ts";
import { openPageFile } from "../../../runtimes/system/page-file.ts";
import { createSystemFiles } from "../../../runtimes/system/system-files.ts";
import { createSystemRandom } from "../../../runtimes/system/system-random.ts";
import { parseNamespaceId } from "../../../src/core/base/ids.ts";
import { makeKey } from "../../../src/core/base/key.ts";
import type { Disk, ReadAheadMode } from "../../../src/env/disk.ts";
import type { PageFile } from "../../../src/env/files.ts";
import { IN_MEMORY, type SqliteDatabase } from "../../../src/env/sqlite.ts";
import { openData } from "../../../src/offline/open-data.ts";
import { RowReadAhead } from "../../../src/storage/read-ahead/row-read-ahead.ts";
import { openSqliteDisk } from "../../../src/storage/sqlite/open-sqlite-disk.ts";
import type { SqliteDisk } from "../../../src/storage/sqlite/sqlite-disk.ts";
import { startChild } from "../../support/child.ts";
import { createTestHasher } from "../../support/hasher.ts";
import {
  RUNTIME,
  systemDriver,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../support/sqlite-drivers.ts";
import { recordingLogger } from "../../support/store-bench.ts";
import { VirtualClock } from "../../support/virtual-clock.ts";

const hasher = await createTestHasher();
const driver = await systemDriver();
const files = createSystemFiles(driver);
const clock = new VirtualClock();
const KEY = makeKey(hasher, parseNamespaceId(1), "k");
const probe = startChild(fileURLToPath(new URL("./lock-probe-child.ts", import.meta.url)), []);
let directory: TemporaryDirectory;
let path: string;
let logger: ReturnType<typeof recordingLogger>;

beforeEach(() => {
  directory = temporaryDirectory();
  path = join(directory.path, "gyre.db");
  logger = recordingLogger();
});
afterEach(() => directory.remove());
afterAll(async () => {
  probe.process.stdin?.end();
  await probe.ended;
});

const events = (): string[] => logger.lines.map(({ event }) => event);

function lock(): Promise<string> {
  probe.process.stdin?.write(`${path}\n`);
  return probe.line();
}

test("a probe leaves out the wait for a core, where the system reports it", () => {
  writeFileSync(path, "page");
  const timeWith = (...waitedMs: (number | null)[]): number => {
    const file = openPageFile(path, () => waitedMs.shift() ?? null);
    try {
      return file.timeRead(0);
    } finally {
      file.close();
    }
  };
  expect(timeWith(5, 3_600_000)).toBe(0);
  expect(timeWith(3_600_000, null)).toBeLessThan(3_600_000);
});

/** Returns how many pages were read. */
async function readAhead(disk: Disk): Promise<number> {
  const before = disk.pages?.pagesRead ?? 0;
  await new RowReadAhead(disk, clock, () => false).rows([KEY], "read", (key) => key);
  return (disk.pages?.pagesRead ?? 0) - before;
}

test("a data directory that is always to read ahead keeps its lock, and warns on Deno instead of reading", async () => {
  const env = { files, driver, clock, logger, hasher, random: createSystemRandom() };
  const data = openData({
    ...env,
    path: directory.path,
    durability: "process",
    readAhead: "always",
  });
  const pages = await readAhead(data.disk);
  expect(await lock()).toBe("locked");
  expect([pages, events().includes("read-ahead-unavailable")]).toEqual(
    RUNTIME === "deno" ? [0, true] : [1, false],
  );
  data.close();
  expect(await lock()).toBe("free");
});

test("an abandoned connection that cannot be closed keeps its lock after read-ahead", async () => {
  // This hides that Bun can close without renaming the file.
  const renaming = createDriver("renaming", (file, readOnly) => driver.open(file, { readOnly }));
  const env = { files, clock, logger, hasher, random: createSystemRandom() };
  const data = openData({
    ...env,
    driver: renaming,
    path: directory.path,
    durability: "process",
    readAhead: "always",
  });
  await readAhead(data.disk);
  mkdirSync(`${path}.closing`);
  data.abandon();
  expect(await lock()).toBe("locked");
  rmdirSync(`${path}.closing`);
  driver.open(IN_MEMORY).close();
  expect(await lock()).toBe("free");
});

describe.skipIf(RUNTIME === "deno")("the descriptor for read-ahead", () => {
  let disk: SqliteDisk;
  let connection: SqliteDatabase;
  let freeBytes: number;
  let opened: { readonly inode: number; readonly file: PageFile }[];
  afterEach(() => disk.abandon());

  /** A file without a pointer map, whose pages are mostly free, is due for a renewal. */
  function openDisk(mode: ReadAheadMode, unusedBytes = 0): void {
    const old = driver.open(path);
    old.exec(`PRAGMA synchronous=OFF; PRAGMA auto_vacuum=NONE;
      CREATE TABLE x AS SELECT zeroblob(${unusedBytes}); DROP TABLE x`);
    old.close();
    freeBytes = 2 ** 40;
    opened = [];
    const open = (): PageFile => {
      const file = openPageFile(path);
      opened.push({ inode: statSync(path).ino, file });
      return file;
    };
    const connect = (file: string): SqliteDatabase => {
      connection = driver.open(file);
      return connection;
    };
    disk = openSqliteDisk({ ...driver, open: connect }, path, {
      durability: "process",
      hasher,
      renewal: {
        files: { ...files, syncAsync: () => Promise.resolve() },
        logger,
        clock,
        freeSpace: () => ({ bytes: 0, freeBytes }),
      },
      readAhead: { clock, mode, open },
    });
    disk.maintain();
  }

  test.each(["database-renewed", "database-not-renewed"])(
    "keeps the lock and follows the file: %s",
    async (end) => {
      openDisk("always", 10_000_000);
      expect(await readAhead(disk)).toBe(1);
      disk.tidy(16);
      expect(await lock()).toBe("locked");
      if (end === "database-not-renewed") freeBytes = 0;
      const underWay = readAhead(disk);
      while (disk.tidy(16)) await Promise.resolve();
      await underWay;
      expect(events()).toEqual(["database-renewal-began", end]);
      expect(await readAhead(disk)).toBe(1);
      expect(opened.at(-1)?.inode).toBe(statSync(path).ino);
      expect(await lock()).toBe("locked");
      disk.close();
      expect(await readAhead(disk)).toBe(0);
      for (const { file } of opened) expect(() => file.timeRead(0)).toThrow("closed");
    },
  );

  test("is not opened while reads are fast", async () => {
    openDisk("auto");
    disk.get(1, KEY.bytes);
    expect([await readAhead(disk), opened]).toEqual([0, []]);
  });

  // A failed query may roll the transaction back, and read-ahead ignores errors.
  test("is used without a query of the schema while a transaction is open", async () => {
    openDisk("always");
    await readAhead(disk);
    await clock.run(clock.monotonicMs() + 60_000);
    disk.begin();
    // A query would now find no root page.
    connection.exec("ALTER TABLE record RENAME TO hidden");
    expect(await readAhead(disk)).toBe(1);
  });
});
