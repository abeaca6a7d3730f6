/** Turns the rows of a CSV file into items. Its header names the fields. */
import { byteString, bytesFromByteString, utf8Encode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError } from "../../program/platform/errors.ts";
import { parseExpires } from "../../program/text/expiry.ts";
import { textOrUndefined } from "../../program/text/output.ts";
import { kindOf } from "../formats/bulk-fields.ts";
import {
  checkItem,
  type Fields,
  ITEM_FIELDS,
  NOT_UTF8,
  type ParsedItem,
  readJson,
} from "../formats/bulk-item.ts";
import { BulkSyntaxError, ENCODING_HINT } from "../formats/bulk-source.ts";
import { type CsvRow, readRows } from "./csv-rows.ts";
import { SourceNotes } from "./source-notes.ts";

/** A line break can only be within quotes, where it is no padding. The lookbehind keeps the time linear. */
const PADDING = /^[^\S\r\n]+|(?<![^\S\r\n])[^\S\r\n]+$/g;
const ALIGNED =
  "the key has spaces around it, like the header's names. Remove the padding, or put the key in double quotes to keep it";
const TOTAL = /^(?:(?:grand )?totals?|sum):?$/i;
const VALUE_IN_ROW =
  "each row is stored as a JSON object. To store only its column value, add --value-column value";

export interface CsvOptions {
  /** Without `valueColumn`, it implies `isWholeRow` unless the columns are a value and other fields of an item. */
  readonly keyColumn?: string | undefined;
  /** Columns that name no field are then left out, with a warning. */
  readonly valueColumn?: string | undefined;
  /** The value is the whole row as a JSON object. */
  readonly isWholeRow?: boolean | undefined;
}

/** Part of the journal's checksums: with another field, stored journals would no longer match. */
interface Header {
  /** Without the spaces around them. Empty for a column without a name. */
  readonly names: readonly string[];
  /** The item field of each column. */
  readonly fields: readonly string[];
  readonly isWholeRow: boolean;
}

/** @throws BulkSyntaxError */
export async function* readCsv(
  stream: AsyncGenerator<Uint8Array, void, void>,
  options: CsvOptions = {},
  notes = new SourceNotes(),
): AsyncGenerator<ParsedItem, void, void> {
  const { keyColumn = "key" } = options;
  const rows = readRows(stream, {
    isKeyColumn: (cell) => folded(decoded(cell) ?? "") === folded(keyColumn),
    onTitle: (line) =>
      notes.leaveOut(`line ${line} is above the header, and is left out`, "titles"),
  });
  const { value: first } = await rows.next();
  if (first === undefined) {
    throw new BulkSyntaxError(
      `Cannot read the file: it has no header with a column ${JSON.stringify(keyColumn)} and at least one more. ` +
        `Begin it with a line such as key,value, or name the column of the keys with --key-column. ${ENCODING_HINT}`,
    );
  }
  const header = readHeader(first, options, notes);
  const headerTexts = [first.cells, header.names.map((name) => byteString(utf8Encode(name)))].map(
    (cells) => JSON.stringify(cells),
  );
  const keyAt = header.fields.indexOf("key");
  // The journal's checksums must change when the same rows would give other items.
  const meaning = encodeURIComponent(JSON.stringify(header));
  let index = 0;
  let last = "";
  let hasWarned = false;
  for await (const { line, cells, padded } of rows) {
    const text = JSON.stringify(cells);
    const key = decoded(cells[keyAt] ?? "") ?? null;
    // Each part of a concatenated file may have its own byte order mark.
    if (headerTexts.includes(text.replace("\xef\xbb\xbf", ""))) {
      notes.skip("repeats the header", `line ${line}`, null);
      continue;
    }
    const raw = { text: bytesFromByteString(meaning + text), line, index: index++, isLine: true };
    // In a table with aligned columns, the keys would be stored under names that nobody asks for.
    const item: ParsedItem =
      first.padded.length > 0 && padded.includes(keyAt)
        ? { status: "fault", fault: { raw, key, reason: ALIGNED } }
        : checkItem(raw, key, () => fieldsOf(header, cells));
    if (!hasWarned && item.status === "item" && padded.some((at) => isVerbatim(header, at))) {
      hasWarned = true;
      notes.warnings.add(`spaces around cells are stored with them, first in line ${line}`);
    }
    yield item;
    last = key?.trim() ?? "";
  }
  if (TOTAL.test(last))
    notes.warnings.add(
      `the last row may be one of totals, but is read as the key ${JSON.stringify(last)}`,
    );
}

function isVerbatim({ fields, isWholeRow }: Header, column: number): boolean {
  return isWholeRow || fields[column] === "key" || fields[column] === "value";
}

function decoded(cell: string): string | undefined {
  return textOrUndefined(bytesFromByteString(cell));
}

/** `Content Type` and `content_type` name the same column. */
function folded(name: string): string {
  return name
    .trim()
    .toLowerCase()
    .replaceAll(/\r\n|[\s-]/g, "_");
}

