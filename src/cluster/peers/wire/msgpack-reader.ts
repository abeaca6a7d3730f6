/**
 * A strict MessagePack reader for untrusted input. @msgpack/msgpack allocates an array's announced length up front;
 * this allocates only for what it has read, and limits the total number of values. Bytes are returned as views. Text
 * must be UTF-8, map keys must be text, and extension types are refused.
 */
import { utf8Decode } from "../../../core/base/bytes.ts";
import { counted } from "../../../core/base/counted.ts";
import { FormatError } from "../../../core/base/errors.ts";
import type { WireFields, WireValue } from "./peer-channel.ts";

export interface ReadLimits {
  /** Total values, containers included. Each takes at least one byte encoded, and tens of bytes decoded. */
  readonly elementsMax: number;
  readonly depthMax: number;
  readonly textBytesMax: number;
}

/** Handlers for values that clients may send but peers never do. Without them such a value fails the whole input. */
export interface StrangeValues {
  /** An integer beyond 2^53. */
  readonly integer: (value: bigint) => WireValue;
  /** An extension type, text that is not UTF-8, or a map with non-text keys. */
  readonly other: (what: string) => WireValue;
}

/** Up to this length a loop is faster than a call into the runtime. */
const SHORT_TEXT = 24;
const TWO_POW_32 = 2 ** 32;
/** Extension type -1. */
const TIMESTAMP = 0xff;

/** Every method throws FormatError for unsupported input or an exceeded limit. */
export class MsgpackReader {
  readonly #bytes: Uint8Array;
  readonly #limits: ReadLimits;
  readonly #strange: StrangeValues | null;
  #at = 0;
  #left: number;
  #repeated: WireValue = null;
  #repeatedAt = 0;
  #repeatedEnd = 0;

  constructor(bytes: Uint8Array, limits: ReadLimits, strange: StrangeValues | null = null) {
    this.#bytes = bytes;
    this.#limits = limits;
    this.#strange = strange;
    this.#left = limits.elementsMax;
  }

  /** The length of an array whose elements the caller reads one by one. */
  arrayHead(): number {
    const head = this.#head();
    if (head >= 0x90 && head <= 0x9f) return head - 0x90;
    if (head === 0xdc) return this.#u16();
    if (head === 0xdd) return this.#u32();
    throw new FormatError("Cannot decode: not an array");
  }

  /** @throws FormatError unless everything has been read. */
  expectEnd(): void {
    const rest = this.#bytes.length - this.#at;
    if (rest !== 0) throw new FormatError(`Cannot decode: ${counted(rest, "byte")} too many`);
  }

  /** Reads one value. `depth` is the number of enclosing containers. */
  value(depth: number): WireValue {
    const head = this.#head();
    if (head < 0x80) return head;
    if (head >= 0xe0) return head - 0x100;
    if (head < 0x90) return this.#map(head - 0x80, depth);
    if (head < 0xa0) return this.#array(head - 0x90, depth);
    if (head < 0xc0) return this.#text(head - 0xa0);
    return this.#long(head, depth);
  }

