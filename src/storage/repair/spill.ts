/**
 * Rebuilding an index sorts all keys and journals every page that it reuses. A connection normally keeps such data in
 * memory, so that it works on a full disk. A repair spills it beside the database, because the system's temporary
 * directory may be small or read-only. SQLite unlinks these files as it opens them, so a crash leaves none.
 */
import { type SqliteDatabase, SqliteError } from "../../env/sqlite.ts";

/**
 * Returns false, changing nothing, while there are temporary tables: SQLite would drop them. A renewal has some, and so
 * spills throughout. The directory, that of the file `beside`, is a setting of the whole process, because SQLite has
 * none for one connection. Its manual warns of other threads, but the pragma and the naming of temporary files share a
 * mutex.
 * REQUIRES no open transaction. @throws SqliteError
 */
export function setSpilling(database: SqliteDatabase, isOn: boolean, beside?: string): boolean {
  if (database.prepare("SELECT 1 FROM temp.sqlite_schema").all().length > 0) return false;
  const file = beside ?? String(database.prepare("PRAGMA database_list").all()[0]?.["file"]);
  const directory = isOn ? file.replace(/[^/\\]*$/, "").replaceAll("'", "''") : "";
  database.exec(`PRAGMA temp_store_directory='${directory}'`);
  database.exec(`PRAGMA temp_store=${isOn ? "FILE" : "MEMORY"}`);
  return true;
}

/** REQUIRES no open transaction, before or after `repair`. @throws SqliteError */
export function whileSpilling(database: SqliteDatabase, repair: () => void): void {
  try {
    setSpilling(database, true);
    repair();
  } catch (error) {
    throw isSpillFailure(error)
      ? new SqliteError("io", `cannot create a temporary file: ${error}`, { cause: error })
      : error;
  } finally {
    setSpilling(database, false);
  }
}

/** A file that cannot be created must not count as damage, for which the start would discard the database. */
export function isSpillFailure(error: unknown): boolean {
  return error instanceof SqliteError && /unable to open|not a writable/.test(error.message);
}
