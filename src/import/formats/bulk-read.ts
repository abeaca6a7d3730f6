/** Splits a stream of UTF-8 into items. Buffers one item at most, because files may be larger than memory. */

import { concatBytes } from "../../core/base/bytes.ts";
import { JsonNesting } from "../../core/encoding/json-nesting.ts";
import { concatChunks } from "../../program/platform/read-at-most.ts";
import type { BulkFormat, RawItem } from "./bulk-item.ts";
import { type BulkLayout, layoutOf } from "./bulk-layout.ts";
import { BulkSyntaxError } from "./bulk-source.ts";

/** Fits a 25 MiB value with every byte escaped or in base64, plus the other fields. */
export const ITEM_BYTES_MAX = 192 * 1024 * 1024;

const LF = 0x0a;
const CR = 0x0d;
const TAB = 0x09;
const SPACE = 0x20;
const COMMA = 0x2c;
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
  for await (const chunk of stream) {
    if (splitter !== undefined) {
      yield* splitter.push(chunk);
      continue;
    }
    head = concatBytes(head, chunk);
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
class Pending {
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
      this.#parts.length === 1 ? (this.#parts[0] ?? new Uint8Array(0)) : concatChunks(this.#parts);
    this.#parts = [];
    this.bytes = 0;
    return all;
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

/** Cuts items out of JSON. Tracks only strings and brackets, and leaves the rest to JSON.parse. */
export abstract class JsonSplitter {
  protected readonly nesting = new JsonNesting();
  protected line = 1;
  protected index = 0;
  protected isInside = false;
  /** Whether the byte that ends an item belongs to it. */
  protected abstract readonly includesEnd: boolean;
  readonly #pending = new Pending();
  #itemLine = 1;

  /** Consumes a non-whitespace byte between items. True if it begins one. @throws BulkSyntaxError */
  protected abstract begins(byte: number): boolean;
  /** Sees each further byte of an item, before `nesting` does. @throws BulkSyntaxError */
  protected abstract ends(byte: number): boolean;

  *push(chunk: Uint8Array): Generator<RawItem, void, void> {
    let start = 0;
    for (let i = 0; i < chunk.length; i++) {
      const byte = chunk[i] as number;
      if (!this.isInside) {
        start = i;
        this.#itemLine = this.line;
        this.isInside = !isSpace(byte) && this.begins(byte);
      } else if (this.ends(byte)) {
        this.#pending.add(chunk.subarray(start, this.includesEnd ? i + 1 : i), this.#itemLine);
        const text = this.#pending.take();
        yield { text, line: this.#itemLine, index: this.index++, isLine: false };
        this.isInside = false;
      }
      this.nesting.take(byte);
      if (byte === LF) this.line += 1;
    }
    if (this.isInside) this.#pending.add(chunk.subarray(start), this.#itemLine);
  }
}

/**
 * Splits a JSON array, or a sequence of objects. Tolerates a trailing comma, and further arrays after the first, as in
 * concatenated files.
 */
class ObjectSplitter extends JsonSplitter implements Splitter {
  protected readonly includesEnd = true;
  readonly #isArray: boolean;
  #state: "outside" | "first" | "value" | "behind";
  #hasBegun = false;

  constructor(isArray: boolean) {
    super();
    this.#isArray = isArray;
    this.#state = isArray ? "outside" : "first";
  }

  // biome-ignore lint/correctness/useYield: the interface needs a generator; only LineSplitter yields here
  *end(): Generator<RawItem, void, void> {
    const isWhole = this.#isArray ? this.#state === "outside" && this.#hasBegun : !this.isInside;
    if (isWhole) return;
    throw this.#unexpected(
      "the end of the file",
      this.#isArray ? "want ] to close the array" : "want } to close the item",
    );
  }

  protected ends(byte: number): boolean {
    if (byte !== CLOSE_BRACE && byte !== CLOSE_BRACKET) return false;
    return !this.nesting.isString && this.nesting.depth === (this.#isArray ? 2 : 1);
  }

  protected begins(byte: number): boolean {
    const state = this.#state;
    if (byte === OPEN_BRACE && (state !== "behind" || !this.#isArray) && state !== "outside") {
      this.#state = "behind";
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
    return byte === OPEN_BRACE;
  }

  #wanted(): string {
    if (this.#state === "outside")
      return this.#hasBegun ? "want nothing after the array" : "want [ to open the array";
    if (this.#state !== "behind") return "want { to open an item";
    return this.#isArray ? "want , or ] after an item" : "want { or the end after an item";
  }

  #unexpected(what: string, want: string): BulkSyntaxError {
    const behind = this.index === 0 ? "" : `, after item ${this.index}`;
    return new BulkSyntaxError(
      `Cannot read line ${this.line}${behind}: ${what} is unexpected, ${want}`,
    );
  }
}
