/** Reads one JSON object of keys and values. Buffers one member at most, because files may be larger than memory. */
import { JsonNesting } from "../../core/encoding/json-nesting.ts";
import { isJsonSpace } from "../../core/encoding/json-splitter.ts";
import {
  checkItem,
  type ParsedItem,
  type RawItem,
  readJson,
  strictText,
} from "../formats/bulk-item.ts";
import { fileSplitter, MAP } from "../formats/file-frames.ts";

const COLON = 0x3a;

/** A string is stored as its text, and any other value as JSON. @throws BulkSyntaxError */
export async function* readJsonMap(
  stream: AsyncIterable<Uint8Array>,
): AsyncGenerator<ParsedItem, void, void> {
  const splitter = fileSplitter(MAP);
  for await (const chunk of stream) {
    for (const { text, line, index } of splitter.push(chunk))
      yield parseMember({ text, line, index, isLine: false });
  }
  splitter.end();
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
    if (isValue) return nesting.isString || !isJsonSpace(byte);
    isValue = byte === COLON && !nesting.isString;
    return false;
  });
}
