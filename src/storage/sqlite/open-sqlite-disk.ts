import type { SqliteDatabase, SqliteDriver } from "../../env/sqlite.ts";
import { restoreOrder } from "../repair/key-order.ts";
import { checkMeta } from "../repair/meta-damage.ts";
import { largeBodyCounter } from "../repair/sqlite-count.ts";
import { DatabaseRenewal } from "../space/database-renewal.ts";
import { DatabaseSpace } from "../space/database-space.ts";
import { RenewableDatabase } from "../space/renewable-database.ts";
import { prepareRestoredTables } from "../tables/restored-tables.ts";
import { assertSqliteVersion, configureConnection, migrate } from "../tables/schema.ts";
import { isMetaComplete } from "../tables/sqlite-meta.ts";
import { SqliteDisk } from "./sqlite-disk.ts";
import type { SqliteDiskOptions } from "./sqlite-disk-options.ts";

/** Each open counts the side rows. After a restore, most rows may be among them. */
const MANY_SIDE_ROWS = "SELECT 1 FROM aside LIMIT 1 OFFSET 20000";

/** Opens or creates a database file. @throws SqliteError, or NewerSchemaError for a file of a newer Gyre. */
export function openSqliteDisk(
  driver: SqliteDriver,
  path: string,
  options: SqliteDiskOptions,
): SqliteDisk {
  const withCheckpointer = options.durability === "power" && options.openLog !== undefined;
  const open = (): SqliteDatabase => {
    const opened = driver.open(path, { readOnly: false, withCheckpointer });
    try {
      configureConnection(opened, options.durability, options.cores);
      return opened;
    } catch (error) {
      opened.abandon();
      throw error;
    }
  };
  const database = new RenewableDatabase(open());
  try {
    const version = String(
      database.prepare("SELECT sqlite_version() AS version").get()?.["version"],
    );
    assertSqliteVersion(version);
    // One flipped bit suggests that there are more.
    if (migrate(database, options.expectData ?? false)) options.onSuspect?.();
    checkMeta(database, options);
    const isComplete = isMetaComplete(database);
    if (options.onOrdered !== undefined) restoreOrder(database, options.hasher, options.onOrdered);
    prepareRestoredTables(database, options.hasher, isComplete, () =>
      options.onLongStep?.("repairing"),
    );
    if (database.prepare(MANY_SIDE_ROWS).get() !== undefined) options.onLongStep?.("checking");
    options.onLargeBodies?.(largeBodyCounter(database));
    const parts = options.renewal;
    const renewal = parts && new DatabaseRenewal(database, parts, path, open);
    const space = new DatabaseSpace(database, options.reserve, renewal);
    return new SqliteDisk(database, { ...options, path }, space, version, isComplete);
  } catch (error) {
    database.abandon();
    throw error;
  }
}
