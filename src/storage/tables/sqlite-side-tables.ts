import {
  bodyBytesOf,
  type PositionCursor,
  type SideRow,
  type SideTableUsage,
} from "../../env/disk.ts";
import type { SqliteStatement, SqlRow } from "../../env/sqlite.ts";
import type { LargeBodies } from "./large-bodies.ts";
import { bytesOf, numberOf, packHead, unpackHead } from "./row-bytes.ts";
import type { Statements } from "./statements.ts";

/** The side tables of one database. Their usage is counted once at open, and then tracked in memory. */
export class SqliteSideTables {
  readonly #statements: Statements;
  readonly #large: LargeBodies;
  readonly #usage = new Map<string, SideTableUsage>();
  /** The usage of each side table before the open transaction changed it. */
  readonly #before = new Map<string, SideTableUsage | undefined>();

  constructor(statements: Statements, large: LargeBodies) {
    this.#statements = statements;
    this.#large = large;
    this.count();
  }

  /** Recounts all side tables. */
  count(): void {
    this.#usage.clear();
    for (const row of this.#statements.readSideTables.all()) {
      const usage = { rows: row["rows"] as number, bytes: row["bytes"] as number };
      this.#usage.set(row["shelf"] as string, usage);
    }
  }

  usage(): ReadonlyMap<string, SideTableUsage> {
    return this.#usage;
  }

  /** Returns the bytes written. */
  put(row: SideRow): number {
    const { sideTable, namespace, key, head, note } = row;
    const old = this.#bytesOf(sideTable, namespace, key);
    this.#large.deleteOf(old, namespace, key, sideTable);
    this.#statements.putSideRow.run(
      namespace,
      key,
      sideTable,
      row.position,
      row.sequence,
      note,
      packHead(row),
      this.#large.put(row),
    );
    const bytes = head.length + bodyBytesOf(row) + note.length;
    this.#account(sideTable, old === undefined ? 1 : 0, bytes - (old ?? 0));
    return head.length + row.body.length + note.length;
  }

  delete(sideTable: string, namespace: number, key: Uint8Array): void {
    const old = this.#bytesOf(sideTable, namespace, key);
    if (old === undefined) return;
    this.#large.deleteOf(old, namespace, key, sideTable);
    this.#statements.deleteSideRow.run(namespace, key, sideTable);
    this.#account(sideTable, -1, -old);
  }

  ofKey(namespace: number, key: Uint8Array): SideRow[] {
    return this.#statements.sideRowsOf.all(namespace, key).map(sideRow);
  }

  after(namespace: number, key: Uint8Array, limit: number): SideRow[] {
    return this.#statements.sideRowsAfter.all(namespace, key, limit).map(sideRow);
  }

  scan(sideTable: string, after: PositionCursor | null, limit: number): SideRow[] {
    const [first, next] = this.#statements.scanSideTable as [SqliteStatement, SqliteStatement];
    const rows =
      after === null
        ? first.all(sideTable, limit)
        : next.all(sideTable, after.position, after.namespace, after.keyBytes, limit);
    return rows.map(sideRow);
  }

  committed(): void {
    this.#before.clear();
  }

  rolledBack(): void {
    for (const [sideTable, usage] of this.#before) {
      if (usage === undefined) this.#usage.delete(sideTable);
      else this.#usage.set(sideTable, usage);
    }
    this.#before.clear();
  }

  #bytesOf(sideTable: string, namespace: number, key: Uint8Array): number | undefined {
    return this.#statements.sizeSideRow.get(namespace, key, sideTable)?.["bytes"] as
      | number
      | undefined;
  }

  #account(sideTable: string, rows: number, bytes: number): void {
    const old = this.#usage.get(sideTable);
    if (!this.#before.has(sideTable)) this.#before.set(sideTable, old);
    const now = { rows: (old?.rows ?? 0) + rows, bytes: (old?.bytes ?? 0) + bytes };
    if (now.rows === 0) this.#usage.delete(sideTable);
    else this.#usage.set(sideTable, now);
  }
}

function sideRow(row: SqlRow): SideRow {
  return {
    sideTable: row["shelf"] as string,
    namespace: numberOf(row["namespace"]),
    key: row["key"] as Uint8Array,
    position: numberOf(row["place"]),
    sequence: numberOf(row["sequence"]),
    note: bytesOf(row["note"]),
    ...unpackHead(row["head"]),
    body: bytesOf(row["body"]),
  };
}
