/** Real database files with rows of every shape, for the tests of read-ahead. */
import { readFileSync, writeFileSync } from "node:fs";
import { KEY_BYTES_MAX } from "../../src/core/base/limits.ts";
import type { PositionCursor } from "../../src/env/disk.ts";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import type { PageSource } from "../../src/storage/read-ahead/page-reader.ts";
import { configureConnection, migrate, PAGE_BYTES } from "../../src/storage/tables/schema.ts";
import type { SeededRandom } from "../simulation/seeded-random.ts";

export interface PagedDatabase {
  readonly bytes: Buffer<ArrayBuffer>;
  /** Deleted rows too. */
  readonly names: readonly PositionCursor[];
  readonly roots: Readonly<Record<"record" | "record_place" | "large_body" | "aside", number>>;
}

/** SQLite stores each in another width. */
const NAMESPACES = [1, 2, 200, 70_000, 2 ** 32 - 1];

/** Long keys differ only at their end, which lies in an overflow page. */
export function randomName(random: SeededRandom): PositionCursor {
  const keyBytes = new Uint8Array(random.pick([1, 2, 8, 8, 40, 300, KEY_BYTES_MAX])).fill(107);
  const tail = random.bytes(Math.min(3, keyBytes.length));
  keyBytes.set(tail, keyBytes.length - tail.length);
  const position = random.below(256) * random.pick([1, 2 ** 16, 2 ** 40]);
  return { position, namespace: random.pick(NAMESPACES), keyBytes };
}

/** No SQL sets their number, so this changes the header of an empty database, and where its page's content begins. */
function createWithReservedBytes(driver: SqliteDriver, path: string, reservedBytes: number): void {
  const database = driver.open(path);
  database.exec(`PRAGMA page_size=${PAGE_BYTES}; PRAGMA auto_vacuum=INCREMENTAL; VACUUM`);
  database.close();
  const bytes = readFileSync(path);
  bytes.writeUInt8(reservedBytes, 20);
  bytes.writeUInt16BE(PAGE_BYTES - reservedBytes, 105);
  writeFileSync(path, bytes);
}

export function pagedDatabase(
  driver: SqliteDriver,
  path: string,
  random: SeededRandom,
  rows: number,
  reservedBytes = 0,
): PagedDatabase {
  if (reservedBytes > 0) createWithReservedBytes(driver, path, reservedBytes);
  const database = driver.open(path);
  configureConnection(database, "process");
  database.exec("PRAGMA synchronous=OFF");
  migrate(database, false);
  const insert = database.prepare("INSERT OR IGNORE INTO record VALUES (?, ?, ?, ?, ?, ?)");
  const insertLarge = database.prepare("INSERT INTO large_body VALUES (?, ?, ?, NULL)");
  const filled = (bytes: number): Uint8Array => new Uint8Array(bytes).fill(random.integer(1, 255));
  const names = Array.from({ length: rows }, () => randomName(random));
  database.exec("BEGIN");
  for (const [at, { namespace, keyBytes, position }] of names.entries()) {
    const sequence = at * 1_001;
    const isLarge = random.chance(0.15);
    const head = filled(random.integer(60, random.chance(0.05) ? 14_000 : 500));
    insert.run(
      namespace,
      keyBytes,
      position,
      sequence,
      head,
      filled(isLarge ? 0 : random.below(513)),
    );
    const bodyBytes = random.integer(513, random.chance(0.05) ? 200_000 : 9_000);
    if (isLarge) insertLarge.run(sequence, position, filled(bodyBytes));
    // Later chains reuse the freed pages, and so are scattered.
    if (at !== Math.floor(0.7 * rows)) continue;
    for (const table of ["record", "large_body"])
      database.exec(`DELETE FROM ${table} WHERE sequence % 3 = 0`);
  }
  database.exec(`INSERT INTO aside
    SELECT namespace, key, column1, place, sequence, x'', head, x'01'
    FROM record, (VALUES ('a'), ('b'), ('c')) WHERE sequence % 4 = 1; COMMIT`);
  const trees = database.prepare("SELECT name, rootpage FROM sqlite_schema").all();
  database.exec("PRAGMA journal_mode=DELETE");
  database.close();
  const roots = Object.fromEntries(trees.map(({ name, rootpage }) => [name, rootpage]));
  return { bytes: readFileSync(path), names, roots };
}

export function pagesIn(bytes: Uint8Array, onRead?: (count: number) => void): PageSource {
  return {
    usableBytes: PAGE_BYTES - (bytes[20] ?? 0),
    recent: new Map(),
    read: (page, count) => {
      onRead?.(count);
      return Promise.resolve(
        bytes.subarray((page - 1) * PAGE_BYTES, (page - 1 + count) * PAGE_BYTES),
      );
    },
  };
}
