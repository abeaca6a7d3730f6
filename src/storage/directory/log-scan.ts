/**
 * Scans the write-ahead log before SQLite does. SQLite treats the first frame with a bad checksum as the end of the
 * log, so one flipped bit silently undoes all later commits while `quick_check` still passes. Format:
 * https://www.sqlite.org/fileformat2.html section 4.
 */
import { UNSYNCED_COMMITS_MAX } from "../../core/base/limits.ts";
import type { Files } from "../../env/files.ts";

const HEADER_BYTES = 32;
const FRAME_HEADER_BYTES = 24;
/** The lowest bit gives the byte order of the checksums. */
const MAGIC_LITTLE = 0x377f_0682;
const MAGIC_BIG = 0x377f_0683;
const PAGE_BYTES_MAX = 65_536;
/**
 * The frames of the commits that a power cut interrupts may reach the disk in any order. So it takes more consecutive
 * commits than that, with the current salts and after a bad frame, to prove that an acknowledged commit is damaged.
 */
const COMMITS_BEHIND_MIN = UNSYNCED_COMMITS_MAX + 1;

/** The log is read in pieces, because a long backup can let it grow to many gigabytes. */
const PIECE_BYTES_MIN = 2 ** 20;

/** True if acknowledged commits follow a damaged frame; false for a missing or truncated log. @throws if unreadable */
export function hidesCommits(files: Pick<Files, "readPart">, log: string): boolean {
  const read = (from: number, bytesMax: number): DataView =>
    viewOf(files.readPart(log, from, bytesMax) ?? new Uint8Array(0));
  const header = read(0, HEADER_BYTES);
  if (header.byteLength < HEADER_BYTES) return false;
  const pageBytes = header.getUint32(8);
  const magic = header.getUint32(0);
  const known = magic === MAGIC_LITTLE || magic === MAGIC_BIG;
  if (!known || pageBytes < 512 || pageBytes > PAGE_BYTES_MAX) return false;
  const sum = new FrameSum(magic === MAGIC_LITTLE);
  sum.add(header, 0, FRAME_HEADER_BYTES);
  // The header is rewritten without its own fsync, so a torn one proves nothing. The high-water mark then decides.
  if (!sum.equals(header, FRAME_HEADER_BYTES)) return false;
  const frameBytes = FRAME_HEADER_BYTES + pageBytes;
  const pieceBytes = Math.ceil(PIECE_BYTES_MIN / frameBytes) * frameBytes;
  const frames = new Frames(header, sum);
  for (let from = HEADER_BYTES; ; from += pieceBytes) {
    const piece = read(from, pieceBytes);
    for (let at = 0; at + frameBytes <= piece.byteLength; at += frameBytes) {
      if (frames.hideCommits(piece, at, at + frameBytes)) return true;
    }
    if (piece.byteLength < pieceBytes) return false;
  }
}

class Frames {
  readonly #header: DataView;
  readonly #sum: FrameSum;
  #valid = true;
  #commitsBehind = 0;

  constructor(header: DataView, sum: FrameSum) {
    this.#header = header;
    this.#sum = sum;
  }

  /** Consumes the next frame. Returns true once hidden commits are proven. */
  hideCommits(piece: DataView, at: number, end: number): boolean {
    const sum = this.#sum;
    // Frames with other salts predate the last reset of the log.
    const current =
      piece.getUint32(at + 8) === this.#header.getUint32(16) &&
      piece.getUint32(at + 12) === this.#header.getUint32(20);
    sum.add(piece, at, at + 8);
    sum.add(piece, at + FRAME_HEADER_BYTES, end);
    const follows = sum.equals(piece, at + 16);
    if (this.#valid && current && follows) return false;
    this.#valid = false;
    // Remnants of a commit torn by an earlier power cut stay until overwritten, and do not continue the checksum.
    if (!follows) this.#commitsBehind = 0;
    sum.goOnFrom(piece, at + 16);
    // A commit's last frame holds the database size. The damaged frame may be one of those.
    if (current && piece.getUint32(at + 4) > 0) this.#commitsBehind++;
    return this.#commitsBehind >= COMMITS_BEHIND_MIN;
  }
}

/** The running checksum of a log. */
class FrameSum {
  readonly #little: boolean;
  #s0 = 0;
  #s1 = 0;

  constructor(little: boolean) {
    this.#little = little;
  }

  /** REQUIRES: a multiple of 8 bytes. */
  add(view: DataView, from: number, to: number): void {
    let s0 = this.#s0;
    let s1 = this.#s1;
    for (let at = from; at < to; at += 8) {
      s0 = (s0 + view.getUint32(at, this.#little) + s1) >>> 0;
      s1 = (s1 + view.getUint32(at + 4, this.#little) + s0) >>> 0;
    }
    this.#s0 = s0;
    this.#s1 = s1;
  }

  /** Resumes from the checksum stored at `at`, as if all earlier frames had been valid. */
  goOnFrom(view: DataView, at: number): void {
    this.#s0 = view.getUint32(at);
    this.#s1 = view.getUint32(at + 4);
  }

  equals(view: DataView, at: number): boolean {
    return view.getUint32(at) === this.#s0 && view.getUint32(at + 4) === this.#s1;
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
