/**
 * The envelope of the peer protocol in MessagePack. Grammar and a worked example: docs/internals/protocol.md.
 *
 *     request  = [version, clusterId, (kind, timeoutMs, fields)*]
 *     response = [version, (0, fields | 1, [code, message, detail])*]
 *
 * Flat on purpose: a nested array for each message would be one more allocation on both sides of every operation.
 */
import { Encoder } from "@msgpack/msgpack";
import { isBytes } from "../../../core/base/bytes.ts";
import { counted } from "../../../core/base/counted.ts";
import { FormatError } from "../../../core/base/errors.ts";
import { PEER_BODY_BYTES_MAX } from "../../../core/base/limits.ts";
import { bodyBytes } from "../../../core/base/slab.ts";
import { MsgpackReader, type ReadLimits } from "./msgpack-reader.ts";
import type { WireFields, WireValue } from "./peer-channel.ts";

/** The version of the envelope. A receiver refuses another one with `unsupported_version`. */
const ENVELOPE_VERSION = 1;

/** Messages per request. Bounds the work that one request can cause at once. */
export const PEER_BATCH_MESSAGES_MAX = 1_024;
/** The largest body minus the envelope. The peer's listener would drop a larger one without a response. */
export const PEER_MESSAGE_BYTES_MAX = PEER_BODY_BYTES_MAX - (1 << 16);
/** Nesting depth, including the envelope. */
const DEPTH_MAX = 16;
const READ_LIMITS: ReadLimits = {
  elementsMax: 1 << 20,
  depthMax: DEPTH_MAX,
  // Names, metadata, addresses and problem texts are strings; whatever is larger travels as bytes.
  textBytesMax: 1 << 20,
};
/** The library counts the values in the innermost container as one more level. */
const ENCODING = { maxDepth: DEPTH_MAX + 1, initialBufferSize: 64 * 1024 };
/** Twice a full batch. Growing a new buffer for each long message causes full garbage collections. */
const ENCODER_BYTES_KEPT = 4 << 20;
// Encoding is synchronous and keeps no state between calls, so all nodes in the process share one encoder.
let encoder = new Encoder(ENCODING);

/** The caller owns the result. REQUIRES: well-formed text; a lone surrogate yields bytes that no reader accepts. */
function encode(envelope: WireFields): Uint8Array {
  const bytes = encoder.encodeSharedRef(envelope);
  if (bytes.buffer.byteLength <= ENCODER_BYTES_KEPT) return bodyBytes.copy(bytes);
  // Replace the encoder: it would keep its largest buffer forever, which is twice the size of the content.
  encoder = new Encoder(ENCODING);
  return new Uint8Array(bytes.buffer.transfer(bytes.length));
}

/** Estimates the encoded size, for queue limits and buffer sizes. */
export function estimateWireBytes(value: WireValue): number {
  if (typeof value === "number") return 5;
  if (typeof value === "string") return value.length + 2;
  if (value === null || typeof value !== "object") return 1;
  if (isBytes(value)) return value.length + 5;
  let bytes = 5;
  if (Array.isArray(value)) {
    for (const item of value as readonly WireValue[]) bytes += estimateWireBytes(item);
    return bytes;
  }
  for (const [name, item] of Object.entries(value)) {
    bytes += name.length + 2 + estimateWireBytes(item);
  }
  return bytes;
}

/**
 * `flat` follows the cluster id: (kind, timeoutMs, fields) for each message. @throws Error if a value is nested too
 * deeply or is not a WireValue, which is a bug in the sender.
 */
export function encodeRequest(clusterId: string, flat: WireFields): Uint8Array {
  return encode([ENVELOPE_VERSION, clusterId, ...flat]);
}

/** `flat` follows the version: (0, fields) or (1, [code, message, detail]) per message. @throws as encodeRequest */
export function encodeResponse(flat: WireFields): Uint8Array {
  return encode([ENVELOPE_VERSION, ...flat]);
}

