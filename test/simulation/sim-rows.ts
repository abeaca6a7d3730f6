import { byteString, compareBytes } from "../../src/core/base/bytes.ts";
import { RING_POSITIONS } from "../../src/core/base/key.ts";
import {
  bodyBytesOf,
  type DiskRow,
  type DiskRowHead,
  type DiskScan,
  type MaskedScan,
  type PositionScan,
} from "../../src/env/disk.ts";
import { comparePositions, cursorOf } from "./sim-side-tables.ts";

/** The table `record` of a simulated disk, with rollback of the open transaction. */
export class SimRows {
  readonly #rows = new Map<string, DiskRow>();
  /** Keys by namespace, in byte order. */
  readonly #keys = new Map<number, Uint8Array[]>();
  readonly #before = new Map<string, DiskRow | undefined>();
  #bytes = 0;

  get size(): number {
    return this.#rows.size;
  }

  /** Of heads and bodies. */
  get bytes(): number {
    return this.#bytes;
  }

  all(): readonly DiskRow[] {
    return [...this.#rows.values()];
  }

  get(namespace: number, key: Uint8Array): DiskRow | undefined {
    return this.#rows.get(rowId(namespace, key));
  }

  put(row: DiskRow): void {
    const id = rowId(row.namespace, row.key);
    const old = this.#rows.get(id);
    if (!this.#before.has(id)) this.#before.set(id, old);
    // As in SQLite, an overwrite keeps the row's ring position.
    this.#set(id, old === undefined ? row : { ...row, position: old.position });
  }

  delete(namespace: number, key: Uint8Array): void {
    const id = rowId(namespace, key);
    const old = this.#rows.get(id);
    if (!this.#before.has(id)) this.#before.set(id, old);
    this.#unset(id);
  }

  /** Replaces an existing row outside of any transaction. */
  damage(row: DiskRow): void {
    this.#set(rowId(row.namespace, row.key), row);
  }

  committed(): void {
    this.#before.clear();
  }

  rolledBack(): void {
    for (const [id, row] of this.#before) {
      if (row === undefined) this.#unset(id);
      else this.#set(id, row);
    }
    this.#before.clear();
  }

  image(): ReadonlyMap<string, DiskRow> {
    return new Map(this.#rows);
  }

  putBack(image: ReadonlyMap<string, DiskRow>): void {
    this.lose();
    for (const [id, row] of image) this.#set(id, row);
  }

  lose(): void {
    this.#rows.clear();
    this.#keys.clear();
    this.#before.clear();
    this.#bytes = 0;
  }

  scan(range: DiskScan): DiskRowHead[] {
    const keys = this.#keys.get(range.namespace) ?? [];
    const from = lowerBound(keys, range.start);
    const to = range.end === null ? keys.length : Math.max(from, lowerBound(keys, range.end));
    const { afterSequence = -1, skip = 0, limit } = range;
    const isAbove = (key: (typeof keys)[number]): boolean =>
      (this.#rows.get(rowId(range.namespace, key)) as DiskRow).sequence > afterSequence;
    const inRange = keys.slice(from, to);
    const wanted = afterSequence < 0 ? inRange : inRange.filter(isAbove);
    const found = (range.reverse ? wanted.reverse() : wanted).slice(skip, skip + limit);
    return found.map((key) => {
      const row = this.#rows.get(rowId(range.namespace, key)) as DiskRow;
      const { body: _, ...head } = row;
      return range.withBodies === true ? row : head;
    });
  }

  scanMasked({ mask, limit, ...range }: MaskedScan): DiskRow[] {
    return this.scan({ ...range, reverse: false, limit: this.size })
      .filter(({ position }) => mask[Math.floor((position / RING_POSITIONS) * mask.length)] === 1)
      .slice(0, limit)
      .map(({ namespace, key }) => this.get(namespace, key) as DiskRow);
  }

  namespaceAfter(namespace: number): number | null {
    const ids = [...this.#keys].flatMap(([id, keys]) => (keys.length > 0 ? [id] : []));
    return ids.sort((a, b) => a - b).find((id) => id > namespace) ?? null;
  }

  scanPositions({ from, to, after, limit }: PositionScan): DiskRowHead[] {
    return this.all()
      .filter(({ position }) => position >= from && position < to)
      .filter((row) => after === null || comparePositions(cursorOf(row), after) > 0)
      .sort((a, b) => comparePositions(cursorOf(a), cursorOf(b)))
      .slice(0, limit)
      .map(({ body: _, ...head }) => head);
  }

  #set(id: string, row: DiskRow): void {
    const old = this.#rows.get(id);
    this.#rows.set(id, row);
    this.#bytes += rowBytes(row) - (old === undefined ? 0 : rowBytes(old));
    if (old !== undefined) return;
    const keys = this.#keys.get(row.namespace);
    if (keys === undefined) this.#keys.set(row.namespace, [row.key]);
    else keys.splice(lowerBound(keys, row.key), 0, row.key);
  }

  #unset(id: string): void {
    const old = this.#rows.get(id);
    if (old === undefined) return;
    this.#rows.delete(id);
    this.#bytes -= rowBytes(old);
    const keys = this.#keys.get(old.namespace) ?? [];
    keys.splice(lowerBound(keys, old.key), 1);
  }
}

export function rowId(namespace: number, key: Uint8Array): string {
  return `${namespace}/${byteString(key)}`;
}

function rowBytes(row: DiskRow): number {
  return row.head.length + bodyBytesOf(row);
}

/** The index of the first key that is not below `key`. */
function lowerBound(keys: readonly Uint8Array[], key: Uint8Array): number {
  let low = 0;
  let high = keys.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (compareBytes(keys[middle] as Uint8Array, key) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}
