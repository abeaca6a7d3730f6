/** Finds the pages of a closed database by their sort, and damages them (https://www.sqlite.org/fileformat2.html). */
import { readFileSync, writeFileSync } from "node:fs";
import type { SqliteDriver } from "../../src/env/sqlite.ts";
import { PAGE_BYTES } from "../../src/storage/tables/schema.ts";

const POINTER_MAP_PAGE = 2;
const ENTRY_BYTES = 5;
/** The types of an entry of the pointer map. */
const [ROOT, FREE, FIRST_OVERFLOW, LATER_OVERFLOW] = [1, 2, 3, 4];
const INTERIOR_FLAGS = [2, 5];
const FILE_HEADER_BYTES = 100;
const FIRST_TRUNK_AT = 32;
const CELL_COUNT_AT = 3;

/**
 * The numbers of all pages by sort, such as `record leaf`, `record_place interior` or `large_body overflow`. Not every
 * driver has `dbstat`, so this follows the pointer map. REQUIRES: that is a single page.
 */
export function pagesBySort(driver: SqliteDriver, file: string): Map<string, number[]> {
  const database = driver.open(file);
  const trees = database.prepare("SELECT rootpage, name FROM sqlite_schema").all();
  database.close();
  const bytes = readFileSync(file);
  const pages = bytes.length / PAGE_BYTES;
  if (pages > PAGE_BYTES / ENTRY_BYTES) throw new Error(`${file} has too many pages: ${pages}`);
  const entryOf = (page: number): { type: number; parent: number } => {
    const at = PAGE_BYTES + (page - POINTER_MAP_PAGE - 1) * ENTRY_BYTES;
    return { type: bytes.readUInt8(at), parent: bytes.readUInt32BE(at + 1) };
  };
  const treeOf = (page: number): string => {
    if (page === 1) return "schema";
    const { type, parent } = entryOf(page);
    if (type !== ROOT) return treeOf(parent);
    return String(trees.find(({ rootpage }) => rootpage === page)?.["name"]);
  };
  const sortOf = (page: number): string => {
    if (page === 1) return "schema";
    if (page === POINTER_MAP_PAGE) return "pointer map";
    const { type } = entryOf(page);
    if (type === FREE) return page === bytes.readUInt32BE(FIRST_TRUNK_AT) ? "free list" : "free";
    if (type === FIRST_OVERFLOW || type === LATER_OVERFLOW) return `${treeOf(page)} overflow`;
    const isInterior = INTERIOR_FLAGS.includes(bytes.readUInt8((page - 1) * PAGE_BYTES));
    return `${treeOf(page)} ${isInterior ? "interior" : "leaf"}`;
  };
  const numbers = Array.from({ length: pages }, (_, index) => index + 1);
  return Map.groupBy(numbers, sortOf);
}

type Damage = (page: Buffer, isFirst: boolean) => void;

export const PAGE_DAMAGE = {
  zeroed: (page) => page.fill(0),
  overwritten: (page) => page.fill("\xa7\x13\x00\xfe\x42\x07\x99", "latin1"),
  /** A B-tree page then lacks its last cell, and no read fails. */
  miscounted: (page, isFirst) => {
    const at = (isFirst ? FILE_HEADER_BYTES : 0) + CELL_COUNT_AT;
    page.writeUInt16BE((page.readUInt16BE(at) - 1) & 0xffff, at);
  },
} as const satisfies Record<string, Damage>;

export function damagePage(file: string, page: number, damage: Damage): void {
  const bytes = readFileSync(file);
  damage(bytes.subarray((page - 1) * PAGE_BYTES, page * PAGE_BYTES), page === 1);
  writeFileSync(file, bytes);
}
