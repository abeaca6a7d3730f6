/** A forwarded put and its outcome (docs/internals/protocol/data-messages.md). */

import type { WireFields, WireValue } from "../../cluster/peers/wire/peer-channel.ts";
import { readArray, readBytes, readInt, readString } from "../../cluster/peers/wire/wire-read.ts";
import {
  boolean,
  bytes,
  flag,
  int,
  nested,
  nullable,
  oneOf,
  plain,
  text,
  type WireField,
  wireStruct,
} from "../../cluster/peers/wire/wire-struct.ts";
import { bytesFromByteString, bytesToHex, hexToBytes, isBytes } from "../../core/base/bytes.ts";
import { FormatError } from "../../core/base/errors.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import { actorIdFromBytes, type NodeId } from "../../core/base/ids.ts";
import {
  CONTENT_TYPE_BYTES_MAX,
  COUNTER_MAX,
  ENTITY_TAG_CHARS_MAX,
  ENTITY_TAGS_MAX,
  EPOCH_MAX,
  KEY_BYTES_MAX,
  LARGE_VALUE_BYTES,
  METADATA_BYTES_MAX,
  STAMP_MAX,
  VALUE_BYTES_MAX,
} from "../../core/base/limits.ts";
import { CONSISTENCY_LEVELS } from "../../core/layout/consistency.ts";
import { CONFLICT_POLICIES } from "../../core/records/conflict.ts";
import { validateContext } from "../../core/records/context.ts";
import { LARGE_NAME_BYTES } from "../../core/records/large-value.ts";
import type { SessionDemand } from "../../core/records/session.ts";
import type { Context, Dot } from "../../core/records/version.ts";
import type { EntityTags, PutContent, PutOutcome, PutRequest } from "../replica/requests.ts";
import { badMessage, decodeAddress } from "./data-messages.ts";
import { dataMessage } from "./declaration.ts";

/** A full disk is an outcome of the put. An error can only come after others were sent the record. */
export const FORWARD = dataMessage({
  id: 3,
  name: "forward",
  onDiskFull: "maybe-stored",
  skipsBarrier: "both",
  isAwaited: true,
  // The deadline begins before a layout is fetched, and the checks are repeated once a large value has arrived.
  layout: "in-handler",
  showsRows: true,
  request: {
    encode: ({ requestId, layoutVersion, request, asFallback }: ForwardMessage) =>
      encodeForward(requestId, layoutVersion, request, asFallback),
    decode: (fields, hasher, from) => decodeForward(hasher, fields, from),
  },
  response: { encode: encodeOutcome, decode: decodeOutcome },
  keysIn: ({ request }) => [request.key],
  lateKeys: "in-handler",
});

const CONTEXT_ENTRIES_MAX = 4096;
const U32_MAX = 0xffff_ffff;

export interface ForwardMessage {
  /** 16 bytes. A node never executes the same request twice. */
  readonly requestId: Uint8Array;
  readonly layoutVersion: number;
  readonly request: Omit<PutRequest, "namespace" | "timeoutMs">;
  /** No owner could be reached, so a fallback is asked to coordinate. */
  readonly asFallback: boolean;
}

const dot: WireField<Dot> = {
  write: ({ actor, epoch, counter }) => [bytesFromByteString(actor), epoch, counter],
  read: (fields, at, name) => {
    const parts = readArray(fields, at, name, 3);
    return {
      actor: actorIdFromBytes(readBytes(parts, 0, "actor", 16)),
      epoch: readInt(parts, 1, "epoch", 0, EPOCH_MAX),
      counter: readInt(parts, 2, "counter", 1, COUNTER_MAX),
    };
  },
};

export const contextField: WireField<Context> = {
  write: (context) => context.map(dot.write),
  read: (fields, at, name) => {
    const entries = readArray(fields, at, name, CONTEXT_ENTRIES_MAX);
    const context = entries.map((_, i) => dot.read(entries, i, name));
    try {
      validateContext(context);
    } catch (error) {
      if (error instanceof FormatError) throw badMessage(`context: ${error.message}`);
      throw error;
    }
    return context;
  },
};

const contextEntries = nullable(contextField);

