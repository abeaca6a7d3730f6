/** Large bodies are stored separately, so that a key lookup never reads them (large-bodies.ts). */
import { expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { utf8Encode } from "../../../../src/core/base/bytes.ts";
import type { DiskRow, SideRow } from "../../../../src/env/disk.ts";
import type { SqliteDatabase } from "../../../../src/env/sqlite.ts";
import { RESTORED_MARK, RESTORED_META } from "../../../../src/storage/contract/meta-names.ts";
import { openSqliteDisk } from "../../../../src/storage/sqlite/open-sqlite-disk.ts";
import { openTestDirectory } from "../../../support/data-directories.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import { sqliteDrivers, temporaryDirectory } from "../../../support/sqlite-drivers.ts";
import { storeOver } from "../../../support/store-bench.ts";

const hasher = await createTestHasher();
const PAGE_BYTES = 4096;

for (const driver of await sqliteDrivers()) {
  // Shown by a value whose pages cannot be read.
  test(`a small row is found without reading its large neighbours (${driver.name})`, () => {
    const temporary = temporaryDirectory();
    const path = join(temporary.path, "data");
    try {
      const directory = openTestDirectory(driver, path);
      const bench = storeOver(hasher, directory.disk);
      for (const name of ["a", "c"]) bench.write(name, "small");
      bench.write("b", `${"x".repeat(20_000)}MIDDLE${"x".repeat(20_000)}`);
      bench.clock.endTurn();
      bench.store.close();
      directory.close();
      const file = join(path, "gyre.db");
      const bytes = readFileSync(file);
      const page = Math.floor(bytes.indexOf("MIDDLE") / PAGE_BYTES) * PAGE_BYTES;
      bytes.fill(0, page, page + PAGE_BYTES);
      writeFileSync(file, bytes);
      const database = driver.open(file);
      const get = database.prepare("SELECT sequence FROM record WHERE key = ? AND namespace = 1");
      const find = (name: string) => () => get.get(utf8Encode(name));
      for (const name of ["a", "c", "absent"]) expect(find(name)).not.toThrow();
      database.close();
    } finally {
      temporary.remove();
    }
  });

  test(`a row's large body is deleted with it (${driver.name})`, () => {
    const temporary = temporaryDirectory();
    const path = join(temporary.path, "gyre.db");
    try {
      let disk = openSqliteDisk(driver, path, { durability: "process", hasher });
      let sequence = 0;
      const row = (key: string, bytes: number): DiskRow => ({
        namespace: 1,
        key: utf8Encode(key),
        position: 5,
        sequence: ++sequence,
        minted: null,
        headSum: new Uint8Array(8),
        head: utf8Encode("head"),
        body: new Uint8Array(bytes),
      });
      const side = (key: string, bytes: number): SideRow => ({
        ...row(key, bytes),
        sideTable: "hint/a",
        note: new Uint8Array(0),
      });
      const besides = <T>(act: (database: SqliteDatabase) => T): T => {
        disk.close();
        const database = driver.open(path);
        const result = act(database);
        database.close();
        disk = openSqliteDisk(driver, path, { durability: "process", hasher });
        return result;
      };
      const largeBodies = (): unknown =>
        besides(
          (database) => database.prepare("SELECT count(*) AS n FROM large_body").get()?.["n"],
        );
      disk.begin();
      for (const bytes of [9_000, 9_000, 3]) disk.put(row("shrinks", bytes));
      disk.put(row("told", 9_000), null);
      disk.put(row("told", 9_000), 9_004);
      disk.put(row("goes", 9_000));
      disk.delete(1, utf8Encode("goes"));
      for (const bytes of [3, 9_000]) disk.putSideRow(side("grows", bytes));
      disk.putSideRow(side("goes", 9_000));
      disk.deleteSideRow("hint/a", 1, utf8Encode("goes"));
      disk.setMeta(RESTORED_META, new Uint8Array([RESTORED_MARK]));
      disk.commit();
      expect(disk.usage()).toEqual({ rows: 2, bytes: 9_000 + 3 + 8 });
      expect(largeBodies()).toBe(2);
      // Recounted after damage. With a lower sequence, new rows would overwrite the bodies of restored ones.
      besides((database) => database.exec("UPDATE counter SET sequence = 0, sum = NULL"));
      disk.verify();
      expect(disk.lastSequence()).toBe(8);
      const restored: number[] = [];
      disk.begin();
      for (let [next] = disk.restored(1); next !== undefined; [next] = disk.restored(1)) {
        restored.push(next.body.length);
        disk.deleteRestored(next);
      }
      disk.commit();
      expect(restored).toEqual([3, 9_000, 9_000]);
      expect(largeBodies()).toBe(0);
      disk.close();
    } finally {
      temporary.remove();
    }
  });
}
