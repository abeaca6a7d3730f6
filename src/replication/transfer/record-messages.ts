/**
 * Codecs of the messages that carry records by key (docs/internals/protocol/anti-entropy.md). Each request begins with
 * the layout version and the id of the secret that keys the sender's row digests.
 */
import type { WireFields } from "../../cluster/peers/wire/peer-channel.ts";
import {
  asFields,
  readArray,
  readBytes,
  readInt,
  readString,
} from "../../cluster/peers/wire/wire-read.ts";
import { single, unusedNumber } from "../../cluster/peers/wire/wire-struct.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { ANTI_ENTROPY_ROWS_PER_MESSAGE } from "../../core/base/limits.ts";
import { encodeBody, encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { badMessage, decodeKey, decodeWireRecord } from "../messages/data-messages.ts";
import { dataMessage } from "../messages/declaration.ts";

export const TREE_PULL = dataMessage({
  id: 35,
  name: "treePull",
  onDiskFull: "nothing-stored",
  layout: "same-version",
  showsRows: true,
  expires: true,
  request: { encode: (pull: PullMessage) => encodePull(pull, pull.keys), decode: decodePull },
  response: {
    encode: encodePullResponse,
    decode: (fields, { keys }: PullMessage, hasher, from) =>
      decodePullResponse(hasher, fields, from, keys.length),
  },
});

/** The response counts the records that fitted on the disk. It is `disk_full` only if none did. */
export const TREE_PUSH = dataMessage({
  id: 36,
  name: "treePush",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  layout: "same-version",
  showsRows: true,
  expires: true,
  request: { encode: (push: PushMessage) => encodePush(push, push.records), decode: decodePush },
  response: single("stored", unusedNumber),
});

const KEY_ID_CHARS_MAX = 32;

export interface ExchangeHead {
  readonly layoutVersion: number;
  readonly keyId: string;
}

export function decodeExchangeHead(fields: WireFields): ExchangeHead {
  return {
    layoutVersion: readInt(fields, 0, "layoutVersion", 1, Number.MAX_SAFE_INTEGER),
    keyId: readString(fields, 1, "keyId", KEY_ID_CHARS_MAX),
  };
}

export function headFields(head: ExchangeHead): WireFields {
  return [head.layoutVersion, head.keyId];
}

export function encodePull(head: ExchangeHead, keys: readonly Key[]): WireFields {
  return [...headFields(head), keys.flatMap((key) => [key.namespace, key.text])];
}

export interface PullMessage extends ExchangeHead {
  readonly keys: readonly Key[];
}

function decodePull(fields: WireFields, hasher: Hasher): PullMessage {
  const keys = readKeys(hasher, readArray(fields, 2, "keys", ANTI_ENTROPY_ROWS_PER_MESSAGE * 2));
  if (keys.length === 0) throw badMessage("keys: none");
  return { ...decodeExchangeHead(fields), keys };
}

/** The records of a prefix of the requested keys. Null for a row that is absent or unreadable. */
export function encodePullResponse(records: readonly (CausalRecord | null)[]): WireFields {
  return records.map((record) =>
    record === null ? null : [encodeHead(record), encodeBody(record)],
  );
}

export function decodePullResponse(
  hasher: Hasher,
  fields: WireFields,
  from: NodeId,
  keys: number,
): readonly (CausalRecord | null)[] {
  if (fields.length === 0 || fields.length > keys) throw badMessage("records: wrong count");
  return fields.map((value) =>
    value === null ? null : readRecord(hasher, asFields(value, "record"), 0, from),
  );
}

export interface PushedRecord {
  readonly key: Key;
  readonly record: CausalRecord;
}

export function encodePush(head: ExchangeHead, records: readonly PushedRecord[]): WireFields {
  const list = records.map(({ key, record }) => [
    key.namespace,
    key.text,
    encodeHead(record),
    encodeBody(record),
  ]);
  return [...headFields(head), list];
}

export interface PushMessage extends ExchangeHead {
  readonly records: readonly PushedRecord[];
}

function decodePush(fields: WireFields, hasher: Hasher, from: NodeId): PushMessage {
  const records = readArray(fields, 2, "records", ANTI_ENTROPY_ROWS_PER_MESSAGE).map((value) => {
    const each = asFields(value, "record", 4);
    return { key: decodeKey(hasher, each, 0), record: readRecord(hasher, each, 2, from) };
  });
  return { ...decodeExchangeHead(fields), records };
}

export function readKeys(hasher: Hasher, fields: WireFields): Key[] {
  const keys: Key[] = [];
  for (let at = 0; at < fields.length; at += 2) keys.push(decodeKey(hasher, fields, at));
  return keys;
}

function readRecord(hasher: Hasher, fields: WireFields, at: number, from: NodeId): CausalRecord {
  const head = readBytes(fields, at, "head", Number.MAX_SAFE_INTEGER);
  const body = readBytes(fields, at + 1, "body", Number.MAX_SAFE_INTEGER);
  return decodeWireRecord(hasher, head, body, from);
}
