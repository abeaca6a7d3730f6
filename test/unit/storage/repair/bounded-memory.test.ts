import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import type { SqliteDatabase, SqliteStatement } from "../../../../src/env/sqlite.ts";
import { TableWalk } from "../../../../src/storage/directory/table-walk.ts";
import { restoreOrder } from "../../../../src/storage/repair/key-order.ts";
import { setSpilling } from "../../../../src/storage/repair/spill.ts";
import {
  configureConnection,
  migrate,
  pragmaNumber,
} from "../../../../src/storage/tables/schema.ts";
import { createTestHasher } from "../../../support/hasher.ts";
import {
  sqliteDrivers,
  type TemporaryDirectory,
  temporaryDirectory,
} from "../../../support/sqlite-drivers.ts";

const hasher = await createTestHasher();
/** The values of `PRAGMA temp_store`. */
const FILE = 1;
const MEMORY = 2;

for (const driver of await sqliteDrivers()) {
  describe(`memory does not grow with the rows, with ${driver.name}`, () => {
    let temporary: TemporaryDirectory;
    let database: SqliteDatabase;

    beforeEach(() => {
      temporary = temporaryDirectory();
      mkdirSync(join(temporary.path, "node's"));
      database = driver.open(join(temporary.path, "node's", "gyre.db"));
      configureConnection(database, "process");
      migrate(database, false);
    });
    afterEach(() => {
      database.close();
      temporary.remove();
    });

    test("reordering spills beside the database, and later transactions do not", () => {
      const settings = (): unknown[] => [
        pragmaNumber(database, "temp_store"),
        ...database.prepare("PRAGMA temp_store_directory").all().flatMap(Object.values),
      ];
      let during: unknown[] = [];
      restoreOrder(database, hasher, () => {
        during = settings();
      });
      expect(during[0]).toBe(FILE);
      expect(String(during[1])).toMatch(/node's.$/);
      expect(settings()).toEqual([MEMORY]);
    });

    test("spilling never drops the temporary tables of a copy", () => {
      database.exec("CREATE TEMP TABLE changed AS SELECT 1");
      expect(setSpilling(database, true)).toBe(false);
      expect(database.prepare("SELECT * FROM changed").all()).toHaveLength(1);
    });

    test("a walk prepares each statement once", () => {
      database.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2000)
        INSERT INTO record SELECT i, x'61', i, i, x'00', x'00' FROM n`);
      const prepared: string[] = [];
      const prepare = database.prepare.bind(database);
      database.prepare = (sql): SqliteStatement => {
        prepared.push(sql);
        return prepare(sql);
      };
      const walk = new TableWalk(database, "record", ["namespace", "key"], []);
      let count = 0;
      for (let rows = walk.next(); rows.length > 0; rows = walk.next()) count += rows.length;
      expect(count).toBe(2000);
      expect(prepared).toEqual([...new Set(prepared)]);
    });
  });
}
