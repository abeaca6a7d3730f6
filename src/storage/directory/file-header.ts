import { equalBytes, utf8Encode } from "../../core/base/bytes.ts";

export const HEADER_BYTES = 100;
const MAGIC = utf8Encode("SQLite format 3");

/**
 * The database size that the header declares, or 0 (https://www.sqlite.org/fileformat2.html section 1.3). SQLite itself
 * notices a missing page only when it reads it, and then reports an I/O error.
 */
export function bytesByHeader(header: Uint8Array | undefined): number {
  if (header === undefined || header.length < HEADER_BYTES) return 0;
  if (!equalBytes(header.subarray(0, MAGIC.length), MAGIC)) return 0;
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  const isCurrent = view.getUint32(24) === view.getUint32(92);
  const pageBytes = view.getUint16(16);
  return isCurrent ? view.getUint32(28) * (pageBytes === 1 ? 65_536 : pageBytes) : 0;
}

/**
 * Whether the header has a write version or a schema format that SQLite has never used. It then refuses to write the
 * file, or to read it, with an error that does not suggest damage.
 */
export function hasUnknownVersions(header: Uint8Array | undefined): boolean {
  if (header === undefined || header.length < HEADER_BYTES) return false;
  const view = new DataView(header.buffer, header.byteOffset, header.byteLength);
  return view.getUint8(18) > 2 || view.getUint32(44) > 4;
}
