import { compareBytes, utf8Decode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { FormatError } from "../../core/base/errors.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { makeKey, positionOf } from "../../core/base/key.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { largeValueOf, valueBytesOf } from "../../core/records/large-value.ts";
import { decodeRecord, valuesIntact } from "../../core/records/record-codec.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { SideRow } from "../../env/disk.ts";
import { type SqliteDatabase, SqliteError, type SqlRow } from "../../env/sqlite.ts";
import { ACTOR_META, EPOCH_LEASE_META, NODE_META } from "../contract/meta-names.ts";
import { RowChecksum } from "../tables/checksum.ts";
import { isWhole } from "../tables/counter-row.ts";
import { formatByTables } from "../tables/format-by-tables.ts";
import { LOCAL_BYTES, unpackHead } from "../tables/row-bytes.ts";
import {
  APPLICATION_ID,
  hasNumbers,
  isReadable,
  pragmaNumber,
  SCHEMA_VERSION,
} from "../tables/schema.ts";
import { damagedMeta, isMetaComplete } from "../tables/sqlite-meta.ts";
import { TableWalk } from "./table-walk.ts";

/** `damage`: the data differs from what was written. `unchecked`: it could not be examined. `note`: informational. */
export interface Finding {
  readonly kind: "damage" | "unchecked" | "note";
  /** A file, a table or a row. */
  readonly where: string;
  readonly what: string;
  /** The row's key. It may be personal data, so it is omitted from logs and from anything that leaves the machine. */
  readonly key?: string;
}

export interface DatabaseFigures {
  readonly rows: number;
  /** Heads and values. */
  readonly bytes: number;
  readonly asideRows: number;
  /** Rows of a restored backup, kept in separate tables until the other owners confirm them. */
  readonly restoredRows: number;
  readonly values: number;
  readonly damagedRows: number;
  readonly sequence: number;
  /** The number of the newest commit. */
  readonly commits: number;
}

export interface VerifyDatabaseParts {
  readonly database: SqliteDatabase;
  readonly hasher: Hasher;
  readonly onFinding: (finding: Finding) => void;
  /** Called when SQLite reports an error or a fault. The findings may then stem from a failed read. */
  readonly onDoubt?: () => void;
  /** Called periodically, and may yield to other work. */
  readonly onProgress: (rowsDone: number, rowsTotal: number) => Promise<void>;
  /** Called for each readable row of a side table. */
  readonly onSideRow?: (sideTable: string) => void;
  /** Checks the file of a large value. Returns its fault, or null. */
  readonly valueFault: (sibling: Sibling) => Promise<string | null>;
  /** Also run SQLite's integrity check, which is thorough but cannot yield. */
  readonly structure: boolean;
}

/** SQLite's integrity check stops after this many faults. */
const STRUCTURE_FAULTS_MAX = 20;
/** At most this many damaged rows are reported individually. */
const ROWS_NAMED_MAX = 100;

type Counter = { -readonly [Name in keyof DatabaseFigures]: number };

/** Reads and verifies everything in a database without changing it. */
export async function verifyDatabase(parts: VerifyDatabaseParts): Promise<DatabaseFigures> {
  const verification = new Verification(parts);
  for (const { rowsDone, rowsTotal } of verification.slices()) {
    await verification.checkFiles(parts.valueFault);
    await parts.onProgress(rowsDone, rowsTotal);
  }
  return verification.figures;
}

/**
 * The first sign that a row is damaged or missing, or null. It compares the rows with their checksums and their
 * counters, and blocks meanwhile. Neither the structure nor the files of large values are checked.
 */
export function firstRowFault(database: SqliteDatabase, hasher: Hasher): string | null {
  const faults: string[] = [];
  const onFinding = ({ kind, where, what }: Finding): void => {
    if (kind === "damage") faults.push(`${where}: ${what}`);
  };
  for (const _ of new Verification({ database, hasher, onFinding, structure: false }).slices()) {
    if (faults.length > 0) break;
  }
  return faults[0] ?? null;
}

type VerificationParts = Omit<VerifyDatabaseParts, "onProgress" | "valueFault">;

/** Yields after each slice of rows. */
type Slices = Generator<{ readonly rowsDone: number; readonly rowsTotal: number }, void>;

class Verification {
  readonly #parts: VerificationParts;
  readonly #checksum: RowChecksum;
  readonly #figures: Counter = {
    rows: 0,
    bytes: 0,
    asideRows: 0,
    restoredRows: 0,
    values: 0,
    damagedRows: 0,
    sequence: 0,
    commits: 0,
  };
  /** The large values of the latest slice's intact rows. */
  #large: { readonly row: SqlRow; readonly sibling: Sibling }[] = [];
  /** False once a malformed row was found, because its length is unknown. */
  #isMeasured = true;

  constructor(parts: VerificationParts) {
    this.#parts = parts;
    this.#checksum = new RowChecksum(parts.hasher);
  }

  get figures(): DatabaseFigures {
    return this.#figures;
  }

  *slices(): Slices {
    const { structure } = this.#parts;
    if (!this.#guard("header", () => this.#header())) return;
    if (structure) this.#guard("tree", () => this.#structure());
    const restored = this.#restoredTables();
    const indexed = this.#count("aside");
    const counts = [this.#counter("rows"), indexed, ...restored.map((table) => this.#count(table))];
    const total = counts.reduce((sum, count) => sum + count);
    for (const table of ["record", "aside", ...restored]) {
      if (table.includes("aside")) yield* this.#sideRows(table, total);
      else yield* this.#records(table, total);
    }
    // No counter covers the side rows, but their index has an entry for each.
    const { asideRows } = this.#figures;
    if (indexed > asideRows) {
      this.#parts.onDoubt?.();
      this.#damage(
        "aside",
        `its index has ${counted(indexed, "row")}, but the table has ${asideRows}`,
      );
    }
    this.#guard("counter", () => this.#usage());
    this.#guard("meta", () => {
      verifyMeta(this.#parts.database, this.#parts.hasher, (where, what) => {
        this.#damage(where, what);
      });
    });
  }

  /** Checks the files of the latest slice. */
  async checkFiles(valueFault: VerifyDatabaseParts["valueFault"]): Promise<void> {
    for (const { row, sibling } of this.#large) {
      const fault = await valueFault(sibling);
      if (fault !== null) this.#damagedRow(row, fault);
    }
  }

  /** Returns false if SQLite could not read any further. */
  #guard(where: string, run: () => void): boolean {
    try {
      run();
      return true;
    } catch (error) {
      if (!(error instanceof SqliteError)) throw error;
      this.#parts.onDoubt?.();
      this.#damage(where, error.message);
      return false;
    }
  }

  #damage(where: string, what: string): void {
    this.#parts.onFinding({ kind: "damage", where, what });
  }

  #header(): void {
    const { database } = this.#parts;
    const format = formatByTables(database);
    if (format !== null && isReadable(format) && !hasNumbers(database, format)) {
      const what = "its application id or format number is damaged";
      this.#damage("header", `${what}: the next start repairs it`);
      return;
    }
    if (pragmaNumber(database, "application_id") !== APPLICATION_ID) {
      throw new SqliteError("not-a-database", "it is not a Gyre database");
    }
    const version = pragmaNumber(database, "user_version");
    if (!isReadable(version)) {
      throw new SqliteError("other", `its format is ${version}, this Gyre's ${SCHEMA_VERSION}`);
    }
  }

  #structure(): void {
    const { database } = this.#parts;
    const sql = `PRAGMA integrity_check(${STRUCTURE_FAULTS_MAX})`;
    for (const row of database.prepare(sql).all()) {
      const fault = String(row["integrity_check"]);
      if (fault === "ok") continue;
      this.#parts.onDoubt?.();
      this.#damage("tree", fault);
    }
  }

  /** The names come from restored-tables.ts. */
  #restoredTables(): string[] {
    let names: string[] = [];
    this.#guard("tables", () => {
      const sql =
        "SELECT name FROM sqlite_schema WHERE type = 'table' AND name GLOB 'restored_*' ORDER BY name";
      names = this.#parts.database
        .prepare(sql)
        .all()
        .map((row) => String(row["name"]));
    });
    return names;
  }

  *#records(table: string, total: number): Slices {
    let last: { readonly namespace: number; readonly key: Uint8Array } | null = null;
    yield* this.#walk(table, ["namespace", "key"], ["place", "sequence"], total, (row) => {
      const key = row["key"] as Uint8Array;
      const namespace = row["namespace"] as number;
      const isLater: boolean =
        last === null || namespace > last.namespace || compareBytes(key, last.key) > 0;
      if (!isLater) this.#damagedRow(row, "it is out of order: reads may miss its neighbours");
      last = { namespace, key };
      this.#row(row, {});
    });
  }

  *#sideRows(table: string, total: number): Slices {
    const names = ["namespace", "key", "shelf"];
    yield* this.#walk(table, names, ["place", "sequence", "note"], total, (row) => {
      this.#parts.onSideRow?.(row["shelf"] as string);
      this.#row(row, { sideTable: row["shelf"] as string, note: row["note"] as Uint8Array });
    });
  }

  /** Calls `visit` for each readable row. */
  *#walk(
    table: string,
    names: readonly string[],
    columns: readonly string[],
    total: number,
    visit: (row: SqlRow) => void,
  ): Slices {
    const walk = new TableWalk(this.#parts.database, table, names, columns);
    const next = (): readonly SqlRow[] => {
      let rows: readonly SqlRow[] = [];
      this.#guard(table, () => {
        rows = walk.next();
      });
      return rows;
    };
    for (let rows = next(); rows.length > 0; rows = next()) {
      for (const row of rows) {
        this.#tally(table, row);
        if (row["head"] === undefined) {
          this.#parts.onDoubt?.();
          this.#damagedRow(row, "SQLite cannot parse it");
        } else visit(row);
      }
      const { rows: own, asideRows, restoredRows } = this.#figures;
      yield { rowsDone: own + asideRows + restoredRows, rowsTotal: total };
      this.#large = [];
    }
  }

  #tally(table: string, row: SqlRow): void {
    const figures = this.#figures;
    if (table !== "record" && table !== "aside") {
      // The counters do not cover these rows, which may be from another point in time.
      figures.restoredRows++;
      return;
    }
    if (table === "aside") figures.asideRows++;
    else figures.rows++;
    if (row["head"] === undefined) {
      this.#isMeasured = false;
      return;
    }
    figures.sequence = Math.max(figures.sequence, row["sequence"] as number);
    if (table === "aside") return;
    figures.bytes += (row["head"] as Uint8Array).length - LOCAL_BYTES + valueBytesIn(row);
  }

  #row(row: SqlRow, side: Partial<Pick<SideRow, "sideTable" | "note">>): void {
    const namespace = row["namespace"] as number;
    const key = row["key"] as Uint8Array;
    const position = row["place"] as number;
    const sequence = row["sequence"] as number;
    const parts = unpackHead(row["head"]);
    if (!this.#checksum.matches({ namespace, key, position, sequence, ...parts, ...side })) {
      this.#damagedRow(row, "its checksum does not match");
      return;
    }
    try {
      const record = decodeRecord(parts.head, row["body"] as Uint8Array);
      this.#figures.values += dataOf(record).siblings.length;
      const known = makeKey(this.#parts.hasher, parseNamespaceId(namespace), utf8Decode(key));
      if (!valuesIntact(this.#parts.hasher, record)) this.#damagedRow(row, "a value is damaged");
      else if (positionOf(known.hash) !== position)
        this.#damagedRow(row, "its ring position is wrong");
      else {
        const large = record.siblings.filter((sibling) => largeValueOf(sibling) !== null);
        for (const sibling of large) this.#large.push({ row, sibling });
      }
    } catch (error) {
      if (!(error instanceof FormatError || error instanceof TypeError)) throw error;
      this.#damagedRow(row, error.message);
    }
  }

  #damagedRow(row: SqlRow, what: string): void {
    this.#figures.damagedRows++;
    if (this.#figures.damagedRows > ROWS_NAMED_MAX) return;
    const { hash64 } = this.#parts.hasher;
    const bytes = row["key"] as Uint8Array;
    const where = `row ${row["namespace"]}/${hash64(bytes).hi.toString(16).padStart(8, "0")}`;
    this.#parts.onFinding({ kind: "damage", where, what, ...keyOf(bytes) });
  }

  #usage(): void {
    const { rows, bytes, sequence } = this.#figures;
    const compare = (name: string, found: number): void => {
      const said = this.#counter(name);
      if (said !== found) this.#damage("counter", `${name} is ${said}, but there are ${found}`);
    };
    compare("rows", rows);
    if (this.#isMeasured) compare("bytes", bytes);
    if (this.#counter("sequence") < sequence) {
      this.#damage("counter", `sequence is ${this.#counter("sequence")}, a row has ${sequence}`);
    }
    const row = this.#parts.database.prepare("SELECT * FROM counter WHERE id = 0").get();
    if (row !== undefined && !isWhole(this.#parts.hasher, row)) {
      this.#damage("counter", "its checksum does not match");
    }
    this.#figures.sequence = this.#counter("sequence");
    this.#figures.commits = this.#counter("commits");
    if (this.#counter("clean") !== 1) {
      this.#parts.onFinding({
        kind: "note",
        where: "counter",
        what: "the last process did not stop cleanly",
      });
    }
  }

  #counter(name: string): number {
    let value = 0;
    this.#guard("counter", () => {
      const sql = "SELECT rows, bytes, sequence, commits, clean FROM counter WHERE id = 0";
      value = Number(this.#parts.database.prepare(sql).get()?.[name] ?? 0);
    });
    return value;
  }

  /** SQLite counts an index if there is one. 0 if that fails: whether rows are lost shows when they are read. */
  #count(table: string): number {
    try {
      const sql = `SELECT count(*) AS count FROM ${table}`;
      return Number(this.#parts.database.prepare(sql).get()?.["count"] ?? 0);
    } catch (error) {
      if (!(error instanceof SqliteError)) throw error;
      return 0;
    }
  }
}

