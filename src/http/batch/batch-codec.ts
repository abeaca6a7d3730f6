/** The two batch formats: JSON with base64 values, and MessagePack with binary values. */

import { encode } from "@msgpack/msgpack";
import type { ReadLimits, StrangeValues } from "../../cluster/peers/wire/msgpack-reader.ts";
import { base64Decode, isBytes } from "../../core/base/bytes.ts";
import { BATCH_BYTES_MAX, BATCH_OPS_MAX, METADATA_BYTES_MAX } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import { WrittenNumber } from "../../core/encoding/json-numbers.ts";
import { HttpProblem } from "../message/problem.ts";
import type { Segment } from "../message/segments.ts";
import { quality } from "../request/accept.ts";
import { type FieldWriter, JSON_FIELDS, metadataJson } from "../response/representation.ts";
import { FieldValue, holdsValue, jsonSegments } from "../response/value-source.ts";
import type { BatchCutter, CutLimits, CutOperation } from "./batch-cutter.ts";
import { JsonCutter } from "./json-cutter.ts";
import { MsgpackCutter } from "./msgpack-cutter.ts";

export interface BatchForm {
  readonly contentType: string;
  /** Makes a parser that emits the operations one by one. By default it takes as many as a batch may have. */
  cutter(take: (operation: CutOperation) => void, operationsMax?: number): BatchCutter;
  encode(response: unknown): readonly Segment[];
  /** Null if the field is not a valid value in this format. The caller owns the bytes. */
  readValue(field: unknown): Uint8Array | null;
  readonly fields: FieldWriter;
  /** Encoded size of a value of this length. */
  valueCost(bytes: number): number;
}

/** Nesting limit for requests and responses. Metadata of 1,024 bytes can nest 512 deep, inside a few more levels. */
export const DEPTH_MAX = METADATA_BYTES_MAX;
/** `elementsMax`: each of 1,000 operations has about 30 elements, plus at most one per byte of metadata. */
const LIMITS: Omit<CutLimits, "operationsMax"> & ReadLimits = {
  elementsMax: 1 << 20,
  depthMax: DEPTH_MAX,
  textBytesMax: BATCH_BYTES_MAX,
};

/** Replaces a MessagePack value that no field accepts, so that only its own operation is refused. */
export class Unfit {
  readonly what: string;

  constructor(what: string) {
    this.what = what;
  }
}

const STRANGE_VALUES = {
  integer: (value: bigint) => new WrittenNumber(String(value)),
  other: (what: string) => new Unfit(what),
} as unknown as StrangeValues;

const JSON_FORM: BatchForm = {
  contentType: "application/json",
  cutter: (take, operationsMax = BATCH_OPS_MAX) =>
    new JsonCutter({ ...LIMITS, operationsMax }, take),
  encode: jsonSegments,
  readValue: (field) => {
    if (typeof field !== "string") return null;
    return orNull(() => base64Decode(field));
  },
  fields: JSON_FIELDS,
  valueCost: (bytes) => Math.ceil(bytes / 3) * 4,
};

const MSGPACK_FORM: BatchForm = {
  contentType: "application/msgpack",
  cutter: (take, operationsMax = BATCH_OPS_MAX) =>
    new MsgpackCutter({ ...LIMITS, operationsMax }, STRANGE_VALUES, take),
  encode: msgpackSegments,
  // Copy: decoded bytes are views, and a stored value must not keep the whole request in memory.
  readValue: (field) => (isBytes(field) ? field.slice() : null),
  fields: {
    bytes: (source, bytes) => new FieldValue(source, bytes),
    integer: wideInteger,
    metadata: (text) => {
      const value = metadataJson(text);
      return value === null
        ? { metadata: null }
        : { metadata: exactValue(value), metadataText: text };
    },
  },
  valueCost: (bytes) => bytes,
};

/** REQUIRES: values are placed where `holdsValue` finds them. */
function msgpackSegments(response: unknown): readonly Segment[] {
  const segments: Segment[] = [];
  // With useBigInt64, plain numbers beyond 32 bits are written as floats. Large integers arrive here as BigInt.
  const plain = (part: unknown): void =>
    void segments.push(encode(part, { maxDepth: DEPTH_MAX, useBigInt64: true }));
  const write = (part: unknown): void => {
    if (part instanceof FieldValue) {
      segments.push(headOf(BIN_32, part.bytes));
      segments.push({ source: part.source, start: 0, end: part.bytes, isBase64: false });
    } else if (Array.isArray(part) && part.some(holdsValue)) {
      segments.push(headOf(ARRAY_32, part.length));
      part.forEach(write);
    } else if (holdsValue(part)) {
      const fields = Object.entries(part);
      segments.push(headOf(MAP_32, fields.length));
      for (const [name, field] of fields) {
        plain(name);
        write(field);
      }
    } else plain(part);
  };
  write(response);
  return segments;
}

const BIN_32 = 0xc6;
const ARRAY_32 = 0xdd;
const MAP_32 = 0xdf;

/** Always uses the 32-bit length form, which decoders also accept for short values. */
function headOf(form: number, length: number): Uint8Array {
  const head = new DataView(new ArrayBuffer(5));
  head.setUint8(0, form);
  head.setUint32(1, length);
  return new Uint8Array(head.buffer);
}

const UINT64_END = 1n << 64n;
const INT64_LEAST = -(1n << 63n);

/** Converts integers beyond 32 bits to BigInt, so that the library writes them as integers. */
function wideInteger(value: number): number | bigint {
  return Number.isSafeInteger(value) && Math.abs(value) >= 2 ** 31 ? BigInt(value) : value;
}

/** Converts JSON for MessagePack: integers of up to 64 bits stay exact, other numbers become the nearest double. */
function exactValue(value: unknown): unknown {
  if (value instanceof WrittenNumber) {
    if (!/^-?\d+$/.test(`${value}`)) return value.valueOf();
    const integer = BigInt(`${value}`);
    return integer < UINT64_END && integer >= INT64_LEAST ? integer : value.valueOf();
  }
  if (typeof value === "number") return wideInteger(value);
  if (Array.isArray(value)) return value.map(exactValue);
  if (typeof value !== "object" || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([name, part]) => [name, exactValue(part)]));
}

const FORMS = new Map<string, BatchForm>([
  ["application/json", JSON_FORM],
  ["application/msgpack", MSGPACK_FORM],
  ["application/x-msgpack", MSGPACK_FORM],
  ["application/vnd.msgpack", MSGPACK_FORM],
]);

/** The format for the response to a request without a body: JSON, unless MessagePack is preferred. */
export function acceptedForm(accept: string | null): BatchForm {
  const types = [...FORMS.keys()];
  const qualityOf = (type: string): number => quality(accept ?? "", type);
  const best = types.reduce((one, other) => (qualityOf(other) > qualityOf(one) ? other : one));
  return batchFormOf(best);
}

/** The response uses the format of the request. @throws HttpProblem 415. */
export function batchFormOf(contentType: string | null): BatchForm {
  const type = (contentType ?? "application/json").split(";")[0]?.trim().toLowerCase() ?? "";
  const form = FORMS.get(type);
  if (form !== undefined) return form;
  throw new HttpProblem(
    "unsupported_media_type",
    `Cannot take operations as "${type}": want application/json or application/msgpack`,
  );
}
