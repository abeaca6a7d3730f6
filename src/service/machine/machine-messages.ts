/** The calls by which the members of a machine relay work to each other (docs/internals/channel.md). */
import { utf8Decode, utf8Encode, utf8Write } from "../../core/base/bytes.ts";
import { bodyBytes } from "../../core/base/slab.ts";
import type { JsonParts } from "../../core/encoding/json-data.ts";
import { CHANNEL_HUNG_MS } from "../../env/local-channel.ts";

export const CHANNEL_CALL = { request: 1, operation: 2, evict: 3, clear: 4, layout: 5 } as const;

/** The response of a home member that has done nothing, and leaves the work to its caller. */
export const DECLINED = new Uint8Array(0);

/**
 * A home member that runs responds by the deadline of a write, and knows more about its outcome than the caller. So the
 * caller gives up only if the home member has also been silent for this long.
 */
export const WRITE_SILENCE_MS = 200;

/** A read is repeated by the caller after this much silence, while there is still time for that. */
export function readSilenceMs(timeoutMs: number): number {
  return Math.min(CHANNEL_HUNG_MS, Math.max(WRITE_SILENCE_MS, timeoutMs / 2));
}

/** Work that has waited this long in the channel is declined. Its caller may have given up, or repeated it. */
export function isOverdue(ageMs: number, timeoutMs: number): boolean {
  return ageMs >= readSilenceMs(timeoutMs) || ageMs >= timeoutMs;
}

export interface ChannelMessage<Head> {
  readonly head: Head;
  /** A view of the message. */
  readonly body: Uint8Array;
}

/** Writes and reads the messages with one type of head. Both ends of a call use the same codec. */
export interface MessageCodec<Head> {
  encode(head: Head, ...body: readonly Uint8Array[]): Uint8Array;
  decode(bytes: Uint8Array): ChannelMessage<Head>;
}

/** The head travels as JSON, so it compiles only for a type that survives that. Bytes belong in the body. */
export function messageCodec<Head extends JsonParts<Head>>(): MessageCodec<Head> {
  return { encode: encodeMessage, decode: decodeMessage };
}

const LENGTH_BYTES = 4;
const scratch = new Uint8Array(16_384);

function encodeMessage(head: unknown, ...body: readonly Uint8Array[]): Uint8Array {
  const json = JSON.stringify(head);
  const fits = 3 * json.length <= scratch.length;
  const text = fits ? scratch.subarray(0, utf8Write(scratch, 0, json)) : utf8Encode(json);
  let at = LENGTH_BYTES + text.length;
  const bytes = bodyBytes.take(body.reduce((sum, part) => sum + part.length, at));
  for (let i = 0; i < LENGTH_BYTES; i++) bytes[i] = text.length >>> (24 - 8 * i);
  bytes.set(text, LENGTH_BYTES);
  for (const part of body) {
    bytes.set(part, at);
    at += part.length;
  }
  return bytes;
}

/** Checks nothing: the sender is this program, with the same codec. */
function decodeMessage<Head>(bytes: Uint8Array): ChannelMessage<Head> {
  let length = 0;
  for (let i = 0; i < LENGTH_BYTES; i++) length = length * 256 + (bytes[i] as number);
  const end = LENGTH_BYTES + length;
  const head = JSON.parse(utf8Decode(bytes.subarray(LENGTH_BYTES, end))) as Head;
  return { head, body: bytes.subarray(end) };
}