/** [newest stamp, dots or null, 0 or one more than the time from which the dots may be gone] */
const sessionDemand = nullable<SessionDemand>({
  write: ({ newestStamp, minimum }) => [
    newestStamp,
    contextEntries.write(minimum?.dots ?? null),
    (minimum?.goneFromMs ?? -1) + 1,
  ],
  read: (fields, at, name) => {
    const parts = readArray(fields, at, name, 3);
    const newestStamp = readInt(parts, 0, "newestStamp", 0, STAMP_MAX);
    const dots = contextEntries.read(parts, 1, "dots");
    if (dots === null) return { newestStamp, minimum: null };
    const gone = readInt(parts, 2, "goneFromMs", 0, Number.MAX_SAFE_INTEGER);
    return { newestStamp, minimum: { dots, goneFromMs: gone === 0 ? null : gone - 1 } };
  },
});

export const entityTags = nullable<EntityTags>({
  write: (tags) => "any" in tags || tags.tags,
  read: (fields, at, name) => {
    if (fields[at] === true) return { any: true };
    const list = readArray(fields, at, name, ENTITY_TAGS_MAX);
    return { tags: list.map((_, i) => readString(list, i, name, ENTITY_TAG_CHARS_MAX)) };
  },
});

const digest: WireField<string> = {
  write: bytesFromByteString,
  read: (fields, at, name) => {
    const read = readBytes(fields, at, name, 16);
    return read.length === 0 ? "" : actorIdFromBytes(read);
  },
};

export const consistency: WireField<PutRequest["consistency"]> = {
  write: (asked) => ("count" in asked ? asked.count : asked.level),
  read: (fields, at, name) =>
    typeof fields[at] === "number"
      ? { count: readInt(fields, at, name, 1, 64) }
      : { level: oneOf(CONSISTENCY_LEVELS).read(fields, at, name) },
};

const PUT = wireStruct({
  layoutVersion: int(1),
  namespace: int(1),
  key: text(KEY_BYTES_MAX),
  requestId: bytes(16),
  deleted: boolean,
  value: plain((fields, at) => fields[at] ?? null),
  contentType: text(CONTENT_TYPE_BYTES_MAX),
  metadata: text(METADATA_BYTES_MAX),
  expiresAtMs: int(0),
  context: contextEntries,
  newestStamp: int(0, STAMP_MAX),
  ifMatch: entityTags,
  ifNoneMatch: entityTags,
  conflict: oneOf(CONFLICT_POLICIES),
  idempotencyKey: digest,
  bodyDigest: digest,
  consistency,
  sloppy: boolean,
  session: sessionDemand,
  asFallback: boolean,
  isBulk: flag,
});

/** An add to a counter appends its amount, and its outcome the sum. */
const ADD_AT = 21;
const SUM_AT = 8;
const integer = int(Number.MIN_SAFE_INTEGER);

export function encodeForward(
  requestId: Uint8Array,
  layoutVersion: number,
  request: ForwardMessage["request"],
  asFallback: boolean,
): WireFields {
  const { key, content, context } = request;
  const fields = PUT.encode({
    layoutVersion,
    namespace: key.namespace,
    key: key.text,
    requestId,
    deleted: content.deleted,
    value: encodeValue(content.value),
    contentType: content.contentType,
    metadata: content.metadata,
    expiresAtMs: content.expiresAtMs,
    context: context?.entries ?? null,
    newestStamp: context?.newestStamp ?? 0,
    ifMatch: request.ifMatch,
    ifNoneMatch: request.ifNoneMatch,
    conflict: request.conflict,
    idempotencyKey: content.idempotencyKey,
    bodyDigest: content.bodyDigest,
    consistency: request.consistency,
    sloppy: request.sloppy,
    session: request.session,
    asFallback,
    isBulk: request.isBulk === true,
  });
  return request.addBy === undefined ? fields : [...fields, request.addBy];
}

/** `from`: the node that holds a large value. */
function decodeForward(hasher: Hasher, fields: WireFields, from: NodeId): ForwardMessage {
  const { layoutVersion, key } = decodeAddress(hasher, fields);
  const put = PUT.decode(fields);
  const { deleted, contentType, metadata, expiresAtMs, idempotencyKey, bodyDigest } = put;
  const { ifMatch, ifNoneMatch, conflict, consistency, sloppy, session, newestStamp } = put;
  const value = decodeValue(put.value, from);
  const isEmpty = isBytes(value) && value.length === 0;
  if (deleted && (!isEmpty || contentType !== "" || metadata !== "")) {
    throw badMessage("a tombstone must be empty");
  }
  const content = {
    deleted,
    value,
    contentType,
    metadata,
    expiresAtMs,
    idempotencyKey,
    bodyDigest,
  };
  const context = put.context === null ? null : { entries: put.context, newestStamp };
  const request = {
    key,
    content,
    context,
    ifMatch,
    ifNoneMatch,
    conflict,
    consistency,
    sloppy,
    session,
    isBulk: put.isBulk,
    ...(fields.length > ADD_AT && { addBy: integer.read(fields, ADD_AT, "addBy") }),
  };
  return { requestId: put.requestId, layoutVersion, asFallback: put.asFallback, request };
}

