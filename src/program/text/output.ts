/** Formatting helpers for command output. */

import { utf8Decode } from "../../core/base/bytes.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { Platform } from "../platform/platform.ts";

export async function printJson(platform: Platform, value: unknown): Promise<void> {
  await platform.stdout.write(`${JSON.stringify(value, null, 2)}\n`);
}

/** What a table that can be made narrower should fit. */
export const WIDTH_MAX = 120;

/** Aligns the cells in columns. The last column is not padded. Each row takes one line, whatever it holds. */
export function table(head: readonly string[], given: readonly (readonly string[])[]): string {
  const rows = given.map((row) => row.map(terminalName));
  const widths = head.map((title, column) =>
    rows.reduce((width, row) => Math.max(width, (row[column] ?? "").length), title.length),
  );
  const line = (cells: readonly string[]): string =>
    cells
      .map((cell, column) => cell.padEnd(widths[column] ?? 0))
      .join("  ")
      .trimEnd();
  return [head, ...rows].map((row) => `${line(row)}\n`).join("");
}

const UNITS = ["B", "KiB", "MiB", "GiB", "TiB"] as const;

/** `1536` -> `1.5 KiB`. */
export function humanBytes(bytes: number): string {
  let value = bytes;
  let unit = 0;
  while (value >= 1024 && unit < UNITS.length - 1) {
    value /= 1024;
    unit += 1;
  }
  return `${unit === 0 || value >= 100 ? Math.round(value) : value.toFixed(1)} ${UNITS[unit]}`;
}

/** Milliseconds since 1970 as `2030-01-31T18:00:00Z`. */
export function isoTime(ms: number): string {
  return new Date(ms).toISOString().replace(/\.\d+Z$/, "Z");
}

/** Decodes the bytes, or returns undefined if they are not UTF-8. */
export function textOrUndefined(bytes: Uint8Array): string | undefined {
  return orNull(() => utf8Decode(bytes)) ?? undefined;
}

// Escape sequences can do anything to a terminal. Tab, newline and carriage return count as text.
// biome-ignore lint/suspicious/noControlCharactersInRegex: matching them is the point
const CONTROLS = /[\u0000-\u0008\u000b\u000c\u000e-\u001f\u007f-\u009f]/;

/** The value as lines for a terminal; undefined if it is binary. */
export function terminalText(bytes: Uint8Array): string | undefined {
  const text = textOrUndefined(bytes);
  if (text === undefined || CONTROLS.test(text)) return undefined;
  return text.endsWith("\n") ? text : `${text}\n`;
}

/** C0, DEL and C1, and the bidirectional embeddings, overrides and isolates, which reorder the text after them. */
const UNSAFE = /[\p{Cc}\u202a-\u202e\u2066-\u2069]/gu;
/** A carriage return without a newline would let the rest of a line overwrite its start. */
const UNSAFE_IN_LINES = new RegExp(`(?![\\t\\n]|\\r\\n)${UNSAFE.source}`, "gu");

/** The notation of JSON, so that escaped JSON parses to the same value. */
function escaped(character: string): string {
  return `\\u${character.charCodeAt(0).toString(16).padStart(4, "0")}`;
}

/** Escapes control characters for one line of a terminal: a newline becomes `\u000a`. */
export function terminalName(name: string): string {
  return name.replace(UNSAFE, escaped);
}

/** Like `terminalName`, but keeps tabs and line ends. */
export function terminalLines(text: string): string {
  return text.replace(UNSAFE_IN_LINES, escaped);
}

/** A restore skips this many incarnations: see src/storage/directory/restore.ts. */
const BOOTS_OF_A_RESTORE = 2 ** 16;

/** The number of starts of a node, such as `3 + restore` if it was restored from a backup. */
export function bootsText(incarnation: number): string {
  const starts = String(incarnation % BOOTS_OF_A_RESTORE);
  return incarnation < BOOTS_OF_A_RESTORE ? starts : `${starts} + restore`;
}
