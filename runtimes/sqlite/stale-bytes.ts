import type { DatabaseReader } from "./database-reader.ts";
import {
  type ByteRange,
  findFreePages,
  type OverflowChain,
  partialChainsOf,
  pointerMapPageOf,
  unusedInTreePage,
  viewOf,
} from "./unused-space.ts";

/** Pages that are read in ascending order, so that the kernel reads ahead. */
export const RUN_PAGES = 32;

/** Types of pages in the pointer map. */
const ROOT_PAGE = 1;
const FREE_PAGE = 2;
const TREE_PAGE = 5;

/**
 * Collects the ranges of a database file that are unused and not zero. One flipped bit must not make it report bytes
 * that are in use, so both a page and the pointer map must say what the page is. The file must not change meanwhile.
 */
export class StaleBytes {
  readonly filePages: number;
  /** The pages read so far. */
  reads = 0;
  readonly #source: DatabaseReader;
  /** Files of 0.1.0 have none. */
  readonly #hasPointerMap: boolean;
  /** A page without the bytes that some builds of SQLite reserve at its end. */
  readonly #usableBytes: number;
  readonly #maps = new Map<number, DataView>();
  readonly #zeros: Buffer;
  readonly #run: Uint8Array;
  readonly #overflowPage: Uint8Array;
  readonly #perhapsFree = new Set<number>();
  /** Without a pointer map: the chains of each page, which count only if it turns out not to be free. */
  readonly #unconfirmed = new Map<number, readonly OverflowChain[]>();
  readonly #ranges: ByteRange[] = [];

  constructor(source: DatabaseReader) {
    this.#source = source;
    this.#zeros = Buffer.alloc(source.pageBytes);
    this.#run = new Uint8Array(RUN_PAGES * source.pageBytes);
    this.#overflowPage = new Uint8Array(source.pageBytes);
    const header = viewOf(source.readPage(0));
    this.filePages = header.getUint32(28);
    this.#hasPointerMap = header.getUint32(52) !== 0;
    this.#usableBytes = source.pageBytes - header.getUint8(20);
  }

  /**
   * Reads neighbours together, because a read costs more than its bytes. Overflow pages are visited with the page of
   * their cell. REQUIRES: at most RUN_PAGES pages, ascending, and above 0.
   */
  visit(pages: readonly number[]): void {
    const { pageBytes } = this.#source;
    const wanted = pages.filter((page) => this.#mayBeTreeOrFree(page));
    // Consecutive pages are at the same distance from their index.
    for (const run of Map.groupBy(wanted, (page, index) => page - index).values()) {
      const bytes = this.#run.subarray(0, run.length * pageBytes);
      this.#source.readRun(run[0] as number, bytes.fill(0));
      this.reads += run.length;
      for (const [index, page] of run.entries())
        this.#visitPage(page, bytes.subarray(index * pageBytes, (index + 1) * pageBytes));
    }
  }

  #mayBeTreeOrFree(page: number): boolean {
    if (!this.#hasPointerMap) return true;
    const type = this.#mapEntry(page)?.type;
    return type === ROOT_PAGE || type === TREE_PAGE || type === FREE_PAGE;
  }

  #visitPage(page: number, bytes: Uint8Array): void {
    if (this.#zeros.equals(bytes)) return;
    const type = this.#hasPointerMap ? this.#mapEntry(page)?.type : undefined;
    if (!this.#hasPointerMap || type === FREE_PAGE) this.#perhapsFree.add(page);
    // Overflow pages and the trunks of the free list begin with a page number.
    const isTree = this.#hasPointerMap
      ? type !== FREE_PAGE
      : viewOf(bytes).getUint32(0) > this.filePages;
    const usable = bytes.subarray(0, this.#usableBytes);
    const unused = isTree ? unusedInTreePage(usable) : [];
    if (unused.length === 0) return;
    for (const range of unused) this.#add(page, bytes, range);
    const chains = partialChainsOf(usable);
    if (this.#hasPointerMap) for (const chain of chains) this.#visitChain(page, chain);
    else {
      this.#unconfirmed.set(page, chains);
      this.reads += chains.reduce((sum, { pages }) => sum + pages, 0);
    }
  }

  /** The ranges of all visited pages, as offsets in the file. */
  finish(): readonly ByteRange[] {
    if (this.#perhapsFree.size === 0) return this.#ranges;
    const readPage = (page: number): Uint8Array => this.#source.readPage(page);
    const free = findFreePages(readPage, this.#perhapsFree);
    if (free === null) return this.#ranges;
    for (const [page, start] of free) this.#add(page, readPage(page), [start, this.#usableBytes]);
    for (const [page, chains] of this.#unconfirmed) {
      // A free page may still have its old cells, whose overflow pages now hold other values.
      if (!free.has(page)) for (const chain of chains) this.#visitChain(page, chain);
    }
    return this.#ranges;
  }

  #visitChain(cellPage: number, { firstPage, pages, end }: OverflowChain): void {
    if (pages > this.filePages) return;
    let previous = cellPage;
    let page = firstPage;
    for (let i = 0; i < pages; i++) {
      if (page < 1 || page >= this.filePages) return;
      if (this.#hasPointerMap && this.#mapEntry(page)?.parent !== previous) return;
      previous = page;
      page = viewOf(this.#read(page, this.#overflowPage)).getUint32(0) - 1;
    }
    if (page === -1) this.#add(previous, this.#overflowPage, [end, this.#usableBytes]);
  }

  /** Undefined for a page of the map itself. */
  #mapEntry(page: number): { readonly type: number; readonly parent: number } | undefined {
    const mapPage = pointerMapPageOf(page, this.#source.pageBytes, this.#usableBytes);
    if (page <= mapPage) return undefined;
    const map = this.#maps.get(mapPage) ?? viewOf(this.#read(mapPage));
    this.#maps.set(mapPage, map);
    const at = 5 * (page - mapPage - 1);
    return { type: map.getUint8(at), parent: map.getUint32(at + 1) - 1 };
  }

  #read(page: number, into?: Uint8Array): Uint8Array {
    this.reads++;
    return this.#source.readPage(page, into?.fill(0));
  }

  #add(page: number, bytes: Uint8Array, [start, end]: ByteRange): void {
    if (this.#zeros.compare(bytes, start, end, start, end) === 0) return;
    const at = page * bytes.length;
    this.#ranges.push([at + start, at + end]);
  }
}
