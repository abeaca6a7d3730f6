/** The frames of the local channel (docs/internals/channel.md). */
import { Buffer } from "node:buffer";
import { SIBLING_MESSAGE_BYTES_MAX } from "../../src/env/siblings.ts";

export const FRAME = {
  hello: 1,
  request: 2,
  response: 3,
  /** The handler has failed. */
  failure: 4,
  /** No handler has run. */
  refusal: 5,
  part: 6,
  partTaken: 7,
  cancel: 8,
  ping: 9,
  pong: 10,
  phase: 11,
  portLeft: 12,
} as const;

export interface Frame {
  readonly type: number;
  readonly kind: number;
  /** Chosen by the caller, and repeated in every frame of its call. */
  readonly id: number;
  /** By the sender's monotonic clock. */
  readonly sentMs: number;
  readonly payload: Uint8Array;
}

const HEAD_BYTES = 18;
const SLAB_BYTES = 65_536;

/** Gathers the frames of one turn in one buffer. */
export class FrameWriter {
  #slab = Buffer.allocUnsafeSlow(0);
  #start = 0;
  #end = 0;

  get bytes(): number {
    return this.#end - this.#start;
  }

  add(type: number, kind: number, id: number, sentMs: number, payload: Uint8Array): void {
    const frameBytes = HEAD_BYTES + payload.length;
    if (this.#end + frameBytes > this.#slab.length) this.#grow(frameBytes);
    const slab = this.#slab;
    const at = this.#end;
    slab.writeUInt32BE(payload.length, at);
    slab[at + 4] = type;
    slab[at + 5] = kind;
    slab.writeUInt32BE(id, at + 6);
    slab.writeDoubleBE(sentMs, at + 10);
    slab.set(payload, at + HEAD_BYTES);
    this.#end += frameBytes;
  }

  /** The frames that were added since the last call. Their bytes never change. */
  take(): Uint8Array {
    const frames = this.#slab.subarray(this.#start, this.#end);
    this.#start = this.#end;
    return frames;
  }

  #grow(frameBytes: number): void {
    const frames = this.take();
    this.#slab = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * frames.length + frameBytes));
    this.#slab.set(frames);
    this.#start = 0;
    this.#end = frames.length;
  }
}

/** Cuts a stream into frames. It copies only a frame that spans chunks. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  /** The start of an incomplete frame, in a buffer for its head or, once that is known, for all of it. */
  #partial: Buffer | null = null;
  #filled = 0;

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame;
  }

  /** Payloads may be views of `chunk`. @throws RangeError for a frame above the limit. */
  push(chunk: Uint8Array): void {
    const bytes = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length);
    let at = 0;
    while (at < bytes.length) {
      const hasHead = this.#partial === null && bytes.length - at >= HEAD_BYTES;
      const end = hasHead ? at + frameBytesAt(bytes, at) : Number.POSITIVE_INFINITY;
      if (end > bytes.length) at += this.#gather(bytes.subarray(at));
      else {
        this.#onFrame(frameAt(bytes, at, end));
        at = end;
      }
    }
  }

  /** Returns how many of the bytes it took. */
  #gather(bytes: Buffer): number {
    const partial = this.#partial ?? Buffer.allocUnsafe(HEAD_BYTES);
    this.#partial = partial;
    const taken = Math.min(bytes.length, partial.length - this.#filled);
    partial.set(bytes.subarray(0, taken), this.#filled);
    this.#filled += taken;
    if (this.#filled < partial.length) return taken;
    const frameBytes = frameBytesAt(partial, 0);
    if (frameBytes > partial.length) {
      this.#partial = Buffer.allocUnsafe(frameBytes);
      this.#partial.set(partial);
      return taken;
    }
    this.#partial = null;
    this.#filled = 0;
    this.#onFrame(frameAt(partial, 0, frameBytes));
    return taken;
  }
}

function frameBytesAt(bytes: Buffer, at: number): number {
  const payloadBytes = bytes.readUInt32BE(at);
  if (payloadBytes <= SIBLING_MESSAGE_BYTES_MAX) return HEAD_BYTES + payloadBytes;
  throw new RangeError(`Cannot read a frame of ${payloadBytes} bytes`);
}

function frameAt(bytes: Buffer, at: number, end: number): Frame {
  const start = at + HEAD_BYTES;
  return {
    type: bytes[at + 4] as number,
    kind: bytes[at + 5] as number,
    id: bytes.readUInt32BE(at + 6),
    sentMs: bytes.readDoubleBE(at + 10),
    // Not a Buffer, whose `slice` does not copy.
    payload: new Uint8Array(bytes.buffer, bytes.byteOffset + start, end - start),
  };
}
