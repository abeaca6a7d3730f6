/** Reads one JSON object of keys and values. Buffers one member at most, because files may be larger than memory. */
import { JsonNesting } from "../../core/encoding/json-nesting.ts";
import {
  checkItem,
  type ParsedItem,
  type RawItem,
  readJson,
  strictText,
} from "../formats/bulk-item.ts";
import { isSpace, JsonSplitter } from "../formats/bulk-read.ts";
import { BulkSyntaxError } from "../formats/bulk-source.ts";

const LF = 0x0a;
const QUOTE = 0x22;
const COMMA = 0x2c;
const COLON = 0x3a;
const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

const WANTED = {
  before: "want { to open a map of keys to values. For a list of items, leave out --format",
  between: "want a key in double quotes, or } to close the map",
  member: "want the rest of the value, and } to close the map",
  after: "want nothing after the map. For one item per line, leave out --format",
} as const;

/** A string is stored as its text, and any other value as JSON. @throws BulkSyntaxError */
export async function* readJsonMap(
  stream: AsyncIterable<Uint8Array>,
): AsyncGenerator<ParsedItem, void, void> {
  const splitter = new MemberSplitter();
  for await (const chunk of stream) {
    for (const raw of splitter.push(chunk)) yield parseMember(raw);
  }
  splitter.end();
}

/** Splits at the commas of the outer object. Tolerates a trailing comma. */
class MemberSplitter extends JsonSplitter {
  protected readonly includesEnd = false;
  #state: keyof typeof WANTED = "before";

  end(): void {
    if (this.#state !== "after") throw this.#unexpected("the end of the file");
  }

  protected ends(byte: number): boolean {
    const { depth, isString } = this.nesting;
    // Reading on after a stray quote or bracket would mistake nested members for keys.
    if (isString && byte === LF) throw this.#unexpected("a line break in a string");
    if (depth < 1) throw this.#unexpected('"]"');
    if (depth > 1 || isString || (byte !== COMMA && byte !== CLOSE_BRACE)) return false;
    this.#state = byte === COMMA ? "between" : "after";
    return true;
  }

  protected begins(byte: number): boolean {
    if (this.#state === "before" && byte === OPEN_BRACE) this.#state = "between";
    else if (this.#state === "between" && byte === CLOSE_BRACE) this.#state = "after";
    else if (this.#state === "between" && byte === QUOTE) this.#state = "member";
    else
      throw this.#unexpected(
        byte < 0x80 ? JSON.stringify(String.fromCharCode(byte)) : "a non-ASCII character",
      );
    return byte === QUOTE;
  }

  #unexpected(what: string): BulkSyntaxError {
    return new BulkSyntaxError(
      `Cannot read line ${this.line}: ${what} is unexpected, ${WANTED[this.#state]}`,
    );
  }
}

function parseMember(raw: RawItem): ParsedItem {
  return checkItem(raw, null, () => {
    const [key, value] = Object.entries(readJson(`{${strictText(raw.text)}}`) as object)[0] ?? [];
    if (typeof value === "string") return { key, value };
    return { key, value: compactValue(raw.text), content_type: "application/json" };
  });
}

/** The text after the colon, without indentation. JSON.stringify would reorder members whose names are numbers. */
function compactValue(member: Uint8Array): Uint8Array {
  const nesting = new JsonNesting();
  let isValue = false;
  return member.filter((byte) => {
    nesting.take(byte);
    if (isValue) return nesting.isString || !isSpace(byte);
    isValue = byte === COLON && !nesting.isString;
    return false;
  });
}
