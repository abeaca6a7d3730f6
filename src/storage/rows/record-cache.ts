import { LRUCache } from "lru-cache";
import { largeBytesOf, largeNamesIn } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { EncodedRecords } from "./encoded-records.ts";
import type { FoundRecord, RowBytes } from "./row-reader.ts";

/**
 * What a cached record costs beyond recordBytes: key text, map entry, list links, and that V8 spends some 300 bytes on
 * each array of bytes. Measured on Node 24: 1,500 bytes in all for a record of one value of 100 bytes.
 */
const ENTRY_BYTES = 800;
/** A record above this fraction of the cache is not kept: it would push out everything else. */
const FRACTION_MAX = 4;

/** Of the memory, for records that are decoded. */
const DECODED_SHARE = 3 / 8;
/** However large the cache is: some fifteen thousand records, which a collection of garbage looks at in a few milliseconds. */
const DECODED_BYTES_MAX = 24 * 1024 * 1024;

/** A record is not kept decoded before it was found so often: where keys are many, most are asked for once in a long while. */
const HOT_HITS = 4;
/** Once the cache is full, only one of so many records that are read from the disk comes in. What is asked for often does so soon, and a scan pushes little out. */
const MISSES_FOR_ONE = 8;
/**
 * Once there is no room left among the decoded records, only one of so many hits of others makes its record one of them. What is hot has such a
 * hit soon, and the others do not push each other out: each that goes is garbage that only a full collection finds.
 */
const ENCODED_HITS = 32;
/** A record with more bytes is kept decoded from the first: its objects are few beside them, and copying them is not worth it. */
const COPIED_BYTES_MAX = 4096;

/**
 * The records read or written last, by key id, and for a rollback those that the open transaction has replaced. They come in as bytes, which take a fifth
 * of the memory, and next to nothing of a collection's time. Only those that are read again and again are kept decoded.
 */
export class RecordCache {
  readonly #records: LRUCache<string, FoundRecord>;
  readonly #encoded: EncodedRecords;
  readonly #decodedBytesMax: number;
  #encodedHits = 0;
  #misses = 0;
  /** The record that was met last and is not among the decoded ones: a write looks at what it replaces twice. */
  #last: FoundRecord | undefined;
  #lastId: string | null = null;
  /** It is to be kept decoded, unless it was only read to be replaced: the next call tells. */
  #isLastHot = false;
  readonly #recordBytesMax: number;
  /** Two lists: a map cost each overwrite a tenth. */
  readonly #replaced: FoundRecord[] = [];
  readonly #replacedIds: string[] = [];
  #replacedBytes = 0;

  constructor(bytesMax: number) {
    this.#recordBytesMax = Math.max(1, Math.floor(bytesMax / FRACTION_MAX));
    const share = Math.min(DECODED_BYTES_MAX, Math.floor(bytesMax * DECODED_SHARE));
    this.#decodedBytesMax = Math.max(1, share);
    const encoded = new EncodedRecords(bytesMax - this.#decodedBytesMax);
    this.#encoded = encoded;
    this.#records = new LRUCache({
      maxSize: this.#decodedBytesMax,
      dispose: (found, id, reason) => {
        if (reason === "evict") encoded.set(id, found);
      },
    });
  }

  /** Copies of records: some are there decoded and as bytes. */
  get size(): number {
    return this.#records.size + this.#encoded.size;
  }

  get bytes(): number {
    return this.#records.calculatedSize + this.#encoded.bytes;
  }

  get(id: string): FoundRecord | undefined {
    if (this.#isLastHot && this.#lastId !== null && this.#last !== undefined) {
      this.#keepDecoded(this.#lastId, this.#last);
    }
    this.#isLastHot = false;
    const decoded = this.#records.get(id);
    if (decoded !== undefined) return decoded;
    const found = this.#decode(id);
    if (found === undefined || this.#encoded.hit(id) < HOT_HITS) return found;
    const isFull = this.#records.calculatedSize + COPIED_BYTES_MAX > this.#decodedBytesMax;
    this.#isLastHot = !isFull || ++this.#encodedHits % ENCODED_HITS === 0;
    return found;
  }

  /** Without counting as a use. */
  peek(id: string): FoundRecord | undefined {
    return this.#records.peek(id) ?? this.#decode(id);
  }

  /** A record that was just read from the disk. REQUIRES: it was not found here. */
  offer(id: string, found: FoundRecord, row: RowBytes): void {
    const isLarge = found.encodedBytes > COPIED_BYTES_MAX;
    if (isLarge || !this.#encoded.isFull || ++this.#misses % MISSES_FOR_ONE === 0) {
      this.add(id, found, row);
      return;
    }
    this.#isLastHot = false;
    this.#lastId = id;
    this.#last = found;
  }

  /** A record that was just written. */
  add(id: string, found: FoundRecord, row: RowBytes): void {
    if (found.encodedBytes > COPIED_BYTES_MAX) {
      this.#keepDecoded(id, found);
      return;
    }
    this.#records.delete(id);
    this.#isLastHot = false;
    this.#encoded.set(id, found, row);
    this.#lastId = id;
    this.#last = found;
  }

  #decode(id: string): FoundRecord | undefined {
    if (id !== this.#lastId) {
      this.#isLastHot = false;
      this.#last = this.#encoded.get(id);
      this.#lastId = id;
    }
    return this.#last;
  }

  #keepDecoded(id: string, found: FoundRecord): void {
    this.#lastId = null;
    const size = memoryBytes(found.record) + id.length + ENTRY_BYTES;
    if (size <= this.#decodedBytesMax) this.#records.set(id, found, { size });
    else {
      this.#records.delete(id);
      this.#encoded.set(id, found);
    }
  }

  delete(id: string): void {
    this.#lastId = null;
    this.#records.delete(id);
    this.#encoded.delete(id);
  }

  /** Forgets the records that name the file, and perhaps some that name others: seldom asked for. */
  deleteNaming(name: string): void {
    for (const [id, { record }] of [...this.#records.entries()]) {
      // As bytes there may be an older one, which must not come back in its place.
      if (largeNamesIn(record).includes(name)) this.delete(id);
    }
    this.#lastId = null;
    this.#encoded.deleteLarge();
  }

  clear(): void {
    this.#lastId = null;
    this.#records.clear();
    this.#encoded.clear();
  }

  /**
   * Keeps a record that is about to be replaced until the transaction ends: the disk may have lost it since it was read. When
   * those kept are large already it is not, and a rollback leaves it to the disk. REQUIRES: a durable record.
   */
  remember(id: string, found: FoundRecord): void {
    if (this.#replacedBytes >= this.#recordBytesMax) return;
    this.#replaced.push(found);
    this.#replacedIds.push(id);
    this.#replacedBytes += memoryBytes(found.record);
  }

  committed(): void {
    this.#replaced.length = 0;
    this.#replacedIds.length = 0;
    this.#replacedBytes = 0;
  }

  /** `ids` are the keys that the transaction had written. */
  rolledBack(ids: readonly string[]): void {
    for (const id of ids) this.delete(id);
    this.#replaced.forEach((found, i) => {
      this.#keepDecoded(this.#replacedIds[i] as string, found);
    });
    this.committed();
  }
}

function memoryBytes(record: CausalRecord): number {
  return recordBytes(record) - largeBytesOf(record);
}
