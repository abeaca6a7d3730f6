import { closeSync, ftruncateSync, openSync, readSync, writeSync } from "node:fs";

const PAGE_BYTES = 4096;
const TRUNK_PAGES = 1000;
/** A pointer map page, and the pages that it describes. */
const MAP_SPAN = 820;

/** Adds sparse free pages to a closed database, which must stay below 1 GiB (https://www.sqlite.org/fileformat2.html). */
export function appendFreePages(path: string, count: number): void {
  const file = openSync(path, "r+");
  const write = (bytes: Buffer, page: number, at = 0): number =>
    writeSync(file, bytes, 0, bytes.length, (page - 1) * PAGE_BYTES + at);
  const header = Buffer.alloc(100);
  readSync(file, header, 0, header.length, 0);
  let last = header.readUInt32BE(28);
  const free: number[] = [];
  while (free.length < count) {
    const index = (++last - 2) % MAP_SPAN;
    if (index === 0) continue;
    if (index === 1 || free.length === 0)
      write(Buffer.alloc(5 * (MAP_SPAN - index), "0200000000", "hex"), last - index, 5 * index - 5);
    free.push(last);
  }
  for (let at = 0; at < count; at += TRUNK_PAGES) {
    const [trunk = 0, ...leaves] = free.slice(at, at + TRUNK_PAGES);
    const words = Uint32Array.of(header.readUInt32BE(32), leaves.length, ...leaves);
    write(Buffer.from(words.buffer).swap32(), trunk);
    header.writeUInt32BE(trunk, 32);
  }
  header.writeUInt32BE(last, 28);
  header.writeUInt32BE(header.readUInt32BE(36) + count, 36);
  write(header, 1);
  ftruncateSync(file, last * PAGE_BYTES);
  closeSync(file);
}
