/** Only the node's user can read the stored files. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { chmodSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
let temporary: TemporaryDirectory;
let path: string;

beforeEach(() => {
  temporary = temporaryDirectory();
  path = join(temporary.path, "data");
});
afterEach(() => temporary.remove());

/** Rights in octal digits, by the path in the data directory. */
function rights(): Record<string, string> {
  const entries = readdirSync(path, { recursive: true, withFileTypes: true });
  return Object.fromEntries(
    entries.map((entry) => {
      const file = join(entry.parentPath, entry.name);
      return [file.slice(path.length + 1), (statSync(file).mode & 0o777).toString(8)];
    }),
  );
}

describe.each((await sqliteDrivers()).map((driver) => ({ name: driver.name, driver })))(
  "a data directory with $name",
  ({ driver }) => {
    test("gives others no right to any file of it, log and backups included", async () => {
      mkdirSync(path, { mode: 0o755 });
      const opened = openTestDirectory(driver, path);
      const { store, clock, write } = storeOver(hasher, opened.disk);
      write("k", "v");
      clock.endTurn();
      await opened.backup("1.2.3", () => store.commitNow());
      const found = rights();
      const directories = Object.keys(found).filter((name) => /^backups(?:\/[^/]+)?$/.test(name));
      expect(directories).toHaveLength(2);
      expect(Object.keys(found)).toContain("gyre.db-wal");
      expect(found).toEqual(
        Object.fromEntries(
          Object.keys(found).map((name) => [name, directories.includes(name) ? "700" : "600"]),
        ),
      );
      expect((statSync(path).mode & 0o777).toString(8)).toBe("755");
      store.close();
      opened.close();
    });

    test("of an older release is closed to others, but keeps group permissions", () => {
      openTestDirectory(driver, path).close();
      writeFileSync(join(path, "gyre.db.damaged-1"), "");
      writeFileSync(join(path, "gyre.db.damaged-2"), "");
      chmodSync(join(path, "gyre.db"), 0o644);
      chmodSync(join(path, "gyre.db.damaged-1"), 0o664);
      chmodSync(join(path, "gyre.db.damaged-2"), 0o640);
      const opened = openTestDirectory(driver, path);
      expect(rights()).toMatchObject({
        "gyre.db": "600",
        "gyre.db-wal": "600",
        "gyre.db.damaged-1": "600",
        "gyre.db.damaged-2": "640",
      });
      opened.close();
    });
  },
);
