/** A peer stream in chunks, against a reading of the whole input by docs/internals/protocol/streams.md. */
import assert from "node:assert/strict";
import { createHmac } from "node:crypto";
import { systemCrypto } from "../../../../runtimes/system/system-crypto.ts";
import { type Frame, Framer } from "../../../../src/cluster/peers/wire/frames.ts";
import { chunksOf, mutateBytes } from "../mutate.ts";
import type { Bytes, Target } from "../target.ts";

const [KEY, OTHER_KEY] = [new Uint8Array(32).fill(1), new Uint8Array(32).fill(2)];
const BODY_BYTES_MAX = 16_344;

function macOf(signed: Uint8Array, number: number, key: Uint8Array = KEY): Buffer {
  return createHmac("sha256", key)
    .update(Buffer.of(0, 0, number >> 8, number))
    .update(signed)
    .digest();
}

/** `fill` makes the status, the mark and the body. */
function frameOf(number: number, bodyBytes: number, fill: Uint8Array, key?: Uint8Array): Bytes {
  const signed = Buffer.alloc(8 + bodyBytes, fill);
  signed.writeUInt16BE(bodyBytes);
  return Buffer.concat([signed, macOf(signed, number, key)]);
}

export const peerFrames: Target = {
  samples: [[0], [0, 45, 5], [300, 1]].map((lengths) =>
    Buffer.concat(lengths.map((length, at) => frameOf(at + 1, length, Buffer.of(0, at, 200)))),
  ),
  words: ["\0\0", "\x3f\xd8", "\x3f\xd9", "\xff\xff", "\x80\0\0\0"],
  // Frames with a MAC, some of them too long, out of order or from the other direction.
  mutateStructure: (random) => {
    const frames = Array.from({ length: 1 + random.below(4) }, (_, at) =>
      frameOf(
        random.chance(0.05) ? random.below(5) : at + 1,
        random.chance(0.05) ? BODY_BYTES_MAX - 1 + random.below(3) : random.below(80),
        Uint8Array.from({ length: 9 }, () => random.below(256)),
        random.chance(0.03) ? OTHER_KEY : KEY,
      ),
    );
    const stream = Buffer.concat(frames);
    return random.chance(0.2) ? mutateBytes(stream, peerFrames, random) : stream;
  },
  check: (input, random) => {
    const framer = new Framer(systemCrypto, OTHER_KEY, KEY);
    const frames: Frame[] = [];
    const isOpen = chunksOf(input, random).every((chunk) =>
      framer.open(chunk, (frame) => frames.push(frame)),
    );
    assert.deepEqual({ frames, isOpen }, readWhole(input));
    assert.equal(framer.opened, frames.length);
    return isOpen && frames.length > 0;
  },
};

function readWhole(input: Bytes): { frames: Frame[]; isOpen: boolean } {
  const frames: Frame[] = [];
  for (let rest = input; rest.length >= 8;) {
    const end = 8 + rest.readUInt16BE(0);
    if (end > 8 + BODY_BYTES_MAX) return { frames, isOpen: false };
    if (rest.length < end + 32) break;
    const mac = macOf(rest.subarray(0, end), frames.length + 1);
    if (!mac.equals(rest.subarray(end, end + 32))) return { frames, isOpen: false };
    const body = new Uint8Array(rest.subarray(8, end));
    frames.push({ status: rest.readUInt16BE(2), mark: rest.readInt32BE(4), body });
    rest = rest.subarray(end + 32);
  }
  return { frames, isOpen: true };
}
