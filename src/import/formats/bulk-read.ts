/** Splits a stream of UTF-8 into items. Buffers one item at most, because files may be larger than memory. */

import { concatBytes } from "../../core/base/bytes.ts";
import { isJsonSpace, type JsonItem } from "../../core/encoding/json-splitter.ts";
import { PendingBytes } from "../../core/encoding/pending-bytes.ts";
import type { BulkFormat, RawItem } from "./bulk-item.ts";
import { type BulkLayout, layoutOf } from "./bulk-layout.ts";
import { ARRAY, fileSplitter, ITEM_BYTES_MAX, itemTooLong, OBJECTS } from "./file-frames.ts";

const LF = 0x0a;
const COMMA = 0x2c;

/** Yields items in order. A null `format` is detected: `[` opens a wrangler array. @throws BulkSyntaxError */
export async function* readItems(
  chunks: AsyncGenerator<Uint8Array, void, void>,
  format: BulkFormat | null,
  onFormat: (format: BulkFormat) => void,
): AsyncGenerator<RawItem, void, void> {
  let head: Uint8Array = new Uint8Array(0);
  let layout: BulkLayout | null = null;
  while (layout === null) {
    const { done, value } = await chunks.next();
    if (done !== true) head = concatBytes(head, value);
    layout = layoutOf(new TextDecoder().decode(head), done === true);
  }
  const found = format ?? (layout === "array" ? "wrangler" : "ndjson");
  onFormat(found);
  const isLine = found !== "wrangler" && layout !== "objects";
  const splitter = isLine
    ? new LineSplitter()
    : fileSplitter<string>(found === "wrangler" ? ARRAY : OBJECTS);
  const raw = ({ text, line, index }: JsonItem): RawItem => ({ text, line, index, isLine });
  for (const item of splitter.push(head)) yield raw(item);
  for await (const chunk of chunks) for (const item of splitter.push(chunk)) yield raw(item);
  // The last line may lack its line break.
  if (splitter instanceof LineSplitter)
    for (const item of splitter.push(Uint8Array.of(LF))) yield raw(item);
  else splitter.end();
}

/** One item per line. Skips empty lines. */
class LineSplitter {
  readonly #pending = new PendingBytes(ITEM_BYTES_MAX, () => itemTooLong(this.#line));
  #line = 1;
  #index = 0;

  *push(chunk: Uint8Array): Generator<JsonItem, void, void> {
    let start = 0;
    for (let end = chunk.indexOf(LF); end !== -1; end = chunk.indexOf(LF, start)) {
      const text = withoutComma(this.#pending.finish(chunk.subarray(start, end)));
      if (!text.every(isJsonSpace)) yield { text, line: this.#line, index: this.#index++ };
      this.#line += 1;
      start = end + 1;
    }
    this.#pending.add(chunk.subarray(start));
  }
}

/** Lines copied out of an array end with a comma. */
function withoutComma(line: Uint8Array): Uint8Array {
  const last = line.findLastIndex((byte) => !isJsonSpace(byte));
  return line[last] === COMMA && last > 0 ? line.subarray(0, last) : line;
}
