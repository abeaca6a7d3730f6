/**
 * Repairs corrupt keys. Such a row stays where its true key belongs, so the table is out of order: lookups miss its
 * neighbours, scans stop at it, and a delete cannot find it. Nothing need be lost, because no page is broken and the
 * position index holds a second copy of every key.
 */
import type { Hasher } from "../../core/base/hasher.ts";
import { hashOf, positionOf } from "../../core/base/key.ts";
import type { DiskRow } from "../../env/disk.ts";
import { type SqliteDatabase, SqliteError, type SqlRow, type SqlValue } from "../../env/sqlite.ts";
import { RowChecksum } from "../tables/checksum.ts";
import { bytesOf, numberOf, unpackHead } from "../tables/row-bytes.ts";
import { rollBack } from "../tables/statements.ts";
import { whileSpilling } from "./spill.ts";

/** Each damaged key costs two table scans. More than this many indicates a different kind of damage. */
const DAMAGED_MAX = 100;

/** Selecting `head` forces SQLite to read the table. An index would show its own order. */
const NOT_IN_INDEX = `SELECT namespace, key, place, sequence, head FROM record AS r NOT INDEXED
  WHERE NOT EXISTS (SELECT 1 FROM record AS i INDEXED BY record_place
    WHERE i.place = r.place AND i.namespace = r.namespace AND i.key = r.key) LIMIT ${DAMAGED_MAX + 1}`;
/** A bare count(*) may take whichever tree is smaller. */
const COUNT_NAMES = "SELECT count(place) AS names FROM record INDEXED BY record_place";
const NAMES = "SELECT place, namespace, key FROM record INDEXED BY record_place";
/** Larger batches survive into the old generation, where hundreds of MiB wait for a full garbage collection. */
const NAMES_AT_ONCE = 256;
const NAMES_AT = "SELECT namespace, key FROM record INDEXED BY record_place WHERE place = ?";
/** Locates a row by a full scan, since a lookup by key may find another row that rightly has that key. */
const THIS_ROW = "FROM record NOT INDEXED WHERE +namespace = ? AND +key = ? AND +place = ?";

/**
 * Finds duplicate keys. A write to a row that a corrupt key hides creates a second row. The first would resurrect its
 * value once the second is deleted and reaped. The unary plus keeps SQLite from relying on the key order.
 */
const NAMED_TWICE = `SELECT namespace, key, place, max(sequence) AS newest FROM record NOT INDEXED
  GROUP BY +namespace, +key, +place HAVING count(*) > 1 LIMIT ${DAMAGED_MAX + 1}`;

type Name = Pick<DiskRow, "namespace" | "key" | "position">;

interface DamagedRow {
  /** The raw namespace, key and place columns, whatever their types. */
  readonly found: readonly SqlValue[];
  readonly sequence: number;
  /** The raw column. */
  readonly head: Uint8Array;
  /** The name that the row was written under; undefined if it cannot be recovered. */
  readonly written: Name | undefined;
  /** The row is intact, and only missing from the index. */
  readonly isSound: boolean;
}

/**
 * Restores the original key and position of each row. Reads the whole table. The caller must recount usage.
 * Before the commit, `onOrdered` gets the number of rows lost: their keys are unrecoverable, were rewritten since, or
 * survive only in the index. @throws SqliteError
 */
export function restoreOrder(
  database: SqliteDatabase,
  hasher: Hasher,
  onOrdered: (lost: number) => void,
): void {
  whileSpilling(database, () => reorder(database, hasher, onOrdered));
}

function reorder(
  database: SqliteDatabase,
  hasher: Hasher,
  onOrdered: (lost: number) => void,
): void {
  const damaged = findDamaged(database, hasher);
  const named = numberOf(database.prepare(COUNT_NAMES).get()?.["names"]);
  database.exec("BEGIN IMMEDIATE");
  try {
    let lost = rewrite(database, damaged);
    // An index that was built from a damaged row agrees with it, and so does not reveal it.
    const misplaced = findMisplaced(database, hasher);
    if (misplaced.length > 0) {
      lost += rewrite(database, examine(database, hasher, misplaced));
      if (findMisplaced(database, hasher).length > 0) {
        throw new SqliteError("corrupt", "a misplaced row cannot be moved");
      }
    }
    // A lost page write leaves rows that exist only in the index.
    const rows = numberOf(database.prepare("SELECT count(*) AS rows FROM record").get()?.["rows"]);
    onOrdered(Math.max(lost, named - rows));
    database.exec("COMMIT");
  } catch (error) {
    rollBack(database.prepare("ROLLBACK"));
    throw error;
  }
}

