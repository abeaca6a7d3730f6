import { assert } from "../../core/base/assert.ts";
import { keptBytes } from "../../core/base/slab.ts";
import { readU32, readU64, writeU32, writeU64 } from "../../core/encoding/big-endian.ts";
import { decodeRecord, encodeBody, encodeHead } from "../../core/records/record-codec.ts";
import { digestFromBytes, writeDigest } from "../contract/row-digest.ts";
import { MINTED_BYTES, readMinted, writeMinted } from "../tables/row-bytes.ts";
import type { FoundRecord, RowBytes } from "./row-reader.ts";

/** Records are appended to segments of this size. A larger record gets its own segment. */
const SEGMENT_BYTES = 256 * 1024;
/** Even a small cache has this many segments, because eviction drops a whole one. */
const SEGMENTS_MIN = 16;
/** Overhead per entry: its id string and its slots in the map and the list. */
const ENTRY_BYTES = 120;
/** A record above this fraction of the cache is not kept: it would evict everything else. */
const FRACTION_MAX = 4;
/** A Map holds no more than 2^24. */
const ENTRIES_MAX = 2 ** 23;
/** Entries are aligned to this, so that a position is a small integer that V8 stores unboxed. */
const STEP_BYTES = 16;
/** Hits are counted in one byte. */
const HITS_MAX = 255;
const STEPS = SEGMENT_BYTES / STEP_BYTES;

/** Field offsets within an entry. The head and the body follow. */
const AT = {
  sequence: 0,
  encodedBytes: 8,
  headBytes: 16,
  bodyBytes: 20,
  digest: 24,
  hits: 40,
  minted: 41,
};
const FIXED_BYTES = AT.minted + MINTED_BYTES;

interface Segment {
  readonly bytes: Uint8Array;
  readonly slot: number;
  /** Increases with each segment. */
  readonly number: number;
  /** The ids of all entries ever written to it, including those deleted or moved since. */
  readonly ids: string[];
  used: number;
}

/**
 * A FIFO cache of encoded records in a few large arrays. A decoded record is some thirty objects for the garbage
 * collector to visit, and 50,000 of them paused a node for more than 100 ms.
 */
