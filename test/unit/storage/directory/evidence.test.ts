/** Large values move with the database whose rows reference them. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { openTestDirectory } from "../../../support/data-directories.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const NAME = "0123456789abcdef01234567";
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "the large values of a database with $name",
  ({ driver }) => {
    function usedWithValue(): void {
      openTestDirectory(driver, path).close();
      mkdirSync(join(path, "values"), { recursive: true });
      writeFileSync(join(path, "values", NAME), "large");
    }

    test("that is damaged are moved aside with it, each time", () => {
      for (const n of [1, 2]) {
        usedWithValue();
        truncateSync(join(path, "gyre.db"), 0);
        openTestDirectory(driver, path).close();
        expect(readdirSync(join(path, `gyre.db.damaged-${n}-values`))).toEqual([NAME]);
        expect(existsSync(join(path, "values", NAME))).toBe(false);
      }
    });

    test("that somebody has moved away are kept", () => {
      usedWithValue();
      rmSync(join(path, "gyre.db"));
      openTestDirectory(driver, path).close();
      expect(readdirSync(join(path, "gyre.db.damaged-1-values"))).toEqual([NAME]);
    });

    test("that is the only copy stay, like the database", () => {
      usedWithValue();
      const directory = openTestDirectory(driver, path);
      directory.setOnlyCopy(true);
      directory.close();
      truncateSync(join(path, "gyre.db"), 0);
      expect(() => openTestDirectory(driver, path)).toThrow(
        "Some of its rows are on no other node",
      );
      expect(readdirSync(join(path, "values"))).toEqual([NAME]);
    });
  },
);
