/** The id of a mark, from which a watch resumes at any node (docs/internals/watch.md, "The id"). It opens nothing. */

import {
  base64UrlDecode,
  base64UrlEncode,
  byteString,
  concatBytes,
  equalBytes,
  hexToBytes,
  utf8Encode,
} from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { ActorId, NodeId } from "../../core/base/ids.ts";
import { WATCH_ID_POSITIONS_MAX } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { ByteReader } from "../../core/encoding/byte-reader.ts";
import { ByteWriter } from "../../core/encoding/byte-writer.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { NamespaceEntry } from "../../core/layout/layout.ts";
import type { Subject } from "./subscriptions.ts";

const VERSION = 1;
const SCOPE_BYTES = 8;
const NODE_TAG_BYTES = 4;
const DATABASE_TAG_BYTES = 6;
const CHECKSUM_BYTES = 4;

/** The watcher has every row of that database up to `sequence`. */
export interface Position {
  readonly databaseTag: string;
  readonly sequence: number;
}

export interface WatchId {
  /** From `scopeOf`. */
  readonly scope: string;
  /** The time that the mark names, in ms since 1970. */
  readonly asOfMs: number;
  /** The next expiry that the reader has not been told; Infinity for none. */
  readonly dueMs: number;
  /** By node tag. */
  readonly positions: ReadonlyMap<string, Position>;
}

interface Scoped {
  readonly namespace: Pick<NamespaceEntry, "id">;
  readonly subject: Subject;
  readonly withExpiries: boolean;
}

/** An id of another version belongs to no scope, so its reader gets a reset. */
const OF_ANOTHER_VERSION: WatchId = { scope: "", asOfMs: 0, dueMs: 0, positions: new Map() };

/** Two nodes with one tag overwrite each other's position. That causes repeats, because their databases differ. */
export function nodeTagOf(node: NodeId): string {
  return byteString(hexToBytes(node.slice(0, 2 * NODE_TAG_BYTES)));
}

export function databaseTagOf(database: ActorId): string {
  return database.slice(0, DATABASE_TAG_BYTES);
}

/** A hash of all that an id is valid for. A forced layout raises the generation, and may have lost shards. */
export function scopeOf(
  hasher: Hasher,
  { document }: ActiveLayout,
  { namespace, subject, withExpiries }: Scoped,
): string {
  const cluster = `${document.clusterId} ${document.generation}`;
  const text = `${cluster} ${namespace.id} ${withExpiries} ${subject.isPrefix} ${subject.text}`;
  return byteString(hasher.hash128(utf8Encode(text)).subarray(0, SCOPE_BYTES));
}

export function encodeId(hasher: Hasher, id: WatchId): string {
  const writer = new ByteWriter();
  writer.u8(VERSION);
  writer.byteString(id.scope);
  writer.varint(Math.max(0, Math.floor(id.asOfMs)));
  writer.varint(Number.isFinite(id.dueMs) ? Math.max(1, Math.floor(id.dueMs)) : 0);
  for (const [nodeTag, position] of [...id.positions].slice(0, WATCH_ID_POSITIONS_MAX)) {
    writer.byteString(nodeTag);
    writer.byteString(position.databaseTag);
    writer.varint(position.sequence);
  }
  const body = writer.finish();
  return base64UrlEncode(concatBytes(body, checksumOf(hasher, body)));
}

/** Null for text that no node has issued. */
export function decodeId(hasher: Hasher, text: string): WatchId | null {
  return orNull(() => {
    const bytes = base64UrlDecode(text);
    const body = bytes.subarray(0, -CHECKSUM_BYTES);
    if (!equalBytes(checksumOf(hasher, body), bytes.subarray(body.length))) return null;
    const reader = new ByteReader(body);
    if (reader.u8() !== VERSION) return OF_ANOTHER_VERSION;
    const scope = byteString(reader.bytes(SCOPE_BYTES));
    const asOfMs = reader.varint();
    const dueMs = reader.varint() || Number.POSITIVE_INFINITY;
    const positions = new Map<string, Position>();
    while (reader.remaining > 0) {
      const nodeTag = byteString(reader.bytes(NODE_TAG_BYTES));
      const databaseTag = byteString(reader.bytes(DATABASE_TAG_BYTES));
      positions.set(nodeTag, { databaseTag, sequence: reader.varint() });
    }
    return { scope, asOfMs, dueMs, positions };
  });
}

function checksumOf(hasher: Hasher, body: Uint8Array): Uint8Array {
  return hasher.hash128(body).subarray(0, CHECKSUM_BYTES);
}
