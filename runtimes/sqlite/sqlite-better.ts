import process from "node:process";
import type BetterSqlite3 from "better-sqlite3";
import type { SqliteDriver, SqlValue } from "../../src/env/sqlite.ts";
import { Flush } from "./flush.ts";
import { createDriver, type LibraryStatement } from "./sqlite-connection.ts";

/** The addon segfaults on an older Node-API, so check before loading it. */
const NODE_API_MIN = 10;

/** Whether this Node (22.14 or newer) can load better-sqlite3. */
export function canLoadBetterSqlite(nodeApi = process.versions["napi"]): boolean {
  return Number(nodeApi ?? 0) >= NODE_API_MIN;
}

/**
 * The driver on Node. A single-file binary cannot resolve the addon by path and passes it loaded, as `nativeBinding`.
 * REQUIRES canLoadBetterSqlite().
 * @throws Error when the addon does not load.
 */
export async function loadBetterSqlite(nativeBinding?: object): Promise<SqliteDriver> {
  const { default: Database } = await import("better-sqlite3");
  // Like the other drivers, report a busy database at once. `nativeBinding` also accepts a loaded addon, although its
  // type allows only a path.
  const options = {
    timeout: 0,
    ...(nativeBinding !== undefined && { nativeBinding }),
  } as object as BetterSqlite3.Options;
  return createDriver("better-sqlite3", (path, readOnly) => {
    const database = new Database(path, { ...options, readonly: readOnly });
    return {
      exec: (sql) => database.exec(sql),
      prepare: (sql) => database.prepare(sql) as LibraryStatement,
      close: () => void database.close(),
      backup: (to, beforeSlice) => copyInSlices(database, to, beforeSlice),
      tidyRow: makeBlobsPlain,
    };
  });
}

/**
 * The library copies a slice at the start of each event loop turn, while the commit batch of that turn is still open,
 * so on a busy node it would never progress. `beforeSlice` commits the batch right before each slice.
 */
async function copyInSlices(
  database: BetterSqlite3.Database,
  to: string,
  beforeSlice: () => void = () => undefined,
): Promise<void> {
  let isCopying = true;
  const commitBeforeSlices = (): void => {
    if (!isCopying) return;
    beforeSlice();
    setImmediate(commitBeforeSlices);
  };
  commitBeforeSlices();
  const flush = await Flush.open(to);
  try {
    // If the first slice hits an open transaction, the library mistakes it for the last.
    while ((await database.backup(to, { progress: flush.between })).totalPages === 0);
  } finally {
    isCopying = false;
    await flush.close();
  }
}

/** Blobs arrive as Buffers, whose `slice` returns a view where callers expect a copy. */
function makeBlobsPlain(row: Record<string, SqlValue>): void {
  for (const column in row) {
    const value = row[column];
    if (value instanceof Uint8Array) {
      row[column] = new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
    }
  }
}
