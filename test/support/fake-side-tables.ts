/** The side tables of a fake store. Writes are durable at once and never damaged. */
import { compareBytes } from "../../src/core/base/bytes.ts";
import { type Key, positionOf } from "../../src/core/base/key.ts";
import type { CausalRecord } from "../../src/core/records/version.ts";
import type { Minted, PositionCursor, SideTableUsage } from "../../src/env/disk.ts";
import type { RowName, SideRecord } from "../../src/storage/contract/record-store.ts";

type Row = { readonly state: "record" } & SideRecord;

export class FakeSideTables {
  readonly #rows: Row[] = [];

  set(
    sideTable: string,
    key: Key,
    record: CausalRecord,
    minted: Minted | null,
    note: Uint8Array,
    sequence: number,
  ): void {
    this.#delete(sideTable, key);
    this.#rows.push({ state: "record", sideTable, key, record, minted, note, sequence });
    this.#rows.sort((a, b) => comparePositions(cursorOf(a.key), cursorOf(b.key)));
  }

  ofKey(key: RowName): readonly Row[] {
    return this.#rows.filter((row) => sameName(row.key, key));
  }

  after(name: RowName, limit: number): readonly Row[] {
    const order = (a: RowName, b: RowName) =>
      a.namespace - b.namespace || compareBytes(a.bytes, b.bytes);
    const rows = this.#rows.filter(({ key }) => order(key, name) > 0);
    return rows.sort((a, b) => order(a.key, b.key)).slice(0, limit);
  }

  scan(
    sideTable: string,
    after: PositionCursor | null,
    limit: number,
  ): { rows: readonly Row[]; next: PositionCursor | null } {
    const rows = this.#rows
      .filter((row) => row.sideTable === sideTable)
      .filter((row) => after === null || comparePositions(cursorOf(row.key), after) > 0)
      .slice(0, limit);
    const last = rows.at(-1);
    return { rows, next: last === undefined || rows.length < limit ? null : cursorOf(last.key) };
  }

  drop(rows: readonly { sideTable: string; key: RowName; sequence: number }[]): boolean[] {
    return rows.map(({ sideTable, key, sequence }) => {
      const found = this.#rows.find((row) => row.sideTable === sideTable && sameName(row.key, key));
      if (found?.sequence !== sequence) return false;
      this.#delete(sideTable, key);
      return true;
    });
  }

  usage(): ReadonlyMap<string, SideTableUsage> {
    const usage = new Map<string, SideTableUsage>();
    for (const { sideTable, record, note } of this.#rows) {
      const before = usage.get(sideTable) ?? { rows: 0, bytes: 0 };
      let bytes = before.bytes + note.length;
      for (const sibling of record.siblings) bytes += sibling.valueBytes;
      usage.set(sideTable, { rows: before.rows + 1, bytes });
    }
    return usage;
  }

  #delete(sideTable: string, key: RowName): void {
    const at = this.#rows.findIndex((row) => row.sideTable === sideTable && sameName(row.key, key));
    if (at >= 0) this.#rows.splice(at, 1);
  }
}

export function cursorOf(key: Key): PositionCursor {
  return { position: positionOf(key.hash), namespace: key.namespace, keyBytes: key.bytes };
}

export function comparePositions(a: PositionCursor, b: PositionCursor): number {
  if (a.position !== b.position) return a.position - b.position;
  return a.namespace === b.namespace
    ? compareBytes(a.keyBytes, b.keyBytes)
    : a.namespace - b.namespace;
}

function sameName(a: RowName, b: RowName): boolean {
  return a.namespace === b.namespace && compareBytes(a.bytes, b.bytes) === 0;
}
