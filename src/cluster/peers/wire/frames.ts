/**
 * The frames of a stream, the upgraded connection to a peer (docs/internals/protocol/streams.md).
 *
 *     frame = body bytes (u16) | status (u16) | mark (i32) | body | mac
 *
 * Each direction has its own key, and the MAC also covers the frame's number, which is not sent. A frame is therefore
 * valid at one position in one direction of one connection.
 */
import { assert } from "../../../core/base/assert.ts";
import { concatBytes } from "../../../core/base/bytes.ts";
import { HEAVY_RECORD_BYTES } from "../../../core/base/limits.ts";
import { bodyBytes } from "../../../core/base/slab.ts";
import type { Crypto } from "../../../env/crypto.ts";

const HEAD_BYTES = 8;
const MAC_BYTES = 32;
/** A frame delays all later ones, so it is no larger than a record of the ordinary queue. Larger bodies use HTTP. */
export const FRAME_BODY_BYTES_MAX = HEAVY_RECORD_BYTES - HEAD_BYTES - MAC_BYTES;

export const REQUEST_STATUS = 0;
/** The response to a request without a body, with which the caller tests a new stream. */
export const EMPTY_STATUS = 204;
/** The request was executed, but its response does not fit in a frame. */
export const TOO_LARGE_STATUS = 413;

export interface Frame {
  readonly status: number;
  /** In a request, when its oldest message began. In a response, the number of its request. */
  readonly mark: number;
  readonly body: Uint8Array;
}

const NO_BYTES = new Uint8Array(0);
/** Filled and hashed without anything running in between. */
const numberBytes = new Uint8Array(4);

/** Seals the frames that one end of a stream sends, and opens those that it receives. Both are numbered from 1. */
export class Framer {
  sealed = 0;
  opened = 0;
  readonly #crypto: Crypto;
  readonly #sendKey: Uint8Array;
  readonly #receiveKey: Uint8Array;
  /** The start of an incomplete frame. */
  #rest: Uint8Array = NO_BYTES;

  constructor(crypto: Crypto, sendKey: Uint8Array, receiveKey: Uint8Array) {
    this.#crypto = crypto;
    this.#sendKey = sendKey;
    this.#receiveKey = receiveKey;
  }

  seal(status: number, mark: number, body: Uint8Array): Uint8Array {
    assert(body.length <= FRAME_BODY_BYTES_MAX, "a body must fit its frame");
    const macAt = HEAD_BYTES + body.length;
    const frame = bodyBytes.take(macAt + MAC_BYTES);
    writeInt32(frame, 0, (body.length << 16) | status);
    writeInt32(frame, 4, mark);
    frame.set(body, HEAD_BYTES);
    frame.set(this.#mac(this.#sendKey, ++this.sealed, frame.subarray(0, macAt)), macAt);
    return frame;
  }

  /**
   * Passes on each frame that `chunk` completes; its body is a view. Returns false at a frame that is too large or not
   * authentic. The stream must then be closed.
   */
  open(chunk: Uint8Array, onFrame: (frame: Frame) => void): boolean {
    const bytes = this.#rest.length === 0 ? chunk : concatBytes(this.#rest, chunk);
    let at = 0;
    while (bytes.length - at >= HEAD_BYTES) {
      const length = readInt32(bytes, at) >>> 16;
      if (length > FRAME_BODY_BYTES_MAX) return false;
      const macAt = at + HEAD_BYTES + length;
      if (macAt + MAC_BYTES > bytes.length) break;
      const mac = this.#mac(this.#receiveKey, this.opened + 1, bytes.subarray(at, macAt));
      if (!isMacAt(bytes, macAt, mac)) return false;
      this.opened++;
      onFrame(frameAt(bytes, at));
      at = macAt + MAC_BYTES;
    }
    this.#rest = at === bytes.length ? NO_BYTES : bytes.subarray(at);
    return true;
  }

  #mac(key: Uint8Array, number: number, signed: Uint8Array): Uint8Array {
    writeInt32(numberBytes, 0, number);
    return this.#crypto.hmacSha256(key, numberBytes, signed);
  }
}

/** Does not authenticate. REQUIRES: a whole frame begins at `at`. */
export function frameAt(bytes: Uint8Array, at: number): Frame {
  const first = readInt32(bytes, at);
  const body = bytes.subarray(at + HEAD_BYTES, at + HEAD_BYTES + (first >>> 16));
  return { status: first & 0xffff, mark: readInt32(bytes, at + 4), body };
}

/** Constant-time. Crypto.equal would make the runtime move `mac` off the heap, which costs more than the comparison. */
function isMacAt(bytes: Uint8Array, at: number, mac: Uint8Array): boolean {
  let difference = 0;
  for (let i = 0; i < MAC_BYTES; i++) difference |= (bytes[at + i] as number) ^ (mac[i] as number);
  return difference === 0;
}

function writeInt32(bytes: Uint8Array, at: number, value: number): void {
  for (let i = 0; i < 4; i++) bytes[at + i] = value >> (24 - 8 * i);
}

function readInt32(bytes: Uint8Array, at: number): number {
  let value = 0;
  for (let i = 0; i < 4; i++) value = (value << 8) | (bytes[at + i] as number);
  return value;
}
