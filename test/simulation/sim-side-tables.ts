import { byteString, compareBytes } from "../../src/core/base/bytes.ts";
import {
  bodyBytesOf,
  type PositionCursor,
  type SideRow,
  type SideTableUsage,
} from "../../src/env/disk.ts";

/** The side tables (SQL table `aside`) of a simulated disk, with rollback of the open transaction. */
export class SimSideTables {
  readonly #rows = new Map<string, SideRow>();
  readonly #before = new Map<string, SideRow | undefined>();

  get empty(): boolean {
    return this.#rows.size === 0;
  }

  rows(): readonly SideRow[] {
    return [...this.#rows.values()];
  }

  put(row: SideRow): void {
    const id = sideRowId(row.sideTable, row.namespace, row.key);
    this.#remember(id);
    this.#rows.set(id, row);
  }

  delete(sideTable: string, namespace: number, key: Uint8Array): void {
    const id = sideRowId(sideTable, namespace, key);
    this.#remember(id);
    this.#rows.delete(id);
  }

  ofKey(namespace: number, key: Uint8Array): SideRow[] {
    return this.rows()
      .filter((row) => row.namespace === namespace && compareBytes(row.key, key) === 0)
      .sort((a, b) => (a.sideTable < b.sideTable ? -1 : 1));
  }

  after(namespace: number, key: Uint8Array, limit: number): SideRow[] {
    const order = (a: SideRow, b: Pick<SideRow, "namespace" | "key">): number =>
      a.namespace - b.namespace || compareBytes(a.key, b.key);
    return this.rows()
      .filter((row) => order(row, { namespace, key }) > 0)
      .sort((a, b) => order(a, b) || (a.sideTable < b.sideTable ? -1 : 1))
      .slice(0, limit);
  }

  scan(sideTable: string, after: PositionCursor | null, limit: number): SideRow[] {
    return this.rows()
      .filter((row) => row.sideTable === sideTable)
      .filter((row) => after === null || comparePositions(cursorOf(row), after) > 0)
      .sort((a, b) => comparePositions(cursorOf(a), cursorOf(b)))
      .slice(0, limit);
  }

  usage(): ReadonlyMap<string, SideTableUsage> {
    const usage = new Map<string, SideTableUsage>();
    for (const row of this.#rows.values()) {
      const { sideTable, head, note } = row;
      const before = usage.get(sideTable) ?? { rows: 0, bytes: 0 };
      const bytes = before.bytes + head.length + bodyBytesOf(row) + note.length;
      usage.set(sideTable, { rows: before.rows + 1, bytes });
    }
    return usage;
  }

  committed(): void {
    this.#before.clear();
  }

  rolledBack(): void {
    for (const [id, row] of this.#before) {
      if (row === undefined) this.#rows.delete(id);
      else this.#rows.set(id, row);
    }
    this.#before.clear();
  }

  image(): ReadonlyMap<string, SideRow> {
    return new Map(this.#rows);
  }

  putBack(image: ReadonlyMap<string, SideRow>): void {
    this.lose();
    for (const [id, row] of image) this.#rows.set(id, row);
  }

  lose(): void {
    this.#rows.clear();
    this.#before.clear();
  }

  #remember(id: string): void {
    if (!this.#before.has(id)) this.#before.set(id, this.#rows.get(id));
  }
}

export function cursorOf(row: {
  readonly position: number;
  readonly namespace: number;
  readonly key: Uint8Array;
}): PositionCursor {
  return { position: row.position, namespace: row.namespace, keyBytes: row.key };
}

export function comparePositions(a: PositionCursor, b: PositionCursor): number {
  if (a.position !== b.position) return a.position - b.position;
  return a.namespace === b.namespace
    ? compareBytes(a.keyBytes, b.keyBytes)
    : a.namespace - b.namespace;
}

function sideRowId(sideTable: string, namespace: number, key: Uint8Array): string {
  return `${sideTable}\n${namespace}/${byteString(key)}`;
}
