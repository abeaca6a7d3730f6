/** The fields that writes and steps share in the message pass. */
import {
  boolean,
  bytes,
  count,
  int,
  nullable,
  optional,
  struct,
  text,
  type WireField,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { RetryId } from "../../core/atomic/operations.ts";
import type { TouchTerms } from "../../core/atomic/writes.ts";
import { byteString, bytesFromByteString } from "../../core/base/bytes.ts";
import {
  ATOMIC_VALUE_BYTES_MAX,
  CONTENT_TYPE_BYTES_MAX,
  METADATA_BYTES_MAX,
} from "../../core/base/limits.ts";
import { entityTags } from "../messages/forward-message.ts";

/** The receiver refuses a longer list inside this message. */
export const FIELDS_MAX = 16;
export const signed = int(Number.MIN_SAFE_INTEGER);
export const content = {
  value: bytes(ATOMIC_VALUE_BYTES_MAX),
  contentType: text(CONTENT_TYPE_BYTES_MAX),
  metadata: text(METADATA_BYTES_MAX),
};

export const CHANGES = {
  put: { ...content, expiresAtMs: count },
  delete: {},
  add: { by: signed, min: nullable(signed), max: nullable(signed), expiresAtMs: count },
};

export const CONDITIONS = {
  ifMatch: entityTags,
  ifNoneMatch: entityTags,
  seenRevision: nullable(count),
};

export const touches = optional(struct<TouchTerms>({ areIgnored: boolean, keepsTtl: boolean }));

export const LEDGER_REFUSALS = {
  "sequence-outdated": {},
  "receipt-dropped": { horizonMs: count },
  "too-many-lanes": {},
  "idempotency-mismatch": {},
};

export const ADD_REFUSALS = {
  "out-of-range": { value: signed, expiresAtMs: count },
  "not-a-number": {},
};

export function asByteString(field: WireField<Uint8Array>): WireField<string> {
  return {
    write: bytesFromByteString,
    read: (fields, at, name) => byteString(field.read(fields, at, name)),
  };
}

const digest = asByteString(bytes(64));

export const retry = struct<RetryId>(
  { lane: digest, sequence: count, digest, issuedMs: nullable(count) },
  FIELDS_MAX,
);
