/** Splits CSV (RFC 4180) into rows, and finds its header and delimiter. */
import { type CsvError, type InfoField, parse } from "csv-parse";
import { byteString, bytesFromByteString, concatBytes } from "../../core/base/bytes.ts";
import { BulkSyntaxError } from "../formats/bulk-source.ts";
import { ITEM_BYTES_MAX } from "../formats/file-frames.ts";

const DELIMITERS = [",", ";", "\t", "|"];
/** The header must be within this many bytes and lines. */
const HEAD_BYTES = 64 * 1024;
const HEAD_LINES = 20;
const LINE_BREAK = /\r\n|\r|\n/g;
const PADDED = /^[ \t]|[ \t]$/;

const QUOTING = 'Put such a cell in double quotes, and write each quote in it as ""';
const REASONS: Readonly<Record<string, string>> = {
  CSV_QUOTE_NOT_CLOSED: "a quote is never closed. Is the file complete?",
  CSV_INVALID_CLOSING_QUOTE: `a cell continues after its closing quote. ${QUOTING}`,
  INVALID_OPENING_QUOTE: `a cell has a quote but does not begin with one. ${QUOTING}`,
  CSV_MAX_RECORD_SIZE: `it is longer than ${ITEM_BYTES_MAX} bytes`,
};

export interface CsvRow {
  /** The row's first line, 1-based. */
  readonly line: number;
  /** One character per byte, so that the caller can reject a single row that is not UTF-8. */
  readonly cells: readonly string[];
  /**
   * The columns whose cells are unquoted and begin or end with a space. Empty unless the header has spaces around its
   * names, because only then may they be padding instead of data.
   */
  readonly padded: readonly number[];
}

interface Dialect {
  /** In order of preference. */
  readonly delimiters: string[];
  /** The header has spaces around its names. */
  readonly hasPadding: boolean;
}

export interface HeaderSearch {
  /** The header is the first row with a cell that matches. */
  isKeyColumn(cell: string): boolean;
  /** Receives the lines above the header that have text. */
  onTitle(line: number): void;
}

/** Yields the header, then every row that is not empty. Yields nothing without a header. @throws BulkSyntaxError */
export async function* readRows(
  chunks: AsyncGenerator<Uint8Array, void, void>,
  search: HeaderSearch,
): AsyncGenerator<CsvRow, void, void> {
  let head: Uint8Array = new Uint8Array(0);
  while (head.length < HEAD_BYTES) {
    const { done, value } = await chunks.next();
    if (done === true) break;
    head = concatBytes(head, value);
  }
  const text = byteString(head.subarray(0, HEAD_BYTES));
  const header = findHeader(text, search);
  if (header === null) return;
  const [row = ""] = /^(?:"[^"]*"|[^"\r\n]+)*/.exec(text.slice(header.offset)) ?? [];
  const push = createSplitter(dialectOf(row, header.delimiter), header.line);
  // The parser refuses spaces around a quoted name.
  const names = row.replaceAll(/(?:(?<! ) +)?("[^"]*") */g, "$1");
  yield* push(concatBytes(bytesFromByteString(names), head.subarray(header.offset + row.length)));
  // Copy, because the reader may reuse its buffer.
  for await (const chunk of chunks) yield* push(chunk.slice());
  yield* push(null);
}

function findHeader(head: string, search: HeaderSearch) {
  const lines = head.split(/(?<=\n|\r(?!\n))/, HEAD_LINES);
  let offset = 0;
  for (const [index, text] of lines.entries()) {
    const delimiter = DELIMITERS.find((each) => {
      const cells = cellsAt(head, offset, each);
      return cells.length > 1 && cells.some(search.isKeyColumn);
    });
    if (delimiter === undefined) {
      offset += text.length;
      continue;
    }
    const above = lines.slice(0, index);
    for (const [at, title] of above.entries()) {
      // `sep=;` tells Excel the delimiter.
      if (!/^(?:"?sep=)?[\s,;|"]*$/i.test(title)) search.onTitle(at + 1);
    }
    return { delimiter, line: index + 1, offset };
  }
  return null;
}

/** The row that begins at `offset`. Lenient, unlike the parser, because a title above the header need not be CSV. */
function cellsAt(head: string, offset: number, delimiter: string): string[] {
  const cell = new RegExp(`((?:"[^"]*")*)([^${delimiter}\\r\\n]*)`, "y");
  const cells: string[] = [];
  for (cell.lastIndex = offset; ; cell.lastIndex += 1) {
    const [, quoted = "", rest = ""] = cell.exec(head) ?? [];
    cells.push(quoted.slice(1, -1).replaceAll('""', '"') + rest.replaceAll('"', ""));
    if (head[cell.lastIndex] !== delimiter) return cells;
  }
}

/** If the header has a space before each name but the first, one space after a delimiter is part of the delimiter. */
function dialectOf(header: string, delimiter: string): Dialect {
  const names = header.replaceAll(/"[^"]*"/g, "_").split(delimiter);
  const later = names.slice(1).filter((name) => name !== "");
  const isSpaced = later.length > 0 && later.every((name) => name.startsWith(" "));
  return {
    delimiters: isSpaced ? [`${delimiter} `, delimiter] : [delimiter],
    hasPadding: names.some((name) => PADDED.test(name)),
  };
}

/** The function yields the rows that a chunk completes. Null ends the input. */
function createSplitter({ delimiters, hasPadding }: Dialect, firstLine: number) {
  const rows: CsvRow[] = [];
  let line = firstLine;
  const padded: number[] = [];
  const notePadding = (cell: string, { index, quoting }: InfoField) => {
    if (!quoting && PADDED.test(cell)) padded.push(index);
    return cell;
  };
  const parser = parse({
    delimiter: delimiters,
    cast: hasPadding && notePadding,
    encoding: "latin1",
    record_delimiter: ["\r\n", "\n", "\r"],
    relax_column_count: true,
    max_record_size: ITEM_BYTES_MAX,
    // The stream itself would discard the rows before an error.
    on_record: (cells: string[]) => {
      const row = { line, cells, padded: padded.splice(0) };
      if (cells.some((cell) => /[^ \t]/.test(cell))) rows.push(row);
      line += 1 + (cells.join().match(LINE_BREAK)?.length ?? 0);
      return null;
    },
  });
  // The callbacks of write and end receive the same error.
  parser.on("error", () => undefined);
  return async function* push(chunk: Uint8Array | null): AsyncGenerator<CsvRow, void, void> {
    const error = await new Promise<unknown>((resolve) => {
      if (chunk === null) parser.end(resolve);
      else parser.write(chunk, resolve);
    });
    yield* rows.splice(0);
    if (!(error instanceof Error)) return;
    const reason = REASONS[(error as CsvError).code] ?? error.message;
    throw new BulkSyntaxError(`Cannot read the row in line ${line}, or any after it: ${reason}`, {
      cause: error,
    });
  };
}
