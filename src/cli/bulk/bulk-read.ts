/** Splits a byte stream into items. Buffers one item at most, because files may be larger than memory. */
import { joined } from "../kit/value-parts.ts";
import type { BulkFormat, RawItem } from "./bulk-item.ts";
import { type BulkLayout, layoutOf } from "./bulk-layout.ts";
import { BulkSyntaxError, readUtf8 } from "./bulk-source.ts";

/** Fits a 25 MiB value with every byte escaped or in base64, plus the other fields. */
export const ITEM_BYTES_MAX = 192 * 1024 * 1024;

const LF = 0x0a;
const CR = 0x0d;
const TAB = 0x09;
const SPACE = 0x20;
const QUOTE = 0x22;
const COMMA = 0x2c;
const BACKSLASH = 0x5c;
const OPEN_BRACKET = 0x5b;
const CLOSE_BRACKET = 0x5d;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/** Yields items in order. A null `format` is detected: `[` opens a wrangler array. @throws BulkSyntaxError */
export async function* readItems(
  stream: AsyncIterable<Uint8Array>,
  format: BulkFormat | null,
  onFormat: (format: BulkFormat) => void,
): AsyncGenerator<RawItem, void, void> {
  let splitter: Splitter | undefined;
  let head: Uint8Array = new Uint8Array(0);
  const begin = (isAll: boolean): boolean => {
    const layout = layoutOf(new TextDecoder().decode(head), isAll);
    if (layout === null) return false;
    const found = format ?? (layout === "array" ? "wrangler" : "ndjson");
    onFormat(found);
    splitter = splitterOf(found, layout);
    return true;
  };
  for await (const chunk of readUtf8(stream)) {
    if (splitter !== undefined) {
      yield* splitter.push(chunk);
      continue;
    }
    head = joined([head, chunk]);
    if (begin(false)) yield* (splitter as unknown as Splitter).push(head);
  }
  if (splitter === undefined && begin(true)) yield* (splitter as unknown as Splitter).push(head);
  yield* (splitter as unknown as Splitter).end();
}

interface Splitter {
  push(chunk: Uint8Array): Generator<RawItem, void, void>;
  end(): Generator<RawItem, void, void>;
}

function splitterOf(format: BulkFormat, layout: BulkLayout): Splitter {
  if (format === "wrangler") return new ObjectSplitter(true);
  return layout === "objects" ? new ObjectSplitter(false) : new LineSplitter();
}

export function isSpace(byte: number): boolean {
  return byte === SPACE || byte === LF || byte === CR || byte === TAB;
}

/** Buffers the current item across chunks. */
export class Pending {
  #parts: Uint8Array[] = [];
  bytes = 0;

  add(part: Uint8Array, line: number): void {
    this.bytes += part.length;
    if (this.bytes > ITEM_BYTES_MAX) {
      throw new BulkSyntaxError(
        `Cannot read the item in line ${line}: it is longer than ${ITEM_BYTES_MAX} bytes`,
      );
    }
    // Copy, because the reader may reuse its buffer.
    if (part.length > 0) this.#parts.push(part.slice());
  }

  take(): Uint8Array {
    const all =
      this.#parts.length === 1 ? (this.#parts[0] ?? new Uint8Array(0)) : joined(this.#parts);
    this.#parts = [];
    this.bytes = 0;
    return all;
  }
}

/** Follows the strings and brackets of JSON, byte by byte. */
export class Nesting {
  depth = 0;
  isString = false;
  #isEscaped = false;

  take(byte: number): void {
    if (this.isString) {
      if (this.#isEscaped) this.#isEscaped = false;
      else if (byte === BACKSLASH) this.#isEscaped = true;
      else if (byte === QUOTE) this.isString = false;
    } else if (byte === QUOTE) this.isString = true;
    else if (byte === OPEN_BRACE || byte === OPEN_BRACKET) this.depth += 1;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) this.depth -= 1;
  }
}

/** One item per line. Skips empty lines. */
class LineSplitter implements Splitter {
  readonly #pending = new Pending();
  #line = 1;
  #index = 0;

