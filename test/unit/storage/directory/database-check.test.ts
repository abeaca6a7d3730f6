/** Only a check gives a database up or clears a marker. failed-reads.slow.test.ts has the reads that really fail. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { DamagedRowError } from "../../../../src/env/disk.ts";
import type { Files } from "../../../../src/env/files.ts";
import { type SqliteDriver, SqliteError } from "../../../../src/env/sqlite.ts";
import { backupData, verdictOf, verifyData } from "../../../../src/offline/data-tools.ts";
import { checkDatabase } from "../../../../src/storage/directory/database-check.ts";
import { contentsOf, openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { storeOver, TurnClock } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const MALFORMED = new SqliteError("corrupt", "database disk image is malformed");
const onProgress = (): Promise<void> => Promise.resolve();
let temporary: TemporaryDirectory;
let path: string;
beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

const file = (name: string): string => join(path, name);

/** `before` runs before each statement, and may throw. */
function watched(
  driver: SqliteDriver,
  before: (sql: string, isReadOnly: boolean) => void,
): SqliteDriver {
  const open: SqliteDriver["open"] = (name, options) => {
    const database = driver.open(name, options);
    const run = <T>(sql: string, act: () => T): T => {
      before(sql, options?.readOnly === true);
      return act();
    };
    return {
      exec: (sql) => run(sql, () => database.exec(sql)),
      prepare: (sql) => {
        const statement = database.prepare(sql);
        return {
          run: (...values) => run(sql, () => statement.run(...values)),
          get: (...values) => run(sql, () => statement.get(...values)),
          all: (...values) => run(sql, () => statement.all(...values)),
        };
      },
      backupTo: (to) => run("backup", () => database.backupTo(to)),
      close: () => database.close(),
      abandon: () => database.abandon(),
    };
  };
  return { name: driver.name, open };
}