/** Rewrites the rows under their original names, and rebuilds the index. Returns the number of rows lost. */
function rewrite(database: SqliteDatabase, damaged: readonly DamagedRow[]): number {
  const body = database.prepare(`SELECT body ${THIS_ROW}`);
  const bodies = damaged.map(({ found }) => body.get(...found)?.["body"] ?? null);
  const index = database.prepare("SELECT sql FROM sqlite_schema WHERE name = 'record_place'").get();
  // With the index in place, SQLite would look each row up by its key to delete it.
  database.exec("DROP INDEX record_place");
  const remove = database.prepare(`DELETE ${THIS_ROW}`);
  for (const { found } of damaged) remove.run(...found);
  const isThere = database.prepare("SELECT 1 FROM record WHERE namespace = ? AND key = ?");
  const insert = database.prepare("INSERT INTO record VALUES (?, ?, ?, ?, ?, ?)");
  let lost = removeReplaced(database);
  damaged.forEach(({ written, sequence, head }, i) => {
    if (written === undefined || isThere.get(written.namespace, written.key) !== undefined) {
      lost++;
      return;
    }
    const { namespace, key, position } = written;
    insert.run(namespace, key, position, sequence, head, bodies[i] ?? null);
  });
  database.exec(String(index?.["sql"]));
  return lost;
}

/** Keeps only the newest row of each duplicate key, and counts those keys. The writer never saw the hidden row. */
function removeReplaced(database: SqliteDatabase): number {
  const twice = database.prepare(NAMED_TWICE).all();
  if (twice.length > DAMAGED_MAX) throw new SqliteError("corrupt", "too many rows were hidden");
  const remove = database.prepare(`DELETE ${THIS_ROW} AND sequence < ?`);
  for (const { namespace, key, place: position, newest } of twice) {
    remove.run(namespace ?? null, key ?? null, position ?? null, newest ?? null);
  }
  return twice.length;
}

function findDamaged(database: SqliteDatabase, hasher: Hasher): DamagedRow[] {
  const rows = database.prepare(NOT_IN_INDEX).all();
  if (rows.length > DAMAGED_MAX) throw new SqliteError("corrupt", "too many keys are damaged");
  const damaged = examine(database, hasher, rows);
  // Next to a corrupt key, intact rows that the index lacks were hidden until a newer row of the same key was reaped
  // along with the index entry. They would resurrect deleted data. With no corrupt key, the index itself is damaged.
  return damaged.every(({ isSound }) => isSound) ? [] : damaged;
}

/** The rows whose position is not the hash of their key. REQUIRES: the index was just built, and so is in order. */
function findMisplaced(database: SqliteDatabase, hasher: Hasher): SqlRow[] {
  const order = `ORDER BY place, namespace, key LIMIT ${NAMES_AT_ONCE}`;
  const next = database.prepare(`${NAMES} WHERE (place, namespace, key) > (?, ?, ?) ${order}`);
  const misplaced: SqlRow[] = [];
  let entries = database.prepare(`${NAMES} ${order}`).all();
  for (;;) {
    misplaced.push(...entries.filter((entry) => entry["place"] !== placeOf(hasher, nameOf(entry))));
    if (misplaced.length > DAMAGED_MAX)
      throw new SqliteError("corrupt", "too many keys are damaged");
    const last = entries[NAMES_AT_ONCE - 1];
    if (last === undefined) break;
    entries = next.all(last["place"] ?? null, last["namespace"] ?? null, last["key"] ?? null);
  }
  const whole = database.prepare(`SELECT namespace, key, place, sequence, head ${THIS_ROW}`);
  return misplaced.map((entry) => whole.get(...rawNameOf(entry)) ?? entry);
}

function examine(database: SqliteDatabase, hasher: Hasher, rows: readonly SqlRow[]): DamagedRow[] {
  const checksum = new RowChecksum(hasher);
  const namesAt = database.prepare(NAMES_AT);
  return rows.map((row): DamagedRow => {
    const name = nameOf(row);
    const { position } = name;
    const head = bytesOf(row["head"]);
    const sequence = numberOf(row["sequence"]);
    const isName = (name: Name): boolean =>
      checksum.matches({ ...unpackHead(head), sequence, ...name });
    const isSound = isName(name);
    const names = namesAt.all(position).map((known) => nameOf({ ...known, place: position }));
    const placed = { ...name, position: placeOf(hasher, name) };
    const written = isSound ? undefined : [placed, ...names].find(isName);
    return { found: rawNameOf(row), sequence, head, written, isSound };
  });
}

function nameOf(row: SqlRow): Name {
  return {
    namespace: numberOf(row["namespace"]),
    key: bytesOf(row["key"]),
    position: numberOf(row["place"]),
  };
}

function rawNameOf(row: SqlRow): SqlValue[] {
  return [row["namespace"] ?? null, row["key"] ?? null, row["place"] ?? null];
}

function placeOf(hasher: Hasher, { namespace, key }: Name): number {
  return positionOf(hashOf(hasher, namespace, key));
}
