import { expect, test } from "bun:test";
import { IN_MEMORY } from "../../src/env/sqlite.ts";
import { pragmaNumber } from "../../src/storage/tables/schema.ts";
import { sqliteDrivers } from "../support/sqlite-drivers.ts";

for (const driver of await sqliteDrivers()) {
  test(`an incremental vacuum frees all the pages that it names (${driver.name})`, () => {
    const database = driver.open(IN_MEMORY);
    database.exec(`PRAGMA auto_vacuum=INCREMENTAL; CREATE TABLE blobs (bytes);
      INSERT INTO blobs VALUES (zeroblob(1000000)); DELETE FROM blobs`);
    const before = pragmaNumber(database, "freelist_count");
    database.exec("PRAGMA incremental_vacuum(10)");
    expect(pragmaNumber(database, "freelist_count")).toBe(before - 10);
    database.close();
  });
}
