/**
 * Lists the quarantine: rows of a restored backup that may have been deleted and reaped since the backup. The node
 * never serves or drops them. An operator can read them here and write back the ones that are still wanted.
 */

import { base64UrlDecode, base64UrlEncode } from "../../core/base/bytes.ts";
import { QUARANTINE_PAGE_BYTES, QUARANTINE_PAGE_ROWS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import { bytesOfValue, largeValueOf } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import type { LargeValue, Sibling } from "../../core/records/version.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { LargeValues } from "../../storage/contract/large-values.ts";
import type { RecordStore, SideRecord } from "../../storage/contract/record-store.ts";
import { QUARANTINE_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { ValueReader } from "../replica/requests.ts";

export interface QuarantinedRow {
  readonly namespaceId: number;
  readonly key: string;
  readonly siblings: readonly QuarantinedSibling[];
}

export interface QuarantinedSibling
  extends Pick<
    Sibling,
    "stamp" | "deleted" | "valueBytes" | "contentType" | "metadata" | "expiresAtMs"
  > {
  /** A large value is a reader, which the receiver of the page must close. */
  readonly value: Uint8Array | ValueReader;
}

export interface QuarantinePage {
  readonly rows: readonly QuarantinedRow[];
  /** The cursor for the next page, or null on the last page. */
  readonly cursor: string | null;
}

/** Returns undefined for a malformed cursor. */
export function quarantinePage(
  store: Pick<RecordStore, "scanSideTable" | "values">,
  cursor: string | null,
): QuarantinePage | undefined {
  const after = cursor === null ? null : readCursor(cursor);
  if (after === undefined) return undefined;
  const rows: QuarantinedRow[] = [];
  let next = after;
  let bytes = 0;
  // Read one row at a time: many large rows may not fit in memory or in one response.
  for (let i = 0; i < QUARANTINE_PAGE_ROWS && bytes < QUARANTINE_PAGE_BYTES; i++) {
    const found = store.scanSideTable(QUARANTINE_SIDE_TABLE, next, 1);
    next = found.next;
    if (next === null) break;
    for (const row of found.rows) {
      if (row.state !== "record") continue;
      rows.push(shown(store, row));
      bytes += recordBytes(row.record);
    }
  }
  return { rows, cursor: next === null ? null : writeCursor(next) };
}

function shown(store: Pick<RecordStore, "values">, { key, record }: SideRecord): QuarantinedRow {
  const siblings = dataOf(record).siblings.map((sibling): QuarantinedSibling => {
    const { stamp, deleted, valueBytes, contentType, metadata, expiresAtMs } = sibling;
    const large = largeValueOf(sibling);
    const value = large === null ? bytesOfValue(sibling) : readerOf(store.values, large);
    return { stamp, deleted, value, valueBytes, contentType, metadata, expiresAtMs };
  });
  return { namespaceId: key.namespace, key: key.text, siblings };
}

function readerOf(values: LargeValues, value: LargeValue): ValueReader {
  return { read: (at, length) => values.read(value, at, length), close: values.hold(value) };
}

function writeCursor({ position, namespace, keyBytes }: PositionCursor): string {
  return `${position}.${namespace}.${base64UrlEncode(keyBytes)}`;
}

function readCursor(text: string): PositionCursor | undefined {
  const match = /^(\d{1,16})\.(\d{1,10})\.([A-Za-z0-9_-]*)$/.exec(text);
  if (match === null) return undefined;
  const keyBytes = orNull(() => base64UrlDecode(match[3] ?? ""));
  if (keyBytes === null) return undefined;
  return { position: Number(match[1]), namespace: Number(match[2]), keyBytes };
}
