/**
 * Converts V8's serialization format, in which Deno KV stores values, to JSON. `node:v8` cannot do it: Bun's has
 * another format, and Node's refuses the newer version that Deno writes.
 */
import { base64Encode, byteString, bytesToHex, utf8Decode } from "../../core/base/bytes.ts";
import { VALUE_BYTES_MAX } from "../../core/base/limits.ts";
import { ByteCursor, viewOf } from "./byte-cursor.ts";

const VERSION_TAG = 0xff;
const VERSIONS = [15, 16];
const PADDING = 0;
/** Keeps the recursion within the stack. */
const DEPTH_MAX = 500;
const VARINT_BYTES_MAX = 7;

const LITERALS: Readonly<Record<string, string>> = { "0": "null", T: "true", F: "false" };
const UNSUPPORTED: Readonly<Record<string, string>> = {
  R: "a RegExp",
  r: "an Error",
  n: "a Number object",
  s: "a String object",
  x: "a Boolean object",
  y: "a Boolean object",
  z: "a BigInt object",
  "~": "a resizable ArrayBuffer",
};

export interface V8Json {
  readonly json: string;
  /** Describes each type that JSON lacks, and what it became. */
  readonly conversions: ReadonlySet<string>;
}

/** @throws TypeError if the bytes are damaged, or the value has no JSON form. */
export function v8ToJson(bytes: Uint8Array): V8Json {
  const input = new ByteCursor(bytes);
  const version = input.accept(VERSION_TAG) ? input.byte() : 0;
  if (!VERSIONS.includes(version))
    throw new TypeError(
      `the value has version ${version} of V8's format, want ${VERSIONS.join(" or ")}`,
    );
  const reader = new ValueReader(input);
  const json = reader.value() ?? "null";
  if (!input.isAtEnd) throw damaged("bytes after its end");
  return { json, conversions: reader.conversions };
}

function damaged(what: string): TypeError {
  return new TypeError(`damaged: the value has ${what}`);
}

function unsupported(what: string): TypeError {
  return new TypeError(`the value contains ${what}, which has no JSON form`);
}

/** Each method consumes one value and returns its JSON text. */
class ValueReader {
  readonly conversions = new Set<string>();
  readonly #input: ByteCursor;
  /** The targets of references, in order of appearance. Null while an object is still being read. */
  readonly #objects: (string | Uint8Array | null)[] = [];
  #depth = 0;
  #expandedChars = 0;

  constructor(input: ByteCursor) {
    this.#input = input;
  }