export class EncodedRecords {
  readonly #bytesMax: number;
  readonly #segmentBytes: number;
  /** Position = the segment's slot * STEPS + the step within the segment. */
  readonly #positions = new Map<string, number>();
  readonly #slots: (Segment | undefined)[] = [];
  readonly #freeSlots: number[] = [];
  /** The oldest first. */
  readonly #segments: Segment[] = [];
  #number = 0;
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#segmentBytes = Math.min(SEGMENT_BYTES, Math.floor(bytesMax / SEGMENTS_MIN));
  }

  get size(): number {
    return this.#positions.size;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** True if new entries evict others, or soon will. */
  get isFull(): boolean {
    return this.#bytes + 2 * this.#segmentBytes > this.#bytesMax;
  }

  get(id: string): FoundRecord | undefined {
    const position = this.#positions.get(id);
    if (position === undefined) return undefined;
    const { bytes } = this.#segmentOf(position);
    const at = (position % STEPS) * STEP_BYTES;
    const headAt = at + FIXED_BYTES;
    const bodyAt = headAt + readU32(bytes, at + AT.headBytes);
    // Copy the body, because values outlive the segment. Decoding copies what it takes from the head.
    const body = keptBytes.copy(bytes.subarray(bodyAt, bodyAt + readU32(bytes, at + AT.bodyBytes)));
    const digest = digestFromBytes(bytes, at + AT.digest);
    return {
      state: "record",
      record: decodeRecord(bytes.subarray(headAt, bodyAt), body),
      minted: readMinted(bytes, at + AT.minted),
      sequence: readU64(bytes, at + AT.sequence),
      encodedBytes: readU64(bytes, at + AT.encodedBytes),
      digest: isZero(digest) ? null : digest,
    };
  }

  /** Counts a hit, and returns the record's hits since it was cached (at most HITS_MAX). 0 if it is not cached. */
  hit(id: string): number {
    const position = this.#positions.get(id);
    if (position === undefined) return 0;
    const { bytes } = this.#segmentOf(position);
    const at = (position % STEPS) * STEP_BYTES + AT.hits;
    const hits = Math.min(HITS_MAX, (bytes[at] as number) + 1);
    bytes[at] = hits;
    return hits;
  }

  /**
   * Caches the record unless it is too large. It overwrites the key's old entry if it fits and is not about to be
   * evicted, so that a frequently written key evicts no others. `row` is its encoding, if the caller has it.
   */
  set(id: string, found: FoundRecord, row?: RowBytes): void {
    const position = this.#positions.get(id);
    const old = position === undefined ? null : this.#lasting(position);
    const oldAt = ((position ?? 0) % STEPS) * STEP_BYTES;
    if (old !== null && readU64(old, oldAt + AT.sequence) === found.sequence) return;
    const head = row?.head ?? encodeHead(found.record);
    const body = row?.body ?? encodeBody(found.record);
    const length = FIXED_BYTES + head.length + body.length;
    if (old !== null && length <= spaceAt(old, oldAt)) {
      writeEntry(old, oldAt, found, head, body);
      return;
    }
    if (length > this.#bytesMax / FRACTION_MAX) {
      this.#positions.delete(id);
      return;
    }
    const segment = this.#spaceFor(length);
    const at = segment.used;
    writeEntry(segment.bytes, at, found, head, body);
    segment.used += inSteps(length);
    segment.ids.push(id);
    this.#bytes += ENTRY_BYTES;
    this.#positions.set(id, segment.slot * STEPS + at / STEP_BYTES);
  }

  delete(id: string): void {
    this.#positions.delete(id);
  }

  /** Evicts the records that reference value files. */
  deleteLarge(): void {
    for (const [id, position] of this.#positions) {
      const { bytes } = this.#segmentOf(position);
      const at = (position % STEPS) * STEP_BYTES;
      const inRow = readU32(bytes, at + AT.headBytes) + readU32(bytes, at + AT.bodyBytes);
      if (inRow !== readU64(bytes, at + AT.encodedBytes)) this.#positions.delete(id);
    }
  }

  clear(): void {
    while (this.#segments.length > 0) this.#dropOldest();
  }

  /** The bytes of the position's segment, or null if it will be evicted soon. */
  #lasting(position: number): Uint8Array | null {
    const { bytes, number } = this.#segmentOf(position);
    const isYoung = this.#number - number < this.#segments.length / 2;
    return isYoung || this.#bytes < this.#bytesMax / 2 ? bytes : null;
  }

  #segmentOf(position: number): Segment {
    const segment = this.#slots[Math.floor(position / STEPS)];
    assert(segment !== undefined, "a cached record has a segment");
    return segment;
  }

  /** Returns the newest segment or a new one, and evicts as needed. */
  #spaceFor(length: number): Segment {
    const newest = this.#segments.at(-1);
    const fits = newest !== undefined && newest.used + length <= newest.bytes.length;
    const segmentBytes = fits ? 0 : Math.max(this.#segmentBytes, length);
    const wanted = segmentBytes + ENTRY_BYTES;
    let dropped: Uint8Array | undefined;
    while (this.#bytes + wanted > this.#bytesMax || this.#positions.size >= ENTRIES_MAX) {
      dropped = this.#dropOldest();
    }
    if (fits) return newest;
    const slot = this.#freeSlots.pop() ?? this.#slots.length;
    // Only a full garbage collection would free the old array.
    const bytes = dropped?.length === segmentBytes ? dropped : new Uint8Array(segmentBytes);
    const segment = { bytes, slot, number: ++this.#number, ids: [], used: 0 };
    this.#slots[slot] = segment;
    this.#segments.push(segment);
    this.#bytes += segmentBytes;
    return segment;
  }

  #dropOldest(): Uint8Array {
    const segment = this.#segments.shift();
    assert(segment !== undefined, "a full cache has a segment");
    for (const id of segment.ids) {
      const position = this.#positions.get(id);
      if (position !== undefined && Math.floor(position / STEPS) === segment.slot)
        this.#positions.delete(id);
    }
    this.#slots[segment.slot] = undefined;
    this.#freeSlots.push(segment.slot);
    this.#bytes -= segment.bytes.length + segment.ids.length * ENTRY_BYTES;
    return segment.bytes;
  }
}

function writeEntry(
  bytes: Uint8Array,
  at: number,
  found: FoundRecord,
  head: Uint8Array,
  body: Uint8Array,
): void {
  writeU64(bytes, at + AT.sequence, found.sequence);
  writeU64(bytes, at + AT.encodedBytes, found.encodedBytes);
  writeU32(bytes, at + AT.headBytes, head.length);
  writeU32(bytes, at + AT.bodyBytes, body.length);
  for (let i = AT.digest; i < FIXED_BYTES; i++) bytes[at + i] = 0;
  if (found.digest !== null) writeDigest(bytes, at + AT.digest, found.digest);
  if (found.minted !== null) writeMinted(bytes, at + AT.minted, found.minted);
  bytes.set(head, at + FIXED_BYTES);
  bytes.set(body, at + FIXED_BYTES + head.length);
}

/** The capacity of the entry at `at`. */
function spaceAt(bytes: Uint8Array, at: number): number {
  const inRow = readU32(bytes, at + AT.headBytes) + readU32(bytes, at + AT.bodyBytes);
  return Math.min(inSteps(FIXED_BYTES + inRow), bytes.length - at);
}

function inSteps(length: number): number {
  return Math.ceil(length / STEP_BYTES) * STEP_BYTES;
}

function isZero({ w0, w1, w2, w3 }: NonNullable<FoundRecord["digest"]>): boolean {
  return (w0 | w1 | w2 | w3) === 0;
}