function readHeader({ line, cells }: CsvRow, options: CsvOptions, notes: SourceNotes): Header {
  const refusal = (reason: string) =>
    new BulkSyntaxError(`Cannot use the header in line ${line}: ${reason}`);
  const names = cells.flatMap((cell) => decoded(cell)?.replaceAll(PADDING, "") ?? []);
  if (names.length < cells.length) throw refusal(NOT_UTF8);
  const { keyColumn, valueColumn } = options;
  const fields = names.map((name) => fieldOfColumn(folded(name), options));
  const hasValue =
    fields.includes("value") || (valueColumn === undefined && fields.includes("value_b64"));
  const unknown = names.filter(
    (name, at) => name !== "" && !ITEM_FIELDS.includes(fields[at] ?? ""),
  );
  const isTable =
    keyColumn !== undefined && valueColumn === undefined && (!hasValue || unknown.length > 0);
  const isWholeRow = options.isWholeRow === true || isTable;
  // The members of an object may differ only in case, and fields of an item may not.
  const meanings = isWholeRow
    ? names.map((name, at) => (fields[at] === "key" ? folded(name) : name))
    : fields;
  const twice = meanings.find((each, at) => each !== "" && meanings.indexOf(each) !== at);
  if (twice !== undefined) throw refusal(`it has two columns named ${JSON.stringify(twice)}`);
  if (isWholeRow) {
    if (fields.includes("value") && options.isWholeRow !== true) notes.warnings.add(VALUE_IN_ROW);
    return { names, fields, isWholeRow };
  }
  if (!hasValue) {
    throw refusal(
      `it has no column ${JSON.stringify(valueColumn ?? "value")}. Name one with --value-column, ` +
        "or give --whole-row to store each row as a JSON object",
    );
  }
  for (const name of unknown.map((each) => JSON.stringify(each))) {
    if (valueColumn === undefined) {
      throw refusal(
        `unknown column ${name}, want some of ${ITEM_FIELDS.join(", ")}. ` +
          "With --value-column, other columns are left out. With --whole-row, each row is stored as a JSON object",
      );
    }
    notes.warnings.add(`the column ${name} is left out`);
  }
  return { names, fields, isWholeRow: false };
}

function fieldOfColumn(
  name: string,
  { keyColumn = "key", valueColumn = "value" }: CsvOptions,
): string {
  if (name === folded(keyColumn)) return "key";
  if (name === folded(valueColumn)) return "value";
  return name === "key" || name === "value" ? `other ${name}` : name;
}

/** @throws TypeError */
function fieldsOf({ names, fields, isWholeRow }: Header, row: readonly string[]): Fields {
  const cells = row.map(decoded).filter((cell) => cell !== undefined);
  if (cells.length < row.length) throw new TypeError(NOT_UTF8);
  const wanted = names.findLastIndex((name) => name !== "") + 1;
  if (cells.length < wanted)
    throw new TypeError(
      `the row has ${counted(cells.length, "cell")}, but the header has ${wanted}`,
    );
  const stray = cells.findIndex((cell, at) => cell !== "" && (names[at] ?? "") === "");
  if (stray !== -1) {
    throw new TypeError(
      `column ${stray + 1} has no name in the header. If a cell contains the delimiter, put it in double quotes`,
    );
  }
  if (isWholeRow) {
    const members = names.flatMap((name, at) => (name === "" ? [] : [[name, cells[at]]]));
    const value = JSON.stringify(Object.fromEntries(members));
    return { key: cells[fields.indexOf("key")], value, content_type: "application/json" };
  }
  const item: Record<string, unknown> = {};
  for (const [at, field] of fields.entries()) {
    if (ITEM_FIELDS.includes(field)) item[field] = parseCell(field, cells[at] ?? "");
  }
  // A table with both value columns fills one of them in each row.
  if (item["value_b64"] === "" && "value" in item) item["value_b64"] = undefined;
  else if (item["value"] === "" && "value_b64" in item) item["value"] = undefined;
  return item;
}

function parseCell(field: string, cell: string): unknown {
  if (field === "key" || field === "value" || field === "value_b64") return cell;
  const text = cell.trim();
  if (text === "") return undefined;
  if (field === "metadata") return metadataOf(text);
  if (field === "expiration") return expirationOf(text);
  if (field === "base64" && /^(?:true|false|0|1)$/i.test(text)) return /^[t1]/i.test(text);
  if (field === "expiration_ttl" && /^[1-9]\d{0,2}\.\d{3}$/.test(text))
    throw new TypeError(
      `the expiration_ttl ${text} is ambiguous: write it without a thousands separator`,
    );
  return text;
}

function metadataOf(text: string): unknown {
  try {
    return readJson(text);
  } catch (cause) {
    throw new TypeError(`want metadata to be JSON, not ${kindOf(text)}`, { cause });
  }
}

/** Refuses what only a guess could read: local dates, and the day numbers of spreadsheets. */
function expirationOf(text: string): number {
  try {
    const expiry = parseExpires(text);
    if (expiry !== undefined && expiry.note === undefined) return expiry.unixSeconds;
  } catch (error) {
    if (!(error instanceof CliError)) throw error;
  }
  throw new TypeError(
    `want expiration in unix seconds (1893456000) or as a time with its zone (2030-01-01T00:00Z), not ${kindOf(text)}`,
  );
}
