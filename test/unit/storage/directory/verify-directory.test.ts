import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import type { SqliteDatabase, SqlRow, SqlValue } from "../../../../src/env/sqlite.ts";
import { RESTORED_MARK, RESTORED_META } from "../../../../src/storage/contract/meta-names.ts";
import {
  type DirectoryReport,
  verifyDirectory,
  whileStopped,
} from "../../../../src/storage/directory/verify-directory.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  copyDatabase,
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { recordOf, storeOver } from "../../../support/store-bench.ts";

const drivers = await sqliteDrivers();
const hasher = await createTestHasher();
const ROWS = 600;
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

const file = (name: string): string => join(path, name);

for (const driver of drivers) {
  const files = createSystemFiles(driver);

  /** A directory with rows, one of them in a side table; stopped cleanly, or as kill -9 leaves it. */
  function make(how: "stopped" | "killed"): void {
    const directory = openTestDirectory(driver, path);
    const bench = storeOver(hasher, directory.disk);
    for (let i = 0; i < ROWS; i++) {
      bench.write(`key-${i}`, `value ${i} `.repeat(10));
      if (i % 50 === 0) bench.clock.endTurn();
    }
    bench.clock.endTurn();
    const killed = join(temporary.path, "killed");
    if (how === "killed") {
      mkdirSync(killed);
      copyDatabase(file("gyre.db"), join(killed, "gyre.db"));
      copyFileSync(file("high-water"), join(killed, "high-water"));
    }
    bench.store.close();
    directory.close();
    if (how === "killed") cpSync(killed, path, { recursive: true });
  }

  function verify(): Promise<DirectoryReport> {
    return whileStopped({ path, files, driver }, () =>
      verifyDirectory({ path, files, driver, hasher, onProgress: () => Promise.resolve() }),
    );
  }

  async function damage(): Promise<string[]> {
    const { findings } = await verify();
    return findings.filter(({ kind }) => kind === "damage").map(({ where }) => where);
  }

  function flip(name: string, at: number): void {
    const bytes = readFileSync(file(name));
    bytes[at] = (bytes[at] ?? 0) ^ 4;
    writeFileSync(file(name), bytes);
  }

  describe(`verify with ${driver.name}`, () => {
    for (const how of ["stopped", "killed"] as const) {
      test(`finds a directory sound that was ${how}, counts it, and changes no byte of it`, async () => {
        make(how);
        const before = readdirSync(path)
          .sort()
          .map((name) => [name, readFileSync(file(name))]);
        const report = await verify();
        expect(report.findings.filter(({ kind }) => kind === "damage")).toEqual([]);
        expect(report.database).toMatchObject({ rows: ROWS, values: ROWS, damagedRows: 0 });
        expect(report.identity?.boots).toBe(1);
        expect(
          readdirSync(path)
            .sort()
            .map((name) => [name, readFileSync(file(name))]),
        ).toEqual(before);
      });
    }

    // 60 values of 8 MB were read in one turn: a node that was backed up stood still for seconds.
    test("reads large rows by the MiB, and one that is larger alone", async () => {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk);
      const sizes = [...Array<number>(12).fill(300_000), 3_000_000, 10, 3_000_000, 10, 10];
      for (const [i, size] of sizes.entries()) bench.write(`key-${i + 10}`, "v".repeat(size));
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
      const turns: number[][] = [[]];
      const watched = (database: SqliteDatabase): SqliteDatabase => ({
        exec: (sql) => database.exec(sql),
        backupTo: (to) => database.backupTo(to),
        close: () => database.close(),
        abandon: () => database.abandon(),
        prepare: (sql) => {
          const statement = database.prepare(sql);
          const all = (...values: SqlValue[]): SqlRow[] => {
            const rows = statement.all(...values);
            for (const { body } of rows) {
              if (body instanceof Uint8Array) turns.at(-1)?.push(body.length);
            }
            return rows;
          };
          return { run: (...v) => statement.run(...v), get: (...v) => statement.get(...v), all };
        },
      });
      const report = await verifyDirectory({
        path,
        files,
        hasher,
        driver: { name: driver.name, open: (file, options) => watched(driver.open(file, options)) },
        onProgress: () => {
          turns.push([]);
          return Promise.resolve();
        },
      });
      expect(report.findings.filter(({ kind }) => kind === "damage")).toEqual([]);
      expect(report.database?.rows).toBe(sizes.length);
      const read = turns.filter((bodies) => bodies.length > 0);
      expect(read.map((bodies) => bodies.length)).toEqual([3, 3, 3, 3, 1, 1, 1, 2]);
    });

    test("refuses a directory that is in use, and one that is none", async () => {
      const directory = openTestDirectory(driver, path);
      await expect(verify()).rejects.toThrow("a node is running on it");
      directory.close();
      rmSync(path, { recursive: true });
      await expect(verify()).rejects.toThrow("Cannot find a data directory");
      expect(existsSync(path)).toBe(false);
    });

    test("finds a flipped bit in a value, which SQLite does not", async () => {
      make("stopped");
      const bytes = readFileSync(file("gyre.db"));
      flip("gyre.db", bytes.indexOf("value 300 "));
      const { findings, database } = await verify();
      expect(database?.damagedRows).toBe(1);
      expect(findings.map(({ kind, what }) => [kind, what])).toEqual([
        ["damage", "a value is damaged"],
      ]);
    });

    test("finds a flipped bit in a meta row", async () => {
      make("stopped");
      const directory = openTestDirectory(driver, path);
      directory.disk.begin();
      directory.disk.setMeta("vote", Uint8Array.of(7, 1, 201, 33, 7));
      directory.disk.commit();
      directory.close();
      flip("gyre.db", readFileSync(file("gyre.db")).indexOf(Buffer.of(7, 1, 201, 33, 7)));
      expect(await damage()).toEqual(["meta vote"]);
    });

    test("finds a flipped bit in a key", async () => {
      make("stopped");
      flip("gyre.db", readFileSync(file("gyre.db")).indexOf("key-300") + 4);
      const found = await damage();
      expect(found.some((where) => where.startsWith("row "))).toBe(true);
    });

    test("reports a row that SQLite cannot parse, and checks all rows after it", async () => {
      make("stopped");
      const bytes = readFileSync(file("gyre.db"));
      flip("gyre.db", bytes.indexOf("value 400 "));
      // The last byte before the key tells the length of the row's last column.
      const row = readFileSync(file("gyre.db"));
      row[row.indexOf("key-300") - 1] = 0x7f;
      writeFileSync(file("gyre.db"), row);
      const { findings, database } = await verify();
      const rows = findings.filter(({ where }) => where.startsWith("row "));
      expect(rows.map(({ what }) => what)).toEqual([
        expect.stringContaining("SQLite"),
        "a value is damaged",
      ]);
      expect(findings.some(({ where }) => where === "counter")).toBe(false);
      expect(database).toMatchObject({ rows: ROWS, damagedRows: 2 });
    });

    test("continues after a corrupt key at the end of a slice", async () => {
      make("stopped");
      const names = Array.from({ length: ROWS }, (_, i) => `key-${i}`).sort();
      const bytes = readFileSync(file("gyre.db"));
      const last = names[255] ?? "";
      // A search for what comes behind it would begin at the first row again. (Splits of pages have left copies.)
      for (let at = bytes.indexOf(last); at >= 0; at = bytes.indexOf(last)) bytes[at] = 1;
      writeFileSync(file("gyre.db"), bytes);
      const { database } = await verify();
      expect(database?.rows).toBe(ROWS);
    });

    test("finds a broken tree, an empty and a missing database", async () => {
      make("stopped");
      const bytes = readFileSync(file("gyre.db"));
      bytes.fill(0x55, 4096 * 12, 4096 * 13);
      writeFileSync(file("gyre.db"), bytes);
      expect(await damage()).toContain("tree");
      truncateSync(file("gyre.db"), 0);
      expect(await damage()).toEqual(["gyre.db"]);
      rmSync(file("gyre.db"));
      expect(await damage()).toEqual(["gyre.db"]);
    });

    test("finds commits that a damaged log hides, and ones that a shortened log lacks", async () => {
      make("killed");
      const log = readFileSync(file("gyre.db-wal"));
      flip("gyre.db-wal", 32 + 24 + 4096 * 40);
      expect(await damage()).toContain("gyre.db-wal");
      writeFileSync(file("gyre.db-wal"), log.subarray(0, Math.floor(log.length / 2)));
      expect(await damage()).toContain("gyre.db");
    });

    test("finds a damaged identity though its copy is whole, and notes a torn high-water mark", async () => {
      make("stopped");
      writeFileSync(file("identity.json"), "");
      writeFileSync(file("high-water"), "");
      const { findings, identity } = await verify();
      expect(findings.map(({ kind, where }) => [kind, where])).toEqual([
        ["damage", "identity.json"],
        ["note", "high-water"],
      ]);
      expect(identity).not.toBeNull();
    });

    test("says what the next start does with a condemned database, which is no damage by itself", async () => {
      make("stopped");
      const marker = async () =>
        (await verify()).findings.find(({ where }) => where === "gyre.db.condemned");
      const said = (kind: string, text: string) => ({ kind, what: expect.stringContaining(text) });
      writeFileSync(file("gyre.db.condemned"), "database disk image is malformed");
      expect(await marker()).toMatchObject(said("note", "keeps it if it is sound"));
      const sound = readFileSync(file("gyre.db"));
      const breakPages = (): void =>
        writeFileSync(file("gyre.db"), readFileSync(file("gyre.db")).fill(0xaa, 8192));
      breakPages();
      expect(await marker()).toMatchObject(said("damage", "the next start moves it aside"));
      writeFileSync(file("gyre.db"), sound);
      const directory = openTestDirectory(driver, path);
      directory.setOnlyCopy(true);
      directory.close();
      writeFileSync(file("gyre.db.condemned"), "database disk image is malformed");
      breakPages();
      expect(await marker()).toMatchObject(said("damage", "the next start refuses it"));
    });

    test("finds the mark of a damaged key, but only notes what a start has moved aside", async () => {
      make("stopped");
      writeFileSync(file("gyre.db.disordered"), "");
      writeFileSync(file("gyre.db.damaged-1"), "");
      const { findings } = await verify();
      expect(findings.map(({ kind, where }) => [kind, where]).sort()).toEqual([
        ["damage", "gyre.db.disordered"],
        ["note", "gyre.db.damaged-1"],
      ]);
    });

    test("finds a torn secret, with which a node does not start", async () => {
      make("stopped");
      const directory = openTestDirectory(driver, path);
      directory.ownSecret();
      directory.close();
      expect(await damage()).toEqual([]);
      truncateSync(file("secret"), 7);
      expect(await damage()).toEqual(["secret"]);
    });

    // After the restore of a whole cluster these may be the only copies.
    test("reads the restored rows after one restore and after a second", async () => {
      make("stopped");
      for (const late of ["first late value", "second late value"]) {
        const directory = openTestDirectory(driver, path);
        const { store, clock, key, write } = storeOver(hasher, directory.disk);
        write("late", late);
        const lent = recordOf(hasher, 1, `${late}, lent`);
        store.setSideRow("hint/x", key("lent"), lent, null, new Uint8Array(0));
        clock.endTurn();
        directory.disk.begin();
        directory.disk.setMeta(RESTORED_META, Uint8Array.of(RESTORED_MARK));
        directory.disk.commit();
        store.close();
        directory.close();
        openTestDirectory(driver, path).close();
      }
      const { database, findings } = await verify();
      expect(findings).toEqual([]);
      expect(database).toMatchObject({ rows: 0, asideRows: 0, restoredRows: ROWS + 4 });
      const lent = ["first late value, lent", "second late value, lent"];
      for (const value of ["value 300 ", ...lent, "first late value", "second late value"]) {
        flip("gyre.db", readFileSync(file("gyre.db")).indexOf(value));
      }
      expect((await verify()).database?.damagedRows).toBe(5);
    });

    test("finds counters that do not match the rows", async () => {
      make("stopped");
      const database = driver.open(file("gyre.db"));
      database.exec("UPDATE counter SET rows = rows + 1");
      database.close();
      expect(await damage()).toEqual(["counter", "counter"]);
    });
  });
}
