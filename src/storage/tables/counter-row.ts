/** The single row of the table `counter`. Every commit writes it, so it is exact after any stop. */
import { equalBytes, isBytes } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { passingBytes } from "../../core/base/slab.ts";
import { type SqliteDatabase, SqliteError, type SqlRow } from "../../env/sqlite.ts";
import { numberOf } from "./row-bytes.ts";
import { sumOf } from "./sqlite-meta.ts";
import type { Statements } from "./statements.ts";

export interface Counters {
  readonly rows: number;
  readonly bytes: number;
  readonly sequence: number;
  /** Committed transactions, not counting those that only mark a clean stop. */
  readonly commits: number;
  readonly clean: boolean;
}

const FIELD_BYTES = 8;
/** The gap to leave if the highest sequence is unknown: the rows written last may have been deleted. */
const SEQUENCES_SKIPPED = 1_000_000;

/**
 * Names the rule by which rows are dead, so that a count made by another rule is not continued: it would drift as
 * those rows are reaped. Up to 0.8.0 a deleted counter was not dead, and the checksum had no such field.
 */
const DEAD_RULE = 2;

export class CounterRow {
  /** False if the row failed its checksum, so that it must be recounted. */
  readonly isWhole: boolean;
  readonly #statements: Statements;
  readonly #hasher: Hasher;
  #committed: Counters;

  // These include the open transaction.
  rows: number;
  bytes: number;
  sequence: number;

  /** As Disk.dead. */
  dead: number | null;

  /** @throws SqliteError when there is no such row. */
  constructor(database: SqliteDatabase, statements: Statements, hasher: Hasher) {
    const row = statements.readCounter.get();
    if (row === undefined) throw new SqliteError("corrupt", "the counter row is missing");
    const found = countersOf(row);
    this.isWhole = isWhole(hasher, row);
    this.#statements = statements;
    this.#hasher = hasher;
    this.rows = found.rows;
    this.bytes = found.bytes;
    this.dead = deadIn(hasher, row["dead"], found);
    // Large bodies are keyed by sequence, so reusing one would overwrite a body.
    this.sequence = Math.max(found.sequence, newestLargeBody(database));
    this.#committed = { ...found, sequence: this.sequence };
  }

  /** As of the last commit. */
  get committed(): Counters {
    return this.#committed;
  }

  /** Adopts a recount, which misses the sequences of deleted rows. `commits` is the known commit count, or 0. */
  count(counted: Pick<Counters, "rows" | "bytes" | "sequence">, commits: number): void {
    this.rows = counted.rows;
    this.bytes = counted.bytes;
    this.dead = null;
    if (this.isWhole) {
      this.sequence = Math.max(this.sequence, counted.sequence);
      return;
    }
    this.sequence = counted.sequence + SEQUENCES_SKIPPED;
    if (commits > 0) this.#committed = { ...this.#committed, commits };
  }

  /** Writes the row for the coming commit. Pass the result to `hasCommitted` afterwards. */
  write(sumOfMeta: Uint8Array): Counters {
    return this.#write({ ...this.#now, commits: this.#committed.commits + 1 }, sumOfMeta);
  }

  /** Marks a clean stop. */
  writeClean(sumOfMeta: Uint8Array): void {
    this.#write({ ...this.#now, clean: true }, sumOfMeta);
  }

  hasCommitted(counters: Counters): void {
    this.#committed = counters;
  }

  rolledBack(): void {
    this.rows = this.#committed.rows;
    this.bytes = this.#committed.bytes;
    this.sequence = this.#committed.sequence;
  }

  get #now(): Counters {
    const { rows, bytes, sequence } = this;
    return { rows, bytes, sequence, commits: this.#committed.commits, clean: false };
  }

  #write(counters: Counters, sumOfMeta: Uint8Array): Counters {
    const { rows, bytes, sequence, commits, clean } = counters;
    const sum = sumOfCounters(this.#hasher, counters);
    const { writeCounter } = this.#statements;
    const dead = this.dead === null ? null : encodeDead(this.#hasher, this.dead, counters);
    writeCounter.run(rows, bytes, sequence, commits, clean ? 1 : 0, sumOfMeta, sum, dead);
    return counters;
  }
}

/** False if the row fails its checksum. A row without a checksum is trusted. */
export function isWhole(hasher: Hasher, row: SqlRow): boolean {
  const { sum } = row;
  return !isBytes(sum) || equalBytes(sum, sumOfCounters(hasher, countersOf(row)));
}

function countersOf(row: SqlRow): Counters {
  return {
    rows: numberOf(row["rows"]),
    bytes: numberOf(row["bytes"]),
    sequence: numberOf(row["sequence"]),
    commits: numberOf(row["commits"]),
    clean: row["clean"] === 1,
  };
}

/** xxHash64 of the five numbers as big-endian doubles. A corrupt sequence could otherwise be assigned twice. */
function sumOfCounters(hasher: Hasher, counters: Counters): Uint8Array {
  const { rows, bytes, sequence, commits, clean } = counters;
  return sumOf(hasher, doubles([rows, bytes, sequence, commits, clean ? 1 : 0]));
}

const field = new DataView(new ArrayBuffer(FIELD_BYTES));
const fieldBytes = new Uint8Array(field.buffer);

/** Big-endian. */
function doubles(numbers: readonly number[]): Uint8Array {
  const bytes = passingBytes.take(numbers.length * FIELD_BYTES);
  for (const [i, number] of numbers.entries()) {
    field.setFloat64(0, number);
    bytes.set(fieldBytes, i * FIELD_BYTES);
  }
  return bytes;
}

/** The count, and a checksum that ties it to this commit and to DEAD_RULE. */
function encodeDead(hasher: Hasher, dead: number, { rows, bytes, commits }: Counters): Uint8Array {
  const encoded = doubles([dead, 0]);
  encoded.set(sumOf(hasher, doubles([dead, rows, bytes, commits, DEAD_RULE])), FIELD_BYTES);
  return encoded;
}

/** Null if the count is missing, damaged, or from another commit. */
function deadIn(hasher: Hasher, stored: unknown, counters: Counters): number | null {
  if (!isBytes(stored) || stored.length !== 2 * FIELD_BYTES) return null;
  const dead = new DataView(stored.buffer, stored.byteOffset).getFloat64(0);
  return equalBytes(stored, encodeDead(hasher, dead, counters)) ? dead : null;
}

/** A single primary key lookup. */
function newestLargeBody(database: SqliteDatabase): number {
  const newest = database.prepare("SELECT max(sequence) AS newest FROM large_body").get();
  return Math.max(0, numberOf(newest?.["newest"]));
}