  *push(chunk: Uint8Array): Generator<RawItem, void, void> {
    let start = 0;
    for (let end = chunk.indexOf(LF); end !== -1; end = chunk.indexOf(LF, start)) {
      this.#pending.add(chunk.subarray(start, end), this.#line);
      yield* this.#take();
      this.#line += 1;
      start = end + 1;
    }
    this.#pending.add(chunk.subarray(start), this.#line);
  }

  *end(): Generator<RawItem, void, void> {
    yield* this.#take();
  }

  *#take(): Generator<RawItem, void, void> {
    const text = withoutComma(this.#pending.take());
    if (text.every(isSpace)) return;
    yield { text, line: this.#line, index: this.#index, isLine: true };
    this.#index += 1;
  }
}

/** Lines copied out of an array end with a comma. */
function withoutComma(line: Uint8Array): Uint8Array {
  const last = line.findLastIndex((byte) => !isSpace(byte));
  return line[last] === COMMA && last > 0 ? line.subarray(0, last) : line;
}

/**
 * Splits a JSON array, or a sequence of objects. Tracks only strings and braces and leaves the rest to JSON.parse.
 * Tolerates a trailing comma, and further arrays after the first, as in concatenated files.
 */
class ObjectSplitter implements Splitter {
  readonly #pending = new Pending();
  readonly #isArray: boolean;
  #line = 1;
  #itemLine = 1;
  #index = 0;
  #state: "outside" | "first" | "value" | "inside" | "behind";
  #hasBegun = false;
  readonly #nesting = new Nesting();

  constructor(isArray: boolean) {
    this.#isArray = isArray;
    this.#state = isArray ? "outside" : "first";
  }

  *push(chunk: Uint8Array): Generator<RawItem, void, void> {
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i] as number;
      if (this.#state === "inside") {
        this.#nesting.take(byte);
        if (this.#nesting.depth === 0) {
          this.#pending.add(chunk.subarray(start, i + 1), this.#itemLine);
          const text = this.#pending.take();
          yield { text, line: this.#itemLine, index: this.#index++, isLine: false };
          this.#state = "behind";
        }
      } else if (!isSpace(byte)) {
        start = i;
        this.#between(byte);
      }
      if (byte === LF) this.#line += 1;
    }
    if (this.#state === "inside") this.#pending.add(chunk.subarray(start), this.#itemLine);
  }

  // biome-ignore lint/correctness/useYield: the interface needs a generator; only LineSplitter yields here
  *end(): Generator<RawItem, void, void> {
    const isWhole = this.#isArray
      ? this.#state === "outside" && this.#hasBegun
      : this.#state !== "inside";
    if (isWhole) return;
    throw this.#unexpected(
      "the end of the file",
      this.#isArray ? "want ] to close the array" : "want } to close the item",
    );
  }

  /** Consumes a non-whitespace byte between objects. */
  #between(byte: number): void {
    const state = this.#state;
    if (byte === OPEN_BRACE && (state !== "behind" || !this.#isArray) && state !== "outside") {
      this.#state = "inside";
      this.#nesting.take(byte);
      this.#itemLine = this.#line;
    } else if (byte === OPEN_BRACKET && state === "outside") {
      this.#state = "first";
      this.#hasBegun = true;
    } else if (byte === CLOSE_BRACKET && state !== "outside" && this.#isArray) {
      this.#state = "outside";
    } else if (byte === COMMA && state === "behind") {
      this.#state = "value";
    } else {
      throw this.#unexpected(JSON.stringify(String.fromCharCode(byte)), this.#wanted());
    }
  }

  #wanted(): string {
    if (this.#state === "outside")
      return this.#hasBegun ? "want nothing after the array" : "want [ to open the array";
    if (this.#state !== "behind") return "want { to open an item";
    return this.#isArray ? "want , or ] after an item" : "want { or the end after an item";
  }

  #unexpected(what: string, want: string): BulkSyntaxError {
    const behind = this.#index === 0 ? "" : `, after item ${this.#index}`;
    return new BulkSyntaxError(
      `Cannot read line ${this.#line}${behind}: ${what} is unexpected, ${want}`,
    );
  }
}
