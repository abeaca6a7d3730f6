import { utf8Decode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { parseNamespaceId } from "../../core/base/ids.ts";
import { type Key, makeKey, positionOf } from "../../core/base/key.ts";
import { LARGE_VALUE_BYTES } from "../../core/base/limits.ts";
import { valueBytesOf } from "../../core/records/large-value.ts";
import { hasTombstone } from "../../core/records/record.ts";
import {
  decodeRecord,
  encodeBody,
  encodeHead,
  valuesIntact,
} from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Disk, Minted, PositionCursor, SideRow } from "../../env/disk.ts";
import type { Logger } from "../../env/logger.ts";
import type { RowName, SideRowFound, SideRowVersion } from "../contract/record-store.ts";
import type { BrokenPages } from "../repair/broken-pages.ts";
import type { RowChecksum } from "../tables/checksum.ts";
import type { CommitBatch } from "./commit-batch.ts";

/** How side rows interact with value files. */
interface SideRowValues {
  /** Whether the files that the record references exist. */
  areHere(record: CausalRecord): boolean;
  /** The row is being replaced or deleted. */
  replaced(row: SideRowFound): void;
}

/** Reads and writes side tables. Every row read is verified, like the node's own rows. */
export class SideRows {
  readonly #disk: Disk;
  readonly #hasher: Hasher;
  readonly #logger: Logger;
  readonly #checksum: RowChecksum;
  readonly #batch: CommitBatch;
  readonly #pages: BrokenPages;
  readonly #values: SideRowValues;
  readonly #observers: ((name: RowName) => void)[] = [];

  constructor(
    parts: { readonly disk: Disk; readonly hasher: Hasher; readonly logger: Logger },
    checksum: RowChecksum,
    batch: CommitBatch,
    pages: BrokenPages,
    values: SideRowValues,
  ) {
    this.#disk = parts.disk;
    this.#hasher = parts.hasher;
    this.#logger = parts.logger;
    this.#checksum = checksum;
    this.#batch = batch;
    this.#pages = pages;
    this.#values = values;
  }

  observe(observer: (name: RowName) => void): void {
    this.#observers.push(observer);
  }

  #notify(name: RowName): void {
    for (const observer of this.#observers) observer(name);
  }

  set(
    sideTable: string,
    key: Key,
    record: CausalRecord,
    minted: Minted | null,
    note: Uint8Array,
  ): number {
    this.#notify(key);
    this.#replace(sideTable, key);
    const head = encodeHead(record);
    const body = encodeBody(record);
    const valueBytes = valueBytesOf(record);
    const { namespace, bytes, hash } = key;
    const position = positionOf(hash);
    const put = (sequence: number): void => {
      const row = { sideTable, namespace, key: bytes, position, sequence, minted, note, head };
      this.#disk.putSideRow({ ...row, headSum: this.#checksum.sum(row), body, valueBytes });
    };
    if (this.#batch.deletesAlone && hasTombstone(record)) {
      return this.#batch.writeAlone(key.id, put);
    }
    this.#batch.begin();
    const sequence = this.#batch.nextSequence(key.id);
    try {
      put(sequence);
    } catch (error) {
      throw this.#batch.failed(error);
    }
    this.#batch.wrote(head.length + body.length + note.length);
    return sequence;
  }

  drop(rows: readonly SideRowVersion[]): boolean[] {
    let dropped: boolean[] = [];
    this.#batch.commitAlone(() => {
      dropped = rows.map(({ sideTable, key, sequence }) => {
        const { namespace, bytes } = key;
        const found = this.#rowsOf(namespace, bytes).find((row) => row.sideTable === sideTable);
        if (found?.sequence !== sequence) return false;
        this.#values.replaced(this.found(found, null));
        this.#disk.deleteSideRow(sideTable, namespace, bytes);
        this.#notify(key);
        return true;
      });
    });
    return dropped;
  }

  ofKey(key: Key): readonly SideRowFound[] {
    // The side tables are nearly always empty, and a read then costs no query.
    if (this.#disk.sideTableUsage().size === 0) return NOTHING;
    return this.#rowsOf(key.namespace, key.bytes).map((row) => this.found(row, key));
  }

  after({ namespace, bytes }: RowName, limit: number): readonly SideRowFound[] {
    const rows = this.#pages.guard(() => this.#disk.sideRowsAfter(namespace, bytes, limit));
    return rows.map((row) => this.found(row, null));
  }

  scan(
    sideTable: string,
    after: PositionCursor | null,
    limit: number,
  ): { readonly rows: readonly SideRowFound[]; readonly next: PositionCursor | null } {
    const rows = this.#pages.guard(() => this.#disk.scanSideTable(sideTable, after, limit));
    const last = rows.at(-1);
    const next =
      last === undefined || rows.length < limit
        ? null
        : { position: last.position, namespace: last.namespace, keyBytes: last.key };
    return { rows: rows.map((row) => this.found(row, null)), next };
  }

  /** Skips the lookup in the usual case that the whole side table is too small to reference a large value. */
  #replace(sideTable: string, key: Key): void {
    if ((this.#disk.sideTableUsage().get(sideTable)?.bytes ?? 0) <= LARGE_VALUE_BYTES) return;
    const old = this.#rowsOf(key.namespace, key.bytes).find((row) => row.sideTable === sideTable);
    if (old !== undefined) this.#values.replaced(this.found(old, key));
  }

  #rowsOf(namespace: number, bytes: Uint8Array): SideRow[] {
    return this.#pages.guard(() => this.#disk.sideRowsOf(namespace, bytes));
  }

  /** Verifies and decodes a raw row. */
  found(row: SideRow, known: Key | null): SideRowFound {
    const { sideTable, sequence, minted, note } = row;
    if (this.#checksum.matches(row)) {
      try {
        const key =
          known ?? makeKey(this.#hasher, parseNamespaceId(row.namespace), utf8Decode(row.key));
        const record = decodeRecord(row.head, row.body);
        if (valuesIntact(this.#hasher, record) && this.#values.areHere(record))
          return { state: "record", sideTable, key, record, minted, note, sequence };
      } catch (error) {
        this.#logger.error("aside-row-undecodable", { shelf: sideTable, reason: String(error) });
      }
    }
    const { namespace, key: bytes } = row;
    return { state: "unknown", sideTable, key: { namespace, bytes }, sequence };
  }
}

const NOTHING: readonly SideRowFound[] = [];
