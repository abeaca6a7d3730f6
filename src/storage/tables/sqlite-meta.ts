/**
 * The table `meta`. Its rows determine what a node promises and mints, and SQLite's main file has no checksums: a
 * flipped bit could give the node a different layout under the same version. So each row has a checksum. A lost page
 * write leaves missing or stale rows with valid checksums, so `counter`, on another page, holds a checksum of all.
 */

import { equalBytes, isBytes, utf8Encode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { writeU32 } from "../../core/encoding/big-endian.ts";
import { type SqliteDatabase, SqliteError, type SqlRow } from "../../env/sqlite.ts";
import { bytesOf } from "./row-bytes.ts";
import type { Statements } from "./statements.ts";

const SUM_BYTES = 8;
const NAME_LENGTH_BYTES = 4;

/** xxHash64 of nameBytes:4 name value; big-endian. */
export function metaSum(hasher: Hasher, name: string, value: Uint8Array): Uint8Array {
  const nameBytes = utf8Encode(name);
  const bytes = new Uint8Array(NAME_LENGTH_BYTES + nameBytes.length + value.length);
  writeU32(bytes, 0, nameBytes.length);
  bytes.set(nameBytes, NAME_LENGTH_BYTES);
  bytes.set(value, NAME_LENGTH_BYTES + nameBytes.length);
  return sumOf(hasher, bytes);
}

/** xxHash64, big-endian. */
export function sumOf(hasher: Hasher, bytes: Uint8Array): Uint8Array {
  const { hi, lo } = hasher.hash64(bytes);
  const sum = new Uint8Array(SUM_BYTES);
  writeU32(sum, 0, hi);
  writeU32(sum, 4, lo);
  return sum;
}

/** The names of all rows that fail their checksum. @throws SqliteError */
export function damagedMeta(database: SqliteDatabase, hasher: Hasher): string[] {
  return database
    .prepare("SELECT name, sum, value FROM meta")
    .all()
    .filter((row) => !isWhole(hasher, String(row["name"]), row))
    .map((row) => String(row["name"]));
}

/** The XOR of all row checksums, which a write can update incrementally. */
function sumOfMeta(database: SqliteDatabase): Uint8Array {
  let all: Uint8Array = new Uint8Array(SUM_BYTES);
  for (const row of database.prepare("SELECT sum FROM meta").all()) {
    all = combine(all, bytesOf(row["sum"]));
  }
  return all;
}

/** The checksum that the last commit stored. If there is none, that of the current rows. */
export function storedSumOfMeta(database: SqliteDatabase): Uint8Array {
  const stored = database.prepare("SELECT meta FROM counter WHERE id = 0").get()?.["meta"];
  return isBytes(stored) ? stored : sumOfMeta(database);
}

/** False if rows are missing, stale or extra, even if each one is intact. @throws SqliteError */
export function isMetaComplete(database: SqliteDatabase): boolean {
  return equalBytes(storedSumOfMeta(database), sumOfMeta(database));
}

export function damageOf(name: string): SqliteError {
  return new SqliteError("corrupt", `the checksum of the meta row ${name} does not match`);
}

function isWhole(hasher: Hasher, name: string, row: SqlRow): boolean {
  return equalBytes(metaSum(hasher, name, bytesOf(row["value"])), bytesOf(row["sum"]));
}

function combine(a: Uint8Array, b: Uint8Array | undefined): Uint8Array {
  return b === undefined ? a : a.map((byte, i) => byte ^ (b[i] ?? 0));
}

export class SqliteMeta {
  readonly #statements: Statements;
  readonly #hasher: Hasher;
  #committedSum: Uint8Array;
  #sum: Uint8Array;

  /** @param sum storedSumOfMeta, so that rows missing at this open are still detected at the next. */
  constructor(statements: Statements, hasher: Hasher, sum: Uint8Array) {
    this.#statements = statements;
    this.#hasher = hasher;
    this.#committedSum = sum;
    this.#sum = sum;
  }

  /** The checksum of all rows, including the open transaction. */
  get sum(): Uint8Array {
    return this.#sum;
  }

  committed(): void {
    this.#committedSum = this.#sum;
  }

  rolledBack(): void {
    this.#sum = this.#committedSum;
  }

  /** @throws SqliteError "corrupt" if the row fails its checksum. */
  get(name: string): Uint8Array | undefined {
    const row = this.#statements.getMeta.get(name);
    if (row === undefined) return undefined;
    if (isWhole(this.#hasher, name, row)) return row["value"] as Uint8Array;
    throw damageOf(name);
  }

  set(name: string, value: Uint8Array): void {
    const old = this.#sumOf(name);
    const sum = metaSum(this.#hasher, name, value);
    this.#statements.setMeta.run(name, sum, value);
    this.#sum = combine(combine(this.#sum, old), sum);
  }

  delete(name: string): void {
    const old = this.#sumOf(name);
    this.#statements.deleteMeta.run(name);
    this.#sum = combine(this.#sum, old);
  }

  names(prefix: string): string[] {
    return this.#statements.metaNames.all(prefix, prefix).map((row) => row["name"] as string);
  }

  #sumOf(name: string): Uint8Array | undefined {
    return this.#statements.getMetaSum.get(name)?.["sum"] as Uint8Array | undefined;
  }
}