/** The bytes, or [name, bytes, hash] of a large value. */
function encodeValue(given: PutContent["value"]): WireValue {
  if (isBytes(given)) return given;
  const { value, valueBytes, valueHash } = given;
  return [hexToBytes(value.name), valueBytes, valueHash.hi, valueHash.lo];
}

function decodeValue(field: WireValue, from: NodeId): PutContent["value"] {
  if (!Array.isArray(field)) return readBytes([field], 0, "value", VALUE_BYTES_MAX).slice();
  const given = readArray([field], 0, "value", 4);
  const name = readBytes(given, 0, "value.name", LARGE_NAME_BYTES);
  if (name.length !== LARGE_NAME_BYTES) throw badMessage("value.name: too short");
  return {
    value: { name: bytesToHex(name), node: from },
    valueBytes: readInt(given, 1, "value.bytes", LARGE_VALUE_BYTES + 1, VALUE_BYTES_MAX),
    valueHash: {
      hi: readInt(given, 2, "hash", 0, U32_MAX),
      lo: readInt(given, 3, "hash", 0, U32_MAX),
    },
    // The sender holds the value.
    release: () => undefined,
  };
}

export const ACKS = wireStruct({ primary: int(0, 64), fallback: int(0, 64), of: int(0, 64) });
const DONE = wireStruct({
  status: oneOf(["ok"]),
  dot,
  stamp: int(0, STAMP_MAX),
  context: contextEntries,
  newestStamp: int(0, STAMP_MAX),
  liveSiblings: int(0, 1_000_000),
  acks: nested(ACKS, 3),
  etag: text(128),
});

/** A failure travels as JSON, so that a new kind needs no new grammar. Its field names are part of the protocol. */
export function encodeOutcome(outcome: PutOutcome): WireFields {
  if (outcome.status !== "ok") return [JSON.stringify(outcome)];
  const { entries = null, newestStamp = 0 } = outcome.context ?? {};
  const fields = DONE.encode({ ...outcome, context: entries, newestStamp });
  const { sum } = outcome;
  return sum === undefined ? fields : [...fields, sum.value, sum.expiresAtMs];
}

export function decodeOutcome(fields: WireFields): PutOutcome {
  const first = readString(fields, 0, "status", 1024);
  if (first !== "ok") return decodeFailure(first);
  const {
    status,
    dot,
    stamp,
    context: entries,
    newestStamp,
    liveSiblings,
    acks,
    etag,
  } = DONE.decode(fields);
  const context = entries === null ? null : { entries, newestStamp };
  const done = { status, dot, stamp, context, liveSiblings, acks, etag };
  if (fields.length <= SUM_AT) return done;
  const value = integer.read(fields, SUM_AT, "sum");
  return { ...done, sum: { value, expiresAtMs: int(0).read(fields, SUM_AT + 1, "expiresAtMs") } };
}

const FAILURES: readonly string[] = [
  "quorum-not-reached",
  "not-formed",
  "session-not-reached",
  "overloaded",
  "disk-full",
  "namespace-not-found",
  "too-many-siblings",
  "precondition-failed",
  "idempotency-mismatch",
  "not-a-number",
  "count-above-policy",
  "count-above-owners",
];

/** Only the status is validated: the sender is an authenticated peer, and the other fields are only shown. */
function decodeFailure(text: string): PutOutcome {
  let parsed: unknown;
  try {
    parsed = JSON.parse(text);
  } catch (error) {
    throw badMessage(`outcome: ${String(error)}`);
  }
  if (typeof parsed !== "object" || parsed === null || !("status" in parsed)) {
    throw badMessage("outcome without status");
  }
  if (typeof parsed.status !== "string" || !FAILURES.includes(parsed.status)) {
    throw badMessage(`outcome status ${String(parsed.status)}`);
  }
  return parsed as PutOutcome;
}