for (const driver of await sqliteDrivers()) {
  const files = createSystemFiles(driver);
  const badSector: Files = {
    ...files,
    readPart: (name, from, bytes) => {
      if (name.endsWith("gyre.db") && bytes > 100) throw new Error("EIO: i/o error, read");
      return files.readPart(name, from, bytes);
    },
  };
  const failingCheck = watched(driver, (sql) => {
    if (sql.includes("integrity_check")) throw MALFORMED;
  });

  function fill(end: "close" | "abandon" = "close"): void {
    const directory = openTestDirectory(driver, path);
    const { write, store } = storeOver(hasher, directory.disk);
    write("key", "value");
    store.syncNow();
    directory[end]();
  }

  describe(`with ${driver.name}`, () => {
    test("an error is damage only if it recurs while plain reads succeed", () => {
      fill();
      const parts = { path, hasher, driver: failingCheck };
      expect(checkDatabase({ ...parts, files }).state).toBe("damaged");
      expect(checkDatabase({ ...parts, files: badSector })).toEqual({
        state: "unknown",
        reason: expect.stringContaining("EIO"),
      });
    });

    test.each([
      ["gyre.db.condemned", "database disk image is malformed"],
      ["gyre.db.last-exit", '{"symptom":"malformed","atMs":0,"stage":"failed"}'],
      ["gyre.db.last-exit", '{"symptom":"malformed","atMs":0,"stage":"replacement-failed"}'],
    ])(
      "%s with %s stays while the check cannot tell, and costs no sound database",
      (name, text) => {
        fill();
        writeFileSync(file(name), text);
        const before = contentsOf(path);
        expect(() => openTestDirectory(failingCheck, path, "power", badSector)).toThrow(
          /Cannot tell whether.*EIO/,
        );
        expect(contentsOf(path)).toEqual(before);
        const directory = openTestDirectory(driver, path);
        expect([directory.forgotten, directory.disk.usage().rows]).toEqual([false, 1]);
        directory.close();
        expect(existsSync(file(name)) && readFileSync(file(name), "utf8")).not.toBe(text);
      },
    );

    test("the only copy keeps its request for a check until one finds it sound", () => {
      fill();
      const first = openTestDirectory(driver, path);
      first.setOnlyCopy(true);
      first.disk.suspect?.();
      first.close();
      openTestDirectory(failingCheck, path).close();
      expect(existsSync(file("gyre.db.suspect"))).toBe(true);
      openTestDirectory(driver, path).close();
      expect(existsSync(file("gyre.db.suspect"))).toBe(false);
    });

    test.each([MALFORMED, new SqliteError("io", "disk I/O error")])(
      "a row is not discarded after reads that failed with %s",
      (error) => {
        fill();
        let isFailing = false;
        const flaky = watched(driver, (sql) => {
          if (isFailing && sql.includes("FROM record")) throw error;
        });
        const directory = openTestDirectory(flaky, path);
        const { disk } = directory;
        const { values, key } = storeOver(hasher, disk);
        isFailing = true;
        expect(values("key")).toBe("unknown");
        isFailing = false;
        disk.begin();
        expect(() => disk.delete(1, key("key").bytes)).toThrow(DamagedRowError);
        disk.rollback();
        expect(values("key")).toEqual(["value"]);
        directory.close();
      },
    );

    test.each(["close", "abandon"] as const)(
      "verify, backup and the check work without shared memory, and change nothing, after %s",
      async (end) => {
        fill(end);
        const unmapped = watched(driver, (_sql, isReadOnly) => {
          if (isReadOnly) throw new SqliteError("io", "disk I/O error");
        });
        const world = { files, driver: unmapped, hasher, clock: new TurnClock() };
        const before = contentsOf(path);
        expect(checkDatabase({ ...world, path }).state).toBe("sound");
        expect(verdictOf((await verifyData(world, path, onProgress)).findings)).toBe("sound");
        const request = { data: path, target: join(temporary.path, "copy"), withSecret: false };
        expect((await backupData(world, request, onProgress)).rows).toBe(1);
        expect(contentsOf(path)).toEqual(before);
        expect(files.list(request.target)).toEqual(["gyre.db", "manifest.json"]);
      },
    );

    test("a backup of a database that cannot be checked does not call it damaged", async () => {
      fill();
      const world = { files: badSector, driver: failingCheck, hasher, clock: new TurnClock() };
      const request = { data: path, target: join(temporary.path, "copy"), withSecret: false };
      await expect(backupData(world, request, onProgress)).rejects.toThrow(
        /could not be checked.*EIO/,
      );
    });
  });
}

describe("a start without free inodes", () => {
  const mount = (at: string): boolean =>
    spawnSync("mount", ["-t", "tmpfs", "-o", "size=16m,nr_inodes=32", "none", at]).status === 0;
  const probe = temporaryDirectory();
  const CAN_MOUNT = mount(probe.path) && spawnSync("umount", [probe.path]).status === 0;
  probe.remove();

  test.skipIf(!CAN_MOUNT)(
    "names them, whichever file it cannot create, and loses nothing",
    async () => {
      mkdirSync(path);
      expect(mount(path)).toBe(true);
      try {
        for (const driver of await sqliteDrivers()) {
          const files = createSystemFiles(driver);
          openTestDirectory(driver, path).close();
          const others: string[] = [];
          expect(() => {
            for (;;) {
              writeFileSync(file(`other-${others.length}`), "");
              others.push(file(`other-${others.length}`));
            }
          }).toThrow("ENOSPC");
          // For the lock, the log, and the new identity file.
          for (const other of others.splice(0, 3)) {
            expect(() => openTestDirectory(driver, path)).toThrow(/no free inodes\. Remove/);
            files.remove(other);
          }
          const directory = openTestDirectory(driver, path);
          expect(directory.forgotten).toBe(false);
          directory.close();
          for (const other of others) files.remove(other);
        }
      } finally {
        spawnSync("umount", ["--lazy", path]);
      }
    },
  );
});