/** Omits a key that is not valid UTF-8. */
function keyOf(bytes: Uint8Array): { readonly key?: string } {
  try {
    return { key: utf8Decode(bytes) };
  } catch {
    return {};
  }
}

/** The value bytes that the usage counter includes for a row. */
function valueBytesIn(row: SqlRow): number {
  const body = row["body"] as Uint8Array;
  try {
    return valueBytesOf(decodeRecord(unpackHead(row["head"]).head, body)) ?? body.length;
  } catch {
    return body.length;
  }
}

/** Verifies the meta rows. @throws SqliteError if they cannot be read. */
function verifyMeta(
  database: SqliteDatabase,
  hasher: Hasher,
  onDamage: (where: string, what: string) => void,
): void {
  const bytesOf = (name: string): number | undefined => {
    const row = database.prepare("SELECT value FROM meta WHERE name = ?").get(name);
    return (row?.["value"] as Uint8Array | undefined)?.length;
  };
  const want = (name: string, bytes: number): void => {
    const found = bytesOf(name);
    if (found === undefined || found === bytes) return;
    onDamage(`meta ${name}`, `it has ${counted(found, "byte")} instead of ${bytes}`);
  };
  want(ACTOR_META, 16);
  want(EPOCH_LEASE_META, 8);
  want(NODE_META, 32);
  for (const name of damagedMeta(database, hasher)) {
    onDamage(`meta ${name}`, "its checksum does not match");
  }
  if (!isMetaComplete(database)) onDamage("meta", "rows are missing or stale");
  if (bytesOf(NODE_META) === undefined) onDamage("meta", "it has no node id");
}
