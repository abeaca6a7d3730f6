/** Opens a database that no node is using, and changes neither it nor its log. */
import type { Files } from "../../env/files.ts";
import { type SqliteDatabase, type SqliteDriver, SqliteError } from "../../env/sqlite.ts";

interface Parts {
  readonly files: Pick<Files, "exists" | "remove">;
  readonly driver: SqliteDriver;
}

/** Closing it removes the files that even a read-only connection creates. @throws SqliteError */
function openForReading({ files, driver }: Parts, file: string): SqliteDatabase {
  const made = ["-wal", "-shm"].filter((suffix) => !files.exists(file + suffix));
  const removeMade = (): void => {
    for (const suffix of made) files.remove(file + suffix);
  };
  let database = driver.open(file, { readOnly: true });
  const mayWrite = !canShareMemory(database);
  const close = (): boolean => {
    const isClosed = database.abandon();
    removeMade();
    return isClosed;
  };
  try {
    if (mayWrite) {
      database.close();
      database = driver.open(file);
      database.exec("PRAGMA locking_mode=EXCLUSIVE; PRAGMA query_only=ON");
    }
  } catch (error) {
    close();
    throw error;
  }
  return {
    exec: (sql) => database.exec(sql),
    prepare: (sql) => database.prepare(sql),
    backupTo: (to, proceed) => database.backupTo(to, proceed),
    close,
    abandon: close,
  };
}

/**
 * A read-only connection keeps the index of the log in a shared mapping of the `-shm` file. Some file systems cannot
 * map it, and a full one cannot create it. A connection with an exclusive lock, like the node's own, keeps the index in
 * its own memory instead. But that lock needs a writable descriptor, so it is only the second choice.
 */
function canShareMemory(database: SqliteDatabase): boolean {
  try {
    database.exec("PRAGMA schema_version");
    return true;
  } catch (error) {
    if (!(error instanceof SqliteError)) throw error;
    // The caller meets these errors again, with either connection.
    return ["corrupt", "not-a-database", "busy"].includes(error.kind);
  }
}

export function reading<T>(parts: Parts, file: string, run: (database: SqliteDatabase) => T): T {
  const database = openForReading(parts, file);
  try {
    return run(database);
  } finally {
    database.close();
  }
}

export async function readingAsync<T>(
  parts: Parts,
  file: string,
  run: (database: SqliteDatabase) => Promise<T>,
): Promise<T> {
  const database = openForReading(parts, file);
  try {
    return await run(database);
  } finally {
    database.close();
  }
}
