/** The frames of the local channel (docs/internals/channel.md). */

import { counted } from "../../core/base/counted.ts";
import { CHANNEL_MESSAGE_BYTES_MAX } from "../../env/local-channel.ts";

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
  #slab = new Uint8Array(0);
  #view = viewOf(this.#slab);
  #start = 0;
  #end = 0;

  get bytes(): number {
    return this.#end - this.#start;
  }

  add(type: number, kind: number, id: number, sentMs: number, payload: Uint8Array): void {
    const frameBytes = HEAD_BYTES + payload.length;
    if (this.#end + frameBytes > this.#slab.length) this.#grow(frameBytes);
    const slab = this.#slab;
    const view = this.#view;
    const at = this.#end;
    view.setUint32(at, payload.length);
    slab[at + 4] = type;
    slab[at + 5] = kind;
    view.setUint32(at + 6, id);
    view.setFloat64(at + 10, sentMs);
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
    this.#slab = new Uint8Array(Math.max(SLAB_BYTES, 2 * frames.length + frameBytes));
    this.#view = viewOf(this.#slab);
    this.#slab.set(frames);
    this.#start = 0;
    this.#end = frames.length;
  }
}

/** Cuts a stream into frames. It copies only a frame that spans chunks. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => void;
  /** The start of an incomplete frame, in a buffer for its head or, once that is known, for all of it. */
  #partial: Uint8Array | null = null;
  #filled = 0;

  constructor(onFrame: (frame: Frame) => void) {
    this.#onFrame = onFrame;
  }

  /** Payloads may be views of `chunk`. @throws RangeError for a frame above the limit. */
  push(chunk: Uint8Array): void {
    const view = viewOf(chunk);
    let at = 0;
    while (at < chunk.length) {
      const hasHead = this.#partial === null && chunk.length - at >= HEAD_BYTES;
      const end = hasHead ? at + frameBytesAt(view, at) : Number.POSITIVE_INFINITY;
      if (end > chunk.length) at += this.#gather(chunk.subarray(at));
      else {
        this.#onFrame(frameAt(view, at, end));
        at = end;
      }
    }
  }

  /** Returns how many of the bytes it took. */
  #gather(bytes: Uint8Array): number {
    const partial = this.#partial ?? new Uint8Array(HEAD_BYTES);
    this.#partial = partial;
    const taken = Math.min(bytes.length, partial.length - this.#filled);
    partial.set(bytes.subarray(0, taken), this.#filled);
    this.#filled += taken;
    if (this.#filled < partial.length) return taken;
    const view = viewOf(partial);
    const frameBytes = frameBytesAt(view, 0);
    if (frameBytes > partial.length) {
      this.#partial = new Uint8Array(frameBytes);
      this.#partial.set(partial);
      return taken;
    }
    this.#partial = null;
    this.#filled = 0;
    this.#onFrame(frameAt(view, 0, frameBytes));
    return taken;
  }
}

function viewOf(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
}

function frameBytesAt(view: DataView, at: number): number {
  const payloadBytes = view.getUint32(at);
  if (payloadBytes <= CHANNEL_MESSAGE_BYTES_MAX) return HEAD_BYTES + payloadBytes;
  throw new RangeError(`Cannot read a frame of ${counted(payloadBytes, "byte")}`);
}

function frameAt(view: DataView, at: number, end: number): Frame {
  const start = at + HEAD_BYTES;
  return {
    type: view.getUint8(at + 4),
    kind: view.getUint8(at + 5),
    id: view.getUint32(at + 6),
    sentMs: view.getFloat64(at + 10),
    // Not a subarray of the chunk: that may be a Buffer, whose `slice` does not copy.
    payload: new Uint8Array(view.buffer, view.byteOffset + start, end - start),
  };
}