  /**
   * Like `value`, but returns the previous object if the bytes repeat, as the responses in a batch often do. The
   * encoding is prefix-free, so equal bytes are equal values.
   */
  repeatable(depth: number): WireValue {
    const bytes = this.#bytes;
    const from = this.#at;
    const length = this.#repeatedEnd - this.#repeatedAt;
    if (length > 0) {
      let same = 0;
      while (same < length && bytes[from + same] === bytes[this.#repeatedAt + same]) same++;
      if (same === length) {
        if (--this.#left < 0) throw this.#tooMany();
        this.#at = from + length;
        return this.#repeated;
      }
    }
    this.#repeated = this.value(depth);
    this.#repeatedAt = from;
    this.#repeatedEnd = this.#at;
    return this.#repeated;
  }

  /** Types whose first byte does not hold the value or length. */
  #long(head: number, depth: number): WireValue {
    switch (head) {
      case 0xc0:
        return null;
      case 0xc2:
        return false;
      case 0xc3:
        return true;
      case 0xc4:
        return this.#binary(this.#u8());
      case 0xc5:
        return this.#binary(this.#u16());
      case 0xc6:
        return this.#binary(this.#u32());
      case 0xca:
        return this.#view(4).getFloat32(0);
      case 0xcb:
        return this.#view(8).getFloat64(0);
      case 0xd9:
        return this.#text(this.#u8());
      case 0xda:
        return this.#text(this.#u16());
      case 0xdb:
        return this.#text(this.#u32());
      case 0xdc:
        return this.#array(this.#u16(), depth);
      case 0xdd:
        return this.#array(this.#u32(), depth);
      case 0xde:
        return this.#map(this.#u16(), depth);
      case 0xdf:
        return this.#map(this.#u32(), depth);
      default:
        return this.#integer(head);
    }
  }

  #integer(head: number): WireValue {
    switch (head) {
      case 0xcc:
        return this.#u8();
      case 0xcd:
        return this.#u16();
      case 0xce:
        return this.#u32();
      case 0xcf:
        return this.#wide(this.#u32(), this.#u32());
      case 0xd0:
        return (this.#u8() << 24) >> 24;
      case 0xd1:
        return (this.#u16() << 16) >> 16;
      case 0xd2:
        return this.#u32() | 0;
      case 0xd3:
        return this.#wide(this.#u32() | 0, this.#u32());
      default:
        return this.#extension(head);
    }
  }

  #wide(high: number, low: number): WireValue {
    const value = high * TWO_POW_32 + low;
    if (this.#strange === null || Number.isSafeInteger(value)) return value;
    return this.#strange.integer(BigInt(high) * BigInt(TWO_POW_32) + BigInt(low));
  }

  #extension(head: number): WireValue {
    if (this.#strange === null || head === 0xc1)
      throw new FormatError(`Cannot decode: type ${head} is not used here`);
    let length = 1 << (head - 0xd4);
    if (head === 0xc7) length = this.#u8();
    if (head === 0xc8) length = this.#u16();
    if (head === 0xc9) length = this.#u32();
    const type = this.#u8();
    this.#skip(length);
    return this.#strange.other(type === TIMESTAMP ? "a timestamp" : "an extension type");
  }

  #array(length: number, depth: number): WireFields {
    this.#enter(length, depth);
    const items: WireValue[] = [];
    for (let i = 0; i < length; i++) items.push(this.value(depth + 1));
    return items;
  }

  #map(entries: number, depth: number): WireValue {
    this.#enter(2 * entries, depth);
    const map: { [name: string]: WireValue } = {};
    let strange: WireValue | undefined;
    for (let i = 0; i < entries; i++) {
      const name = this.value(depth + 1);
      if (typeof name === "string" && name !== "__proto__") {
        map[name] = this.value(depth + 1);
        continue;
      }
      if (this.#strange === null)
        throw new FormatError("Cannot decode: a map key is no string, or not allowed");
      strange = this.#strange.other("a map with a key that is no text, or is __proto__");
      this.value(depth + 1);
    }
    return strange ?? map;
  }

  #enter(values: number, depth: number): void {
    if (depth >= this.#limits.depthMax) {
      throw new FormatError(`Cannot decode: nested over ${this.#limits.depthMax} deep`);
    }
    // Each value takes at least one byte, so refuse a count that the remaining input cannot hold.
    if (values > this.#bytes.length - this.#at) throw truncated();
    if (values > this.#left) throw this.#tooMany();
  }

  #text(length: number): WireValue {
    const from = this.#at;
    if (length > this.#limits.textBytesMax) {
      throw new FormatError(`Cannot decode: a text of ${counted(length, "byte")}`);
    }
    this.#skip(length);
    if (length <= SHORT_TEXT) {
      const text = shortText(this.#bytes, from, from + length);
      if (text !== null) return text;
    }
    try {
      return utf8Decode(this.#bytes.subarray(from, from + length));
    } catch (cause) {
      if (this.#strange !== null) return this.#strange.other("text that is not UTF-8");
      throw new FormatError("Cannot decode: a string that is not UTF-8", { cause });
    }
  }

  #binary(length: number): Uint8Array {
    const from = this.#at;
    this.#skip(length);
    return this.#bytes.subarray(from, from + length);
  }

  #view(length: number): DataView {
    const from = this.#at;
    this.#skip(length);
    return new DataView(this.#bytes.buffer, this.#bytes.byteOffset + from, length);
  }

  #head(): number {
    if (--this.#left < 0) throw this.#tooMany();
    return this.#u8();
  }

  #u8(): number {
    const byte = this.#bytes[this.#at];
    if (byte === undefined) throw truncated();
    this.#at++;
    return byte;
  }

  #u16(): number {
    return this.#u8() * 0x100 + this.#u8();
  }

  #u32(): number {
    return this.#u16() * 0x1_0000 + this.#u16();
  }

  #skip(length: number): void {
    if (length > this.#bytes.length - this.#at) throw truncated();
    this.#at += length;
  }

  #tooMany(): FormatError {
    return new FormatError(`Cannot decode: over ${counted(this.#limits.elementsMax, "value")}`);
  }
}

function truncated(): FormatError {
  return new FormatError("Cannot decode: a length beyond the end");
}

/** Null if it is not ASCII. Takes four characters at a time, because each append copies the string. */
function shortText(bytes: Uint8Array, from: number, end: number): string | null {
  let text = "";
  let at = from;
  for (; at + 4 <= end; at += 4) {
    const a = bytes[at] as number;
    const b = bytes[at + 1] as number;
    const c = bytes[at + 2] as number;
    const d = bytes[at + 3] as number;
    if ((a | b | c | d) > 0x7f) return null;
    text += String.fromCharCode(a, b, c, d);
  }
  for (; at < end; at++) {
    const unit = bytes[at] as number;
    if (unit > 0x7f) return null;
    text += String.fromCharCode(unit);
  }
  return text;
}
