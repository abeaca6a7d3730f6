/** Finds the bytes of a database page that hold nothing (https://www.sqlite.org/fileformat2.html). */

/** From the first offset up to the second. */
export type ByteRange = readonly [number, number];

/** The first byte of a B-tree page. */
const INDEX_INTERIOR = 2;
const TABLE_INTERIOR = 5;
const INDEX_LEAF = 10;
const TABLE_LEAF = 13;
const HEADER_BYTES: Readonly<Record<number, number>> = {
  [INDEX_INTERIOR]: 12,
  [TABLE_INTERIOR]: 12,
  [INDEX_LEAF]: 8,
  [TABLE_LEAF]: 8,
};
/** A free block begins with the offset of the next one, and its own size. */
const FREE_BLOCK_HEADER_BYTES = 4;

export function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/**
 * The gap before the cells, and the free blocks among them. Nothing if the page contradicts itself: a repair may still
 * find rows in it. REQUIRES: not the first page, which begins with the file's header.
 */
export function unusedInTreePage(page: Uint8Array): ByteRange[] {
  const view = viewOf(page);
  const headerBytes = HEADER_BYTES[view.getUint8(0)];
  if (headerBytes === undefined) return [];
  const pointersEnd = headerBytes + 2 * view.getUint16(3);
  const contentStart = view.getUint16(5);
  if (pointersEnd > contentStart || contentStart > page.length) return [];
  const cells: number[] = [];
  for (let at = headerBytes; at < pointersEnd; at += 2) cells.push(view.getUint16(at));
  if (cells.some((cell) => cell < contentStart || cell >= page.length)) return [];

  const unused: ByteRange[] = [[pointersEnd, contentStart]];
  let previousEnd = contentStart;
  for (let block = view.getUint16(1); block !== 0; block = view.getUint16(block)) {
    const start = block + FREE_BLOCK_HEADER_BYTES;
    if (block < previousEnd || start > page.length) return [];
    const end = block + view.getUint16(block + 2);
    if (end < start || end > page.length) return [];
    if (cells.some((cell) => cell >= block && cell < end)) return [];
    unused.push([start, end]);
    previousEnd = end;
  }
  return unused;
}

/**
 * Those of the pages `wanted` that are on the free list, each with the offset from which it is unused. Null if the
 * list does not have the length that the file's header states. Pages are counted from 0.
 */
export function findFreePages(
  readPage: (page: number) => Uint8Array,
  wanted: ReadonlySet<number>,
): Map<number, number> | null {
  const header = viewOf(readPage(0));
  const found = new Map<number, number>();
  let left = header.getUint32(36);
  for (let trunk = header.getUint32(32); trunk !== 0;) {
    const view = viewOf(readPage(trunk - 1));
    const leaves = view.getUint32(4);
    const end = 8 + 4 * leaves;
    left -= 1 + leaves;
    if (left < 0 || end > view.byteLength) return null;
    for (let at = 8; at < end; at += 4) {
      const leaf = view.getUint32(at) - 1;
      if (wanted.has(leaf)) found.set(leaf, 0);
    }
    if (wanted.has(trunk - 1)) found.set(trunk - 1, end);
    trunk = view.getUint32(0);
  }
  return left === 0 ? found : null;
}

/** The page of the pointer map that describes `page`, or `page` itself if it is one. REQUIRES: `page` > 0. */
export function pointerMapPageOf(page: number, pageBytes: number, usableBytes: number): number {
  const period = Math.floor(usableBytes / 5) + 1;
  const usual = Math.floor((page - 1) / period) * period + 1;
  // SQLite stores nothing in the page that it locks.
  return usual === 2 ** 30 / pageBytes ? usual + 1 : usual;
}

/** The overflow pages of a cell. */
export interface OverflowChain {
  readonly firstPage: number;
  readonly pages: number;
  /** The offset from which the last page is unused. */
  readonly end: number;
}

/** The chains of a page's cells whose last page is not full. REQUIRES: `unusedInTreePage` has found a range. */
export function partialChainsOf(page: Uint8Array): OverflowChain[] {
  const view = viewOf(page);
  const type = view.getUint8(0);
  if (type === TABLE_INTERIOR) return [];
  const pageCapacity = page.length - 4;
  const localMin = Math.floor(((page.length - 12) * 32) / 255) - 23;
  const localMax =
    type === TABLE_LEAF ? page.length - 35 : Math.floor(((page.length - 12) * 64) / 255) - 23;
  let at = 0;
  const readVarint = (): number => {
    let value = 0;
    for (let byte = 0x80; byte >= 0x80; value = value * 128 + (byte & 0x7f)) byte = page[at++] ?? 0;
    return value;
  };
  const chains: OverflowChain[] = [];
  for (let cell = view.getUint16(3) - 1; cell >= 0; cell--) {
    at = view.getUint16((HEADER_BYTES[type] ?? 0) + 2 * cell) + (type === INDEX_INTERIOR ? 4 : 0);
    const payload = readVarint();
    if (payload <= localMax) continue;
    // SQLite keeps the remainder in the cell if it fits, so that all overflow pages are full.
    const remainder = (payload - localMin) % pageCapacity;
    if (localMin + remainder <= localMax) continue;
    if (type === TABLE_LEAF) readVarint();
    if (at + localMin + 4 > page.length) return [];
    const pages = Math.ceil((payload - localMin) / pageCapacity);
    chains.push({ firstPage: view.getUint32(at + localMin) - 1, pages, end: 4 + remainder });
  }
  return chains;
}
