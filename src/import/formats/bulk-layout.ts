/** Detects from the start of a file how its items are laid out, or what kind of file it is instead. */
import { MAP_HINT } from "./bulk-fields.ts";
import { ITEM_FIELDS } from "./bulk-item.ts";
import { BulkSyntaxError, ENCODING_HINT } from "./bulk-source.ts";
import { HEAD_CHARS_MAX, refuseForeignDump } from "./foreign-dumps.ts";

/** `lines`: one item per line. `array`: one JSON array. `objects`: consecutive multi-line objects. */
export type BulkLayout = "lines" | "array" | "objects";

const WANT =
  'want JSON: one {"key":"a","value":"1"} per line, or an array of them as wrangler uses';

/** Returns null if more text is needed. @throws BulkSyntaxError if no layout fits: one error, not one per line. */
export function layoutOf(head: string, isAll: boolean): BulkLayout | null {
  // If this much text is still ambiguous, the first line decides.
  const isEnough = isAll || head.length >= HEAD_CHARS_MAX;
  const text = head.trimStart();
  if (text === "") return isEnough ? "lines" : null;
  if (text.startsWith("[")) return "array";
  if (text.startsWith("{")) return layoutOfObject(text, isEnough);
  const [first = "", second = ""] = text.split(/\r?\n\s*/, 2);
  if (!isEnough && /^\{?$/.test(second)) return null;
  // A stray line above the items, such as a redirected warning, fails only that line.
  if (/^\{./.test(second)) return "lines";
  throw new BulkSyntaxError(
    /^[[{]/.test(second)
      ? `Cannot read the file: it ${beginning(first)}; remove what is above the JSON`
      : `Cannot read the file: it ${describe(first)}; ${WANT}. ${ENCODING_HINT}`,
  );
}

/** Pretty-printed JSON has a line per field; NDJSON never has a brace alone on a line. */
function layoutOfObject(text: string, isEnough: boolean): BulkLayout | null {
  if (!isEnough && !/^.+(?:\n|\r.)/s.test(text)) return null;
  refuseForeignDump(text);
  // JSON strings cannot contain a raw carriage return, so here it is the line terminator.
  if (/^.+\r[^\n]/.test(text)) return "objects";
  if (/^\{\s*$/.test(text)) return isEnough ? "lines" : null;
  if (!/^\{[ \t]*\r?\n\s*"/.test(text)) return "lines";
  const name = /^\{\s*"((?:[^"\\]|\\.)*)"/.exec(text)?.[1];
  if (name !== undefined && ITEM_FIELDS.includes(name)) return "objects";
  // More text may show whose dump it is.
  if (!isEnough) return null;
  throw new BulkSyntaxError(
    `Cannot read the file: it is one JSON object, such as a map of keys to values; ${WANT}. ${MAP_HINT}`,
  );
}

function describe(firstLine: string): string {
  if (/^(?:REDIS|VALKEY)\d{3}/.test(firstLine))
    return "is a Redis dump, which a server must load before you import from its redis:// address";
  if (firstLine.startsWith("<")) return "is HTML or XML";
  // biome-ignore lint/suspicious/noControlCharactersInRegex: matching them is the point
  if (/[\u0000-\u0008\u000e-\u001a]/.test(firstLine)) return "is not text";
  if (/[,;\t]/.test(firstLine)) return "looks like a table (CSV), which needs --format csv";
  return beginning(firstLine);
}

function beginning(firstLine: string): string {
  const shown = firstLine.length > 40 ? `${firstLine.slice(0, 40)}...` : firstLine;
  return `begins with ${JSON.stringify(shown)}`;
}