  value(): string | undefined {
    while (this.#input.accept(PADDING));
    const tag = String.fromCharCode(this.#input.byte());
    switch (tag) {
      case "_":
      case "-":
        return this.#undefined();
      case "I": {
        const zigzag = this.#varint();
        return String(zigzag % 2 === 0 ? zigzag / 2 : -(zigzag + 1) / 2);
      }
      case "U":
        return String(this.#varint());
      case "N":
        return this.#number();
      case "Z":
        return this.#bigint();
      case '"':
        return JSON.stringify(byteString(this.#bytes()));
      case "S":
        return JSON.stringify(utf8Decode(this.#bytes()));
      case "c":
        return this.#twoByteString();
      case "B":
        return this.#reference(this.#objects.push(this.#bytes()) - 1);
      case "^":
        return this.#reference(this.#varint());
      default:
        return LITERALS[tag] ?? this.#remembered(tag);
    }
  }

  #remembered(tag: string): string {
    if (++this.#depth > DEPTH_MAX) throw new TypeError("the value is nested too deeply");
    const id = this.#objects.push(null) - 1;
    const json = this.#object(tag);
    this.#objects[id] = json;
    this.#depth -= 1;
    return json;
  }

  #object(tag: string): string {
    switch (tag) {
      case "o": {
        const defined = this.#properties("{").filter(([, json]) => json !== undefined);
        return `{${listOf(defined.map(([name, json]) => `${name}:${json}`))}}`;
      }
      case "A":
      case "a":
        return this.#array(tag === "A");
      case "D": {
        const date = new Date(this.#double());
        if (Number.isNaN(date.getTime())) throw unsupported("an invalid Date");
        return this.#converted("Date to ISO 8601 string", JSON.stringify(date));
      }
      case ";": {
        const pairs = this.#until(":", 2, () => `[${listOf([this.value(), this.value()])}]`);
        return this.#converted("Map to array of pairs", `[${listOf(pairs)}]`);
      }
      case "'":
        return this.#converted(
          "Set to array",
          `[${listOf(this.#until(",", 1, () => this.value()))}]`,
        );
      default:
        throw unsupported(UNSUPPORTED[tag] ?? `the unknown type ${tag.charCodeAt(0)}`);
    }
  }

  /** Reads entries up to the closing tag, which is followed by their count times `weight`. */
  #until<T>(closing: string, weight: number, read: () => T): T[] {
    const entries: T[] = [];
    while (!this.#input.accept(closing.charCodeAt(0))) entries.push(read());
    if (this.#varint() !== entries.length * weight) throw damaged("a wrong count");
    return entries;
  }

  /** Names are in quotes. */
  #properties(closing: string): (readonly [name: string, json: string | undefined])[] {
    return this.#until(closing, 1, () => {
      const name = this.value() ?? "";
      if (!/^["\d]/.test(name)) throw damaged("a property without a name");
      return [name.startsWith('"') ? name : `"${name}"`, this.value()];
    });
  }

  #array(isDense: boolean): string {
    const length = this.#varint();
    const elements: (string | undefined)[] = [];
    while (isDense && elements.length < length) elements.push(this.value());
    const properties = this.#properties(isDense ? "$" : "@");
    if (this.#varint() !== length) throw damaged("a wrong count");
    const holes = length - elements.length - properties.length;
    if (holes > 0) {
      this.#expand(holes * "null,".length);
      this.#undefined();
    }
    elements.length = length;
    for (const [name, json] of properties) {
      const index = /^"(?:0|[1-9]\d*)"$/.test(name) ? Number(name.slice(1, -1)) : length;
      if (index >= length) throw unsupported("an array with named properties");
      elements[index] = json;
    }
    return `[${listOf(elements)}]`;
  }

  #reference(id: number): string {
    const target = this.#objects[id];
    if (target === undefined) throw damaged("a reference to nothing");
    if (target === null) throw unsupported("a circular reference");
    const json = typeof target === "string" ? target : this.#binary(target);
    this.#expand(json.length);
    return json;
  }

  /** A typed array follows its buffer: a tag, then its type, offset, length and flags. */
  #binary(buffer: Uint8Array): string {
    this.conversions.add("binary data to base64 string");
    if (!this.#input.accept("V".charCodeAt(0))) return `"${base64Encode(buffer)}"`;
    const [, offset, length] = [this.#varint(), this.#varint(), this.#varint(), this.#varint()];
    if (offset + length > buffer.length) throw damaged("a typed array beyond its buffer");
    const json = `"${base64Encode(buffer.subarray(offset, offset + length))}"`;
    this.#objects.push(json);
    return json;
  }

  /** References and sparse arrays can turn a few bytes into gigabytes of JSON. */
  #expand(chars: number): void {
    this.#expandedChars += chars;
    if (this.#expandedChars > VALUE_BYTES_MAX)
      throw new TypeError(`the value has more than ${VALUE_BYTES_MAX} bytes as JSON`);
  }

  #undefined(): undefined {
    this.conversions.add("undefined to null or an absent property");
  }

  #number(): string {
    const value = this.#double();
    if (!Number.isFinite(value)) return this.#converted("NaN or Infinity to string", `"${value}"`);
    return Object.is(value, -0) ? "-0" : String(value);
  }

  #bigint(): string {
    const lengthAndSign = this.#varint();
    const digits = bytesToHex(this.#input.take(Math.floor(lengthAndSign / 2)).toReversed());
    return this.#converted(
      "bigint to decimal string",
      `"${lengthAndSign % 2 === 0 ? "" : "-"}${BigInt(`0x0${digits}`)}"`,
    );
  }

  /** A TextDecoder would replace lone surrogates. */
  #twoByteString(): string {
    const view = viewOf(this.#bytes());
    if (view.byteLength % 2 !== 0) throw damaged("half a character");
    let text = "";
    for (let at = 0; at < view.byteLength; at += 2)
      text += String.fromCharCode(view.getUint16(at, true));
    return JSON.stringify(text);
  }

  #converted(conversion: string, json: string): string {
    this.conversions.add(conversion);
    return json;
  }

  #bytes(): Uint8Array {
    return this.#input.take(this.#varint());
  }

  #double(): number {
    return viewOf(this.#input.take(8)).getFloat64(0, true);
  }

  #varint(): number {
    let value = 0;
    for (let at = 0; at < VARINT_BYTES_MAX; at++) {
      const byte = this.#input.byte();
      value += (byte & 0x7f) * 128 ** at;
      if (byte < 0x80) return value;
    }
    throw damaged("an oversized number");
  }
}

/** Concatenation shares the parts, whereas `join` would copy them again at every level of nesting. */
function listOf(parts: readonly (string | undefined)[]): string {
  let list = "";
  for (const part of parts) list += (list === "" ? "" : ",") + (part ?? "null");
  return list;
}
