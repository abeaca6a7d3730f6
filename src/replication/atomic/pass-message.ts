/** The peer message pass: an operation for another owner to run (docs/internals/protocol/atomic-messages.md). */
import { messageKind, type WireFields } from "../../cluster/peers/peer-channel.ts";
import { readArray } from "../../cluster/peers/wire-read.ts";
import {
  appended,
  boolean,
  bytes,
  int,
  nullable,
  oneOf,
  text,
  type WireField,
  wireStruct,
} from "../../cluster/peers/wire-struct.ts";
import type { AtomicOperation, AtomicResult, AtomicWrite } from "../../core/atomic/apply.ts";
import { TOMBSTONE, valueSibling } from "../../core/atomic/columns.ts";
import type { RetryId } from "../../core/atomic/operations.ts";
import { byteString, bytesFromByteString } from "../../core/base/bytes.ts";
import type { Hasher } from "../../core/base/hasher.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  CONTENT_TYPE_BYTES_MAX,
  KEY_BYTES_MAX,
  METADATA_BYTES_MAX,
} from "../../core/base/limits.ts";
import { decodeAddress } from "../messages/data-messages.ts";
import { ACKS, entityTags } from "../messages/forward-message.ts";
import type { JobOutcome, JobRequest } from "./job.ts";

/** A full disk is an outcome of the operation. */
export const PASS = messageKind(71, "pass", "maybe-stored");

export interface PassMessage extends Omit<JobRequest, "timeoutMs"> {
  readonly layoutVersion: number;
  /** Differs between all passes of the sender, so that the receiver notices a message that arrives twice. */
  readonly id: string;
  /** The sender has tried every owner, so one that would rather not write must do so. */
  readonly insists: boolean;
}

/** An array of fields inside a message. */
function nested<T>(struct: {
  encode(value: T): WireFields;
  decode(fields: WireFields): T;
}): WireField<T> {
  return {
    write: struct.encode,
    read: (fields, at, name) => struct.decode(readArray(fields, at, name, 16)),
  };
}

/** `[tag, ...fields]` for a union whose members differ in the property `tag`. */
function union<Tag extends string, T extends Readonly<Record<Tag, string>>>(
  tag: Tag,
  members: { readonly [Name in T[Tag]]: Readonly<Record<string, WireField<unknown>>> },
): WireField<T> {
  const names = oneOf(Object.keys(members));
  const structs = new Map(
    Object.entries(members).map(([name, fields]) => {
      const declaration = { [tag]: names, ...(fields as object) };
      return [name, wireStruct<T>(declaration as never)];
    }),
  );
  const structOf = (name: string) => structs.get(name) as ReturnType<typeof wireStruct<T>>;
  return nested({
    encode: (value) => structOf(value[tag]).encode(value),
    decode: (fields) => structOf(names.read(fields, 0, tag)).decode(fields),
  });
}

const count = int(0);
const signed = int(Number.MIN_SAFE_INTEGER);
const etag = text(128);
const content = {
  value: bytes(ATOMIC_VALUE_BYTES_MAX),
  contentType: text(CONTENT_TYPE_BYTES_MAX),
  metadata: text(METADATA_BYTES_MAX),
};
const digest: WireField<string> = {
  write: bytesFromByteString,
  read: (fields, at, name) => byteString(bytes(64).read(fields, at, name)),
};

const write = nested(
  wireStruct<AtomicWrite>({
    change: union<"op", AtomicWrite["change"]>("op", {
      put: { ...content, expiresAtMs: count },
      delete: {},
      add: { by: signed, min: nullable(signed), max: nullable(signed), expiresAtMs: count },
      touch: { expiresAtMs: count },
      take: {},
      restore: { ...content, expiresAtMs: count, revision: count },
    }),
    ifMatch: entityTags,
    ifNoneMatch: entityTags,
    seenRevision: nullable(count),
    retry: nested(
      wireStruct<RetryId>({ lane: digest, sequence: count, digest, issuedMs: nullable(count) }),
    ),
    ttlMs: appended(count, 0),
  }),
);

export const GET: AtomicOperation = { change: { op: "get" } };

const MESSAGE = wireStruct({
  layoutVersion: int(1),
  namespace: int(1),
  key: text(KEY_BYTES_MAX),
  id: text(64),
  hops: int(1, 2),
  insists: boolean,
  isBulk: boolean,
  write: nullable(write),
});

export function encodePass(message: PassMessage): WireFields {
  const { layoutVersion, key, id, hops, insists, isBulk, operation } = message;
  return MESSAGE.encode({
    layoutVersion,
    namespace: key.namespace,
    key: key.text,
    id,
    hops,
    insists,
    isBulk,
    write: "retry" in operation ? operation : null,
  });
}

/** @throws PeerError refused `bad_message` */
export function decodePass(hasher: Hasher, fields: WireFields): PassMessage {
  const { layoutVersion, key } = decodeAddress(hasher, fields);
  const { id, hops, insists, isBulk, write } = MESSAGE.decode(fields);
  return { layoutVersion, key, id, hops, insists, isBulk, operation: write ?? GET };
}

const SIBLING = wireStruct({
  ballot: count,
  revision: count,
  deleted: boolean,
  ...content,
  expiresAtMs: count,
  hi: count,
  lo: count,
});

const sibling = nested<Extract<AtomicResult, { status: "read" }>["value"]>({
  encode: (read) =>
    SIBLING.encode({
      ...read,
      ...read.valueHash,
      ballot: read.dot.counter,
      revision: read.stamp,
      value: read.value as Uint8Array,
    }),
  decode: (fields) => {
    const { ballot, revision, hi, lo, ...rest } = SIBLING.decode(fields);
    const shown = { ...rest, valueBytes: rest.value.length, valueHash: { hi, lo } };
    return valueSibling(ballot, revision, rest.deleted ? TOMBSTONE : shown);
  },
});

const acks = nested(ACKS);

const outcome = union<"status", JobOutcome>("status", {
  decided: {
    result: union<"status", AtomicResult>("status", {
      read: { value: sibling },
      written: { revision: count, etag },
      added: { value: signed, expiresAtMs: count, revision: count, etag },
      touched: { expiresAtMs: count, revision: count, etag },
      taken: { ...content, revision: count },
      absent: {},
      "out-of-range": { value: signed, expiresAtMs: count },
      "not-a-number": {},
      "sequence-outdated": {},
      "receipt-dropped": { horizonMs: count },
      "too-many-lanes": {},
      "precondition-failed": { etag: nullable(etag) },
      "idempotency-mismatch": {},
    }),
    acks,
  },
  "quorum-not-reached": { acks, needed: count, indeterminate: boolean },
  "disk-full": { disk: text(1024) },
  "not-formed": {},
  overloaded: {},
  "namespace-not-found": {},
});

export function encodePassOutcome(ended: JobOutcome): WireFields {
  return [outcome.write(ended)];
}

/** @throws PeerError refused `bad_message` */
export function decodePassOutcome(fields: WireFields): JobOutcome {
  return outcome.read(fields, 0, "outcome");
}