/** Message i is at 3i: its kind (an integer), its timeoutMs (an integer of 0 or more) and its fields (an array). */
export interface DecodedRequest {
  readonly clusterId: string;
  readonly flat: WireFields;
}

/**
 * Bytes in the result are views of `body`.
 * @throws UnsupportedVersionError when the envelope is another version's, FormatError for everything else.
 */
export function decodeRequest(body: Uint8Array): DecodedRequest {
  const reader = new MsgpackReader(body, READ_LIMITS);
  const left = openEnvelope(reader) - 1;
  const clusterId = reader.value(1);
  if (typeof clusterId !== "string") throw new FormatError("Cannot read request: no cluster id");
  if (left % 3 !== 0) throw new FormatError("Cannot read request: half a message");
  if (left > 3 * PEER_BATCH_MESSAGES_MAX) {
    throw new FormatError(`Cannot read request: more than ${PEER_BATCH_MESSAGES_MAX} messages`);
  }
  const flat: WireValue[] = [];
  for (let at = 0; at < left; at += 3) {
    const kind = reader.value(1);
    const timeoutMs = reader.value(1);
    const fields = reader.value(1);
    if (!isCount(kind) || !isCount(timeoutMs) || !Array.isArray(fields)) {
      throw new FormatError(`Cannot read request: message ${at / 3} has the wrong shape`);
    }
    flat.push(kind, timeoutMs, fields);
  }
  reader.expectEnd();
  return { clusterId, flat };
}

/**
 * Response i is at 2i: 0 and its fields, or 1 and [code, message, detail]. Bytes in the result are views of `body`.
 * @throws FormatError unless it holds exactly `messages` responses.
 */
export function decodeResponse(body: Uint8Array, messages: number): WireFields {
  const reader = new MsgpackReader(body, READ_LIMITS);
  const left = openEnvelope(reader);
  if (left !== 2 * messages) {
    throw new FormatError(
      `Cannot read response: want ${counted(messages, "result")}, got ${left / 2}`,
    );
  }
  const flat: WireValue[] = [];
  for (let at = 0; at < left; at += 2) {
    const mark = reader.value(1);
    const fields = reader.repeatable(1);
    if (!Array.isArray(fields)) throw new FormatError(`Cannot read response ${at / 2}: no fields`);
    if (mark !== 0 && (mark !== 1 || !isText(fields[0]) || !isText(fields[1]))) {
      throw new FormatError(`Cannot read response ${at / 2}: neither fields nor a refusal`);
    }
    flat.push(mark, fields);
  }
  reader.expectEnd();
  return flat;
}

/** Whether a response refuses any of its messages as `overloaded`. False if it is malformed. */
export function refusesForLoad(body: Uint8Array): boolean {
  try {
    const flat = decodeResponse(body, openEnvelope(new MsgpackReader(body, READ_LIMITS)) / 2);
    return flat.some((mark, at) => mark === 1 && (flat[at + 1] as WireFields)[0] === "overloaded");
  } catch {
    return false;
  }
}

export class UnsupportedVersionError extends Error {
  override readonly name = "UnsupportedVersionError";
}

/** Reads the version and returns how many values follow. */
function openEnvelope(reader: MsgpackReader): number {
  const length = reader.arrayHead();
  const version = length === 0 ? null : reader.value(1);
  if (version !== ENVELOPE_VERSION) {
    throw new UnsupportedVersionError(
      `Cannot read envelope, this node speaks version ${ENVELOPE_VERSION}: ${String(version)}`,
    );
  }
  return length - 1;
}

function isCount(value: WireValue | undefined): boolean {
  return Number.isSafeInteger(value) && (value as number) >= 0;
}

function isText(value: WireValue | undefined): boolean {
  return typeof value === "string";
}

/** Decodes one MessagePack value. @throws FormatError unless it is exactly one valid value within the limits. */
export function decodeWire(bytes: Uint8Array): WireValue {
  const reader = new MsgpackReader(bytes, READ_LIMITS);
  const value = reader.value(0);
  reader.expectEnd();
  return value;
}
