/** The format of SQLite's write-ahead log: https://www.sqlite.org/fileformat2.html section 4. */

export const LOG_HEADER_BYTES = 32;
export const FRAME_HEADER_BYTES = 24;
/** The lowest bit gives the byte order of the checksums. */
const MAGIC_LITTLE = 0x377f_0682;
const MAGIC_BIG = 0x377f_0683;
const PAGE_BYTES_MAX = 65_536;
/** The log is read in pieces, because one large transaction can let it grow to many gigabytes. */
const PIECE_BYTES_MIN = 2 ** 20;

/** Reads part of a log. Returns fewer bytes only at its end. */
export type ReadLog = (from: number, bytesMax: number) => Uint8Array;

interface LogHeader {
  readonly pageBytes: number;
  /** Frames with other salts predate the last reset of the log. */
  readonly salts: bigint;
  /** The checksum that the first frame continues. */
  readonly sum: LogChecksum;
}

/** Null if the header is missing, erased or torn. SQLite takes such a log for empty. */
export function readLogHeader(read: ReadLog): LogHeader | null {
  const header = viewOf(read(0, LOG_HEADER_BYTES));
  if (header.byteLength < LOG_HEADER_BYTES) return null;
  const pageBytes = header.getUint32(8);
  const magic = header.getUint32(0);
  const isKnown = magic === MAGIC_LITTLE || magic === MAGIC_BIG;
  if (!isKnown || pageBytes < 512 || pageBytes > PAGE_BYTES_MAX) return null;
  const sum = new LogChecksum(magic === MAGIC_LITTLE);
  return sum.addHeader(header) ? { pageBytes, salts: header.getBigUint64(16), sum } : null;
}

interface Frame {
  /** Counted from 1. */
  readonly page: number;
  /** The size of the database if the frame is the last of a commit, and otherwise 0. */
  readonly databasePages: number;
  readonly salts: bigint;
  /** Where the page's content is in the log. */
  readonly contentAt: number;
  /** The frame's header and content. */
  readonly bytes: DataView;
}

/** Every whole frame of the file, whether it is valid or not. */
export function* framesOf(read: ReadLog, pageBytes: number): Generator<Frame> {
  const frameBytes = FRAME_HEADER_BYTES + pageBytes;
  const pieceBytes = Math.ceil(PIECE_BYTES_MIN / frameBytes) * frameBytes;
  for (let from = LOG_HEADER_BYTES; ; from += pieceBytes) {
    const piece = read(from, pieceBytes);
    for (let at = 0; at + frameBytes <= piece.byteLength; at += frameBytes) {
      const bytes = new DataView(piece.buffer, piece.byteOffset + at, frameBytes);
      yield {
        page: bytes.getUint32(0),
        databasePages: bytes.getUint32(4),
        salts: bytes.getBigUint64(8),
        contentAt: from + at + FRAME_HEADER_BYTES,
        bytes,
      };
    }
    if (piece.byteLength < pieceBytes) return;
  }
}

/** The running checksum of a log. */
class LogChecksum {
  readonly #little: boolean;
  #s0 = 0;
  #s1 = 0;

  constructor(little: boolean) {
    this.#little = little;
  }

  /** Returns whether the header's stored checksum is right. */
  addHeader(header: DataView): boolean {
    this.#add(header, 0, 24);
    return this.#resumeFrom(header, 24);
  }

  /** Returns whether the frame continues the checksum. The next frame is judged as if this one had been valid. */
  addFrame({ bytes }: Frame): boolean {
    this.#add(bytes, 0, 8);
    this.#add(bytes, FRAME_HEADER_BYTES, bytes.byteLength);
    return this.#resumeFrom(bytes, 16);
  }

  /** REQUIRES: a multiple of 8 bytes. */
  #add(view: DataView, from: number, to: number): void {
    let s0 = this.#s0;
    let s1 = this.#s1;
    for (let at = from; at < to; at += 8) {
      s0 = (s0 + view.getUint32(at, this.#little) + s1) >>> 0;
      s1 = (s1 + view.getUint32(at + 4, this.#little) + s0) >>> 0;
    }
    this.#s0 = s0;
    this.#s1 = s1;
  }

  /** Takes over the checksum that is stored at `at`. Returns whether it was the expected one. */
  #resumeFrom(view: DataView, at: number): boolean {
    const isExpected = view.getUint32(at) === this.#s0 && view.getUint32(at + 4) === this.#s1;
    this.#s0 = view.getUint32(at);
    this.#s1 = view.getUint32(at + 4);
    return isExpected;
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
