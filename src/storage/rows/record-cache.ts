import { LRUCache } from "lru-cache";
import { largeBytesOf, largeNamesIn } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { EncodedRecords } from "./encoded-records.ts";
import type { FoundRecord, RowBytes } from "./row-reader.ts";

/**
 * Overhead per record beyond recordBytes: the id, the map entry, list links, and V8's 300 bytes or so per byte array.
 * Measured on Node 24: 1,500 bytes in total for a record with one 100-byte value.
 */
const ENTRY_BYTES = 800;
/** A record above this fraction of the cache is not kept: it would evict everything else. */
const FRACTION_MAX = 4;

/** The share of the cache for decoded records. */
const DECODED_SHARE = 3 / 8;
/** Caps that share at some 15,000 records, which the garbage collector visits in a few milliseconds. */
const DECODED_BYTES_MAX = 24 * 1024 * 1024;

/** Hits before a record is kept decoded. With many keys, most are read only rarely. */
const HOT_HITS = 4;
/** A full cache admits one in this many disk reads. Hot records still get in soon, and a scan evicts little. */
const MISSES_FOR_ONE = 8;
/**
 * When the decoded cache is full, one in this many hits promotes its record. Hot records are still promoted soon, and
 * others do not churn: each evicted record is garbage that only a full collection frees.
 */
const ENCODED_HITS = 32;
/** A larger record is kept decoded from the start: its object overhead is small, and copying it is expensive. */
const COPIED_BYTES_MAX = 4096;
/** A longer record is copied all the same once the decoded cache is full, where evictions cause full collections. */
const LONG_BYTES = 32_768;

/**
 * Caches recently used records by key id, and keeps those that the open transaction replaced for a rollback. Records
 * enter encoded, which takes a fifth of the memory and almost no garbage collection time. Only hot ones stay decoded.
 */
export class RecordCache {
  readonly #records: LRUCache<string, FoundRecord>;
  readonly #encoded: EncodedRecords;
  readonly #decodedBytesMax: number;
  #encodedHits = 0;
  #misses = 0;
  /** The last record accessed outside the decoded cache. A write looks up the record that it replaces twice. */
  #last: FoundRecord | undefined;
  #lastId: string | null = null;
  /** Promote `#last` on the next call, unless that call shows that it was only read to be replaced. */
  #isLastHot = false;
  readonly #recordBytesMax: number;
  /** Two arrays instead of a map, which made each overwrite 10 % slower. */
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

  /** A record that is cached both decoded and encoded counts twice. */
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
    const isFull = !this.#fits(Math.max(COPIED_BYTES_MAX, found.encodedBytes));
    this.#isLastHot = !isFull || ++this.#encodedHits % ENCODED_HITS === 0;
    return found;
  }

  /** Does not count as a hit. */
  peek(id: string): FoundRecord | undefined {
    return this.#records.peek(id) ?? this.#decode(id);
  }

  /** Offers a record that was just read from disk. REQUIRES: it is not cached. */
  offer(id: string, found: FoundRecord, row: RowBytes): void {
    const isLarge = this.#entersDecoded(found, row);
    if (isLarge || !this.#encoded.isFull || ++this.#misses % MISSES_FOR_ONE === 0) {
      this.add(id, found, row);
      return;
    }
    this.#isLastHot = false;
    this.#lastId = id;
    this.#last = found;
  }

  /** Caches a record that was just written. */
  add(id: string, found: FoundRecord, row: RowBytes): void {
    if (this.#entersDecoded(found, row)) {
      this.#keepDecoded(id, found);
      return;
    }
    this.#records.delete(id);
    this.#isLastHot = false;
    this.#encoded.set(id, found, row);
    this.#lastId = id;
    this.#last = found;
  }

  #entersDecoded({ encodedBytes }: FoundRecord, { body: { length } }: RowBytes): boolean {
    return encodedBytes > COPIED_BYTES_MAX && (length <= LONG_BYTES || this.#fits(2 * length));
  }

  #fits(bytes: number): boolean {
    return this.#records.calculatedSize + bytes <= this.#decodedBytesMax;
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

  /** Evicts the records that reference the file. This is rare, so it may also evict some that reference others. */
  deleteNaming(name: string): void {
    for (const [id, { record }] of [...this.#records.entries()]) {
      // The encoded cache may hold an older version, which must not reappear.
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
   * Keeps a record that is about to be replaced until the transaction ends, since the disk may have lost it meanwhile.
   * Above a size limit it is not kept, and a rollback relies on the disk. REQUIRES: a committed record.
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
