/** A start repairs damage that has lost no row, and never takes a database that has lost one for repaired. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { Files } from "../../../../src/env/files.ts";
import {
  BACKUP_PASSES_META,
  RESTORED_MARK,
  RESTORED_META,
} from "../../../../src/storage/contract/meta-names.ts";
import { checkDatabase } from "../../../../src/storage/directory/database-check.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { damagePage, PAGE_DAMAGE, pagesBySort } from "../../../support/database-pages.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { sqliteDrivers, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { recordOf, type StoreBench, storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const KEYS = Array.from({ length: 300 }, (_, i) => `key-${i}`);
/** Some are too large for the page of their row. */
const textOf = (key: string): string => (key.endsWith("00") ? key.repeat(500) : key);
let temporary: ReturnType<typeof temporaryDirectory>;
let path: string;
let file: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
  file = join(path, "gyre.db");
});
afterEach(() => temporary.remove());

function readAll({ values }: StoreBench): void {
  expect(KEYS.map(values)).toEqual(KEYS.map((key) => [textOf(key)]));
}

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "a start with $name",
  ({ driver }) => {
    const files = createSystemFiles(driver);

    /** Returns what the start logged. */
    function run(use: (bench: StoreBench) => void, changes: Partial<Files> = {}): string[] {
      const directory = openTestDirectory(driver, path, "power", { ...files, ...changes });
      const bench = storeOver(hasher, directory.disk);
      use(bench);
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
      return directory.logger.lines.map(({ event }) => event);
    }

    function fill(isOnlyCopy = true): void {
      run(({ write, store, key }) => {
        for (const each of KEYS) write(each, textOf(each));
        store.setSideRow(
          "hint/x",
          key("hinted"),
          recordOf(hasher, 1, "v"),
          null,
          new Uint8Array(0),
        );
        store.meta.set(BACKUP_PASSES_META, Uint8Array.of(1));
      });
      setOnlyCopy(isOnlyCopy);
    }

    function setOnlyCopy(isOnlyCopy: boolean): void {
      const directory = openTestDirectory(driver, path);
      directory.setOnlyCopy(isOnlyCopy);
      directory.close();
    }

    function damage(sort: string, how: keyof typeof PAGE_DAMAGE = "zeroed"): void {
      damagePage(file, pagesBySort(driver, file).get(sort)?.[0] ?? Number.NaN, PAGE_DAMAGE[how]);
    }

    const mark = (marker: string): void => writeFileSync(`${file}.${marker}`, "");
    const databaseFiles = (): string[] =>
      readdirSync(path).filter((name) => name.startsWith("gyre.db"));

    test.each([
      ["suspect", true],
      ["suspect", false],
      ["condemned", true],
      ["condemned", false],
      ["disordered", true],
      ["disordered", false],
    ])("repairs an index that is marked as %s (only copy: %j)", (marker, isOnlyCopy) => {
      fill(isOnlyCopy);
      damage("record_place leaf");
      mark(marker);
      writeFileSync(`${file}.rebuilt`, "left by a crash");
      const events = run((bench) => {
        readAll(bench);
        expect(bench.store.scanSideTable("hint/x", null, 10).rows).toHaveLength(1);
        expect(bench.store.meta.get(BACKUP_PASSES_META)).toBeUndefined();
      });
      expect(events).toEqual(["database-repaired", "database-checked"]);
      expect(databaseFiles()).toEqual(["gyre.db"]);
      expect(statSync(file).mode & 0o777).toBe(0o600);
      expect(checkDatabase({ path, files, driver, hasher }).state).toBe("sound");
    });

    function breakEmptySideTable(isOnlyCopy: boolean): void {
      run(({ write }) => {
        for (const each of KEYS) write(each, textOf(each));
      });
      setOnlyCopy(isOnlyCopy);
      damage("aside leaf");
    }

    test("finds that the empty side table is broken, before a hint needs it", () => {
      breakEmptySideTable(false);
      expect(run(() => undefined)).toContain("database-damaged");
      expect(checkDatabase({ path, files, driver, hasher }).state).toBe("sound");
    });

    test("serves the only copy although its empty side table is broken", () => {
      breakEmptySideTable(true);
      expect(run(readAll)).toEqual([]);
    });

    test("keeps the commits that are only in the log", () => {
      fill();
      const [page = Number.NaN] = pagesBySort(driver, file).get("aside_place leaf") ?? [];
      const directory = openTestDirectory(driver, path);
      const { write, clock } = storeOver(hasher, directory.disk);
      write("late", "value");
      clock.endTurn();
      directory.abandon();
      expect(statSync(`${file}-wal`).size).toBeGreaterThan(0);
      damagePage(file, page, PAGE_DAMAGE.zeroed);
      mark("condemned");
      const events = run(({ values }) => expect(values("late")).toEqual(["value"]));
      expect(events).toEqual(["database-repaired", "database-checked"]);
    });

    test("keeps the rows of a restore that still wait in their own tables", () => {
      fill();
      run(({ store }) => store.meta.set(RESTORED_META, Uint8Array.of(RESTORED_MARK)));
      run(() => undefined);
      damage("record_place leaf");
      mark("condemned");
      expect(run(() => undefined)).toContain("database-repaired");
      const directory = openTestDirectory(driver, path);
      const rows = directory.disk.restored(1_000);
      directory.close();
      expect(rows.filter(({ body }) => body.length > 0)).toHaveLength(KEYS.length);
    });

    test("does not repair the tables of a restore if they have lost a row", () => {
      fill();
      run(({ store }) => store.meta.set(RESTORED_META, Uint8Array.of(RESTORED_MARK)));
      run(() => undefined);
      damage("restored_record leaf", "miscounted");
      mark("condemned");
      expect(() => run(readAll)).toThrow("left unchanged");
    });

    test.each(["record leaf", "aside leaf", "large_body leaf"])(
      "leaves an only copy unchanged if a %s has lost a row without any error",
      (sort) => {
        fill();
        damage(sort, "miscounted");
        mark("condemned");
        const before = readFileSync(file);
        expect(() => run(readAll)).toThrow("left unchanged");
        expect(readFileSync(file).equals(before)).toBe(true);
      },
    );

    test("whose repair fails advises no restore, and the next one repairs", () => {
      fill();
      damage("record_place leaf");
      mark("condemned");
      const sync = (synced: string): void => {
        if (synced.endsWith(".rebuilt")) throw new Error("no space left");
        files.sync(synced);
      };
      expect(() => run(readAll, { sync })).toThrow(/repair failed: no space left.*start again\.$/);
      expect(databaseFiles()).not.toContain("gyre.db.rebuilt");
      expect(run(readAll)).toContain("database-repaired");
    });
  },
);
