/**
 * Lists and drops quarantined rows: rows of a restored backup that may have been deleted and reaped since the backup.
 * The node never serves them, and drops them only at an operator's request.
 */

import { base64UrlDecode, base64UrlEncode, utf8Decode } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import { makeKey } from "../../core/base/key.ts";
import { QUARANTINE_PAGE_BYTES } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { bytesOfValue, largeValueOf } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { Sibling } from "../../core/records/version.ts";
import type { RecordStore, RowName, SideRowFound } from "../../storage/contract/record-store.ts";
import { QUARANTINE_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { ValueReader } from "../replica/requests.ts";

export interface QuarantinedRow {
  /** Names this version of the row. It changes if a later restore quarantines more under the same key. */
  readonly id: string;
  /** Higher for a row that was quarantined later. */
  readonly sequence: number;
  readonly namespaceId: number;
  /** Null for a damaged row whose key is not UTF-8. */
  readonly key: string | null;
  /** A damaged row has no siblings, and its key and namespace may be wrong. */
  readonly damaged: boolean;
  readonly siblings: readonly QuarantinedSibling[];
}

export interface QuarantinedSibling
  extends Pick<
    Sibling,
    "stamp" | "deleted" | "valueBytes" | "contentType" | "metadata" | "expiresAtMs"
  > {
  /** Only if the query asks for values. A large value is a reader, which the receiver of the page must close. */
  readonly value?: Uint8Array | ValueReader;
}

export interface QuarantineQuery {
  readonly cursor: string | null;
  /** How many rows to examine. The filters may leave fewer on the page, even none. */
  readonly limit: number;
  readonly withValues: boolean;
  readonly namespace?: NamespaceId | undefined;
  readonly prefix?: string | undefined;
  /** Looks up one row instead of scanning. REQUIRES: a valid key, and `namespace`. */
  readonly key?: string | undefined;
}

export interface QuarantinePage {
  readonly rows: readonly QuarantinedRow[];
  /** The cursor for the next page, or null on the last page. */
  readonly cursor: string | null;
}

type Store = Pick<
  RecordStore,
  "dropSideRow" | "scanSideTable" | "sideRowsOf" | "values" | "whenMayCommit"
>;

export class Quarantine {
  readonly #store: Store;
  readonly #hasher: Hasher;

  constructor(store: Store, hasher: Hasher) {
    this.#store = store;
    this.#hasher = hasher;
  }

  /** In ring order. Returns undefined for a malformed cursor. */
  page(query: QuarantineQuery): QuarantinePage | undefined {
    const { namespace, key, prefix = "", withValues } = query;
    const found =
      key === undefined || namespace === undefined
        ? this.#scan(query)
        : { rows: this.#store.sideRowsOf(makeKey(this.#hasher, namespace, key)), cursor: null };
    if (found === undefined) return undefined;
    const rows = found.rows
      .filter((row) => row.sideTable === QUARANTINE_SIDE_TABLE)
      .filter((row) => namespace === undefined || row.key.namespace === namespace)
      .filter((row) => (textOf(row) ?? "").startsWith(prefix))
      .map((row) => this.#shown(row, withValues));
    return { rows, cursor: found.cursor };
  }

  /**
   * Drops the rows that still have these ids, in one commit, and returns their number. Returns undefined, and drops
   * nothing, if an id is malformed. @throws DiskFullError
   */
  async drop(ids: readonly string[]): Promise<number | undefined> {
    const parsed = ids.flatMap((id) => readNumberedName(id) ?? []);
    if (parsed.length < ids.length) return undefined;
    if (parsed.length === 0) return 0;
    const sideTable = QUARANTINE_SIDE_TABLE;
    const rows = parsed.map(({ number, name }) => ({ sideTable, key: name, sequence: number }));
    const dropped = await this.#store.whenMayCommit(() => this.#store.dropSideRow(rows));
    return dropped.filter((isGone) => isGone).length;
  }

  #scan({ cursor, limit }: QuarantineQuery) {
    const after = cursor === null ? null : readNumberedName(cursor);
    if (after === undefined || (after !== null && after.number < 0)) return undefined;
    let next = after && {
      position: after.number,
      namespace: after.name.namespace,
      keyBytes: after.name.bytes,
    };
    const rows: SideRowFound[] = [];
    let bytes = 0;
    // Read one row at a time: many large rows may not fit in memory or in one response.
    for (let i = 0; i < limit && bytes < QUARANTINE_PAGE_BYTES; i++) {
      const found = this.#store.scanSideTable(QUARANTINE_SIDE_TABLE, next, 1);
      next = found.next;
      if (next === null) break;
      for (const row of found.rows) {
        rows.push(row);
        if (row.state === "record") bytes += recordBytes(row.record);
      }
    }
    return {
      rows,
      cursor:
        next && numberedName(next.position, { namespace: next.namespace, bytes: next.keyBytes }),
    };
  }

  #shown(row: SideRowFound, withValues: boolean): QuarantinedRow {
    const siblings = row.state === "record" ? dataOf(row.record).siblings : [];
    return {
      id: numberedName(row.sequence, row.key),
      sequence: row.sequence,
      namespaceId: row.key.namespace,
      key: textOf(row),
      damaged: row.state !== "record",
      siblings: siblings.map((sibling) => {
        const { stamp, deleted, valueBytes, contentType, metadata, expiresAtMs } = sibling;
        const value = withValues && { value: this.#valueOf(sibling) };
        return { stamp, deleted, ...value, valueBytes, contentType, metadata, expiresAtMs };
      }),
    };
  }

  #valueOf(sibling: Sibling): Uint8Array | ValueReader {
    const { values } = this.#store;
    const large = largeValueOf(sibling);
    if (large === null) return bytesOfValue(sibling);
    return { read: (at, length) => values.read(large, at, length), close: values.hold(large) };
  }
}

function textOf(row: SideRowFound): string | null {
  return row.state === "record" ? row.key.text : orNull(() => utf8Decode(row.key.bytes));
}

/** A cursor has the row's ring position as its number, and an id has its sequence. */
function numberedName(number: number, { namespace, bytes }: RowName): string {
  return `${number}.${namespace}.${base64UrlEncode(bytes)}`;
}

/** The numbers of a damaged row can be any 64-bit integers. */
function readNumberedName(
  text: string,
): { readonly number: number; readonly name: RowName } | undefined {
  const match = /^(-?\d{1,19})\.(-?\d{1,19})\.([A-Za-z0-9_-]*)$/.exec(text);
  if (match === null) return undefined;
  const bytes = orNull(() => base64UrlDecode(match[3] ?? ""));
  if (bytes === null) return undefined;
  return { number: Number(match[1]), name: { namespace: Number(match[2]), bytes } };
}
