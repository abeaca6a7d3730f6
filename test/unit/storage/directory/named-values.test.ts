/** `gyre verify` compares the files of large values with the rows that reference them. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { readFileSync, renameSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createSystemFiles } from "../../../../runtimes/system/system-files.ts";
import { SqliteError } from "../../../../src/env/sqlite.ts";
import {
  type DirectoryReport,
  verifyDirectory,
  whileStopped,
} from "../../../../src/storage/directory/verify-directory.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { largeText, writeLarge } from "../../../support/large-rows.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const KEYS = ["photos/1", "photos/2", "photos/3"];
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "verify with $name",
  ({ driver }) => {
    const files = createSystemFiles(driver);

    /** Paths of the files, by the order of KEYS. */
    async function stopped(): Promise<readonly [string, string, string]> {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk, { valueFiles: directory.values });
      const made: string[] = [];
      for (const key of KEYS) {
        const name = await writeLarge(bench, key);
        made.push(join(path, "values", name));
      }
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
      const [first = "", second = "", third = ""] = made;
      return [first, second, third];
    }

    const verify = (): Promise<DirectoryReport> =>
      whileStopped({ path, files, driver }, () =>
        verifyDirectory({ path, files, driver, hasher, onProgress: () => Promise.resolve() }),
      );

    test("finds large values sound, and counts them", async () => {
      await stopped();
      const { findings, largeValues } = await verify();
      expect(findings).toEqual([]);
      expect(largeValues.count).toBe(3);
      expect(largeValues.bytes).toBeGreaterThanOrEqual(3 * largeText("photos/1").length);
    });

    test("names the key of a value that is missing, torn, or has a flipped bit", async () => {
      const [missing, torn, flipped] = await stopped();
      rmSync(missing);
      truncateSync(torn, 300_000);
      const bytes = readFileSync(flipped);
      bytes[400_000] = (bytes[400_000] ?? 0) ^ 1;
      writeFileSync(flipped, bytes);
      const { findings, database } = await verify();
      expect(findings.map(({ kind, key }) => [kind, key])).toEqual(
        KEYS.map((key) => ["damage", key]),
      );
      expect(findings[0]?.what).toContain("is missing");
      expect(database?.damagedRows).toBe(3);
    });

    test("finds intact files that were swapped", async () => {
      const [first, second] = await stopped();
      renameSync(first, `${first}.other`);
      renameSync(second, first);
      renameSync(`${first}.other`, second);
      const { findings } = await verify();
      expect(findings.map(({ key, what }) => [key, what.split(" ").slice(1).join(" ")])).toEqual([
        ["photos/1", expect.stringContaining("piece 0")],
        ["photos/2", expect.stringContaining("piece 0")],
      ]);
    });

    test("names a hundred damaged files, and counts the others", async () => {
      await stopped();
      const names = Array.from(
        { length: 200_000 },
        (_, at) => `${`${at}`.padStart(24, "0")}.damaged`,
      );
      const parts = { path, files: { ...files, entries: () => names }, driver, hasher };
      const { findings } = await verifyDirectory({ ...parts, onProgress: () => Promise.resolve() });
      expect(findings.length).toBe(101);
      expect(findings.at(-1)?.where).toContain("199900 more");
    });

    test("lets the names of files spill, and takes a failure of that for no damage", async () => {
      await stopped();
      const open: typeof driver.open = (file, options) => {
        const database = driver.open(file, options);
        const exec = database.exec.bind(database);
        database.exec = (sql): void => {
          if (sql === "PRAGMA temp_store=FILE") throw new SqliteError("full", "disk is full");
          exec(sql);
        };
        return database;
      };
      const parts = { path, files, driver: { ...driver, open }, hasher };
      const verifying = verifyDirectory({ ...parts, onProgress: () => Promise.resolve() });
      await expect(verifying).rejects.toThrow("Cannot write a temporary file");
    });

    test("reports unreferenced files as a note, not as damage", async () => {
      const [first] = await stopped();
      writeFileSync(join(path, "values", "f".repeat(24)), readFileSync(first));
      const { findings } = await verify();
      expect(findings).toEqual([
        { kind: "note", where: "values", what: expect.stringContaining("1 of its files") },
      ]);
    });
  },
);
