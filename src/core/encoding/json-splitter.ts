/** Cuts the items out of JSON as it arrives. Checks only the frame around them, and leaves the rest to JSON.parse. */
import { JsonNesting } from "./json-nesting.ts";
import { PendingBytes } from "./pending-bytes.ts";

const LF = 0x0a;
const CR = 0x0d;
const TAB = 0x09;
const SPACE = 0x20;
const COMMA = 0x2c;
const CLOSE_BRACKET = 0x5d;
const CLOSE_BRACE = 0x7d;

/** The grammar of what surrounds the items. */
export interface JsonFrame<State extends string> {
  /** A member is `"name": value`. */
  readonly items: "objects" | "strings" | "members";
  readonly start: State;
  /** The state that follows each allowed character. An item counts as its first one, and white space is skipped. */
  readonly steps: Readonly<Record<State, Readonly<Record<string, State>>>>;
  /** Where the input may end. */
  readonly ends: readonly State[];
}

export interface JsonItem {
  /** Its source text, which the receiver owns. */
  readonly text: Uint8Array;
  /** The line in which it begins, from 1. */
  readonly line: number;
  /** From 0. */
  readonly index: number;
}

/** The errors that the splitter throws. It cannot be used after one. */
export interface JsonErrors<State extends string> {
  /** A null `byte` is the end of the input. `itemsBefore` counts the complete ones. */
  unexpected(byte: number | null, state: State, line: number, itemsBefore: number): Error;
  tooLong(line: number): Error;
}

export function isJsonSpace(byte: number): boolean {
  return byte === SPACE || byte === LF || byte === CR || byte === TAB;
}

/** Buffers one item at most. */
export class JsonSplitter<State extends string> {
  readonly #frame: JsonFrame<State>;
  readonly #errors: JsonErrors<State>;
  readonly #pending: PendingBytes;
  /** Sees only the bytes of items. */
  readonly #nesting = new JsonNesting();
  #state: State;
  #isInItem = false;
  #line = 1;
  #itemLine = 1;
  #index = 0;

  constructor(frame: JsonFrame<State>, itemBytesMax: number, errors: JsonErrors<State>) {
    this.#frame = frame;
    this.#errors = errors;
    this.#pending = new PendingBytes(itemBytesMax, () => errors.tooLong(this.#itemLine));
    this.#state = frame.start;
  }

  /** Yields the items that end in this chunk. */
  *push(chunk: Uint8Array): Generator<JsonItem, void, void> {
    const isMember = this.#frame.items === "members";
    for (let at = 0; at < chunk.length;) {
      const start = this.#isInItem ? at : this.#findItem(chunk, at);
      const end = isMember ? this.#endOfMember(chunk, start) : this.#endOfValue(chunk, start);
      if (end === null) {
        this.#pending.add(chunk.subarray(start));
        return;
      }
      this.#isInItem = false;
      const text = this.#pending.finish(chunk.subarray(start, end));
      yield { text, line: this.#itemLine, index: this.#index++ };
      at = end;
    }
  }

  /** Throws if the input is incomplete. */
  end(): void {
    if (this.#isInItem || !this.#frame.ends.includes(this.#state)) throw this.#unexpected(null);
  }

  /** Follows the frame, and returns the offset of the next item, or else the length of the chunk. */
  #findItem(chunk: Uint8Array, from: number): number {
    const { items, steps } = this.#frame;
    const opener = items === "objects" ? "{" : '"';
    for (let at = from; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (byte === LF) this.#line += 1;
      if (isJsonSpace(byte)) continue;
      const character = String.fromCharCode(byte);
      const next = steps[this.#state][character];
      if (next === undefined) throw this.#unexpected(byte);
      this.#state = next;
      if (character !== opener) continue;
      this.#isInItem = true;
      this.#itemLine = this.#line;
      return at;
    }
    return chunk.length;
  }

  /** The offset after the closing quote or bracket. Null if that is not in this chunk. */
  #endOfValue(chunk: Uint8Array, from: number): number | null {
    const nesting = this.#nesting;
    for (let at = from; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      if (byte === LF) this.#line += 1;
      nesting.take(byte);
      if (!nesting.isString && nesting.depth === 0) return at + 1;
    }
    return null;
  }

  /** The offset of the comma or brace after the member, because a number has no end of its own. */
  #endOfMember(chunk: Uint8Array, from: number): number | null {
    const nesting = this.#nesting;
    for (let at = from; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      // Reading on after a stray quote or bracket would mistake nested members for those of the frame.
      if (nesting.isString) {
        if (byte === LF) throw this.#unexpected(byte);
      } else if (nesting.depth === 0) {
        if (byte === COMMA || byte === CLOSE_BRACE) return at;
        if (byte === CLOSE_BRACKET) throw this.#unexpected(byte);
      }
      if (byte === LF) this.#line += 1;
      nesting.take(byte);
    }
    return null;
  }

  #unexpected(byte: number | null): Error {
    return this.#errors.unexpected(byte, this.#state, this.#line, this.#index);
  }
}
