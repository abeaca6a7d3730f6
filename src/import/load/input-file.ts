/** The input of an import from a text file or stdin. */

import { usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ParsedItem, parseItem } from "../formats/bulk-item.ts";
import { readItems } from "../formats/bulk-read.ts";
import { BulkSyntaxError, readUtf8 } from "../formats/bulk-source.ts";
import { refuseForeignDump } from "../formats/foreign-dumps.ts";
import type { CsvOptions } from "../sources/csv.ts";
import { readJsonMap } from "../sources/json-map.ts";
import { SourceNotes } from "../sources/source-notes.ts";
import { openJournal } from "./import-journal.ts";
import type { FileFormat, Input, ReadCounts } from "./input.ts";
import { hasTableName, peekContent } from "./input-table.ts";

/** A null `format` is detected from the name and the start of the file. @throws CliError */
export async function openFileInput(
  platform: Platform,
  path: string,
  format: FileFormat | null,
  encoding: string,
  csv: CsvOptions,
): Promise<Input> {
  const isStdin = path === "-";
  const { sizeBytes, stream } = isStdin
    ? { sizeBytes: null, stream: platform.stdin.stream() }
    : await platform.files.openRead(path);
  const sum = platform.sha256();
  const notes = new SourceNotes();
  const read: ReadCounts = { format: format ?? "ndjson", items: 0, bytes: 0, resumed: 0 };
  async function* chunks(): AsyncGenerator<Uint8Array, void, void> {
    const reader = stream.getReader();
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return;
      sum.update(value);
      read.bytes += value.length;
      yield value;
    }
  }
  const found = await detect(path, format, csv, readUtf8(chunks(), encoding));
  async function* items(): AsyncGenerator<ParsedItem, void, void> {
    try {
      for await (const item of await split()) {
        read.items += 1;
        yield "status" in item ? item : parseItem(item);
      }
    } catch (error) {
      // The items before the error are stored. The rest of the file cannot be parsed.
      if (!(error instanceof BulkSyntaxError)) throw error;
      yield { status: "fault", fault: { raw: null, key: null, reason: error.message } };
    }
  }
  async function split() {
    if (found.format === "json-map") {
      const start = await peekContent(found.chunks);
      refuseForeignDump(start.head);
      return readJsonMap(start.chunks);
    }
    if (found.format === "csv") {
      read.format = "csv";
      return (await import("../sources/csv.ts")).readCsv(found.chunks, csv, notes);
    }
    return readItems(found.chunks, found.format, (json) => {
      read.format = json;
    });
  }
  return {
    name: isStdin ? "stdin" : path,
    isStore: false,
    total: sizeBytes,
    done: () => read.bytes,
    journalPath: isStdin ? null : `${path}.gyre-import`,
    openJournal: (...args) => openJournal(platform, ...args),
    items: items(),
    read,
    notes,
    sha256: () => sum.hex(),
    close: () => Promise.resolve(),
  };
}

/** Leaves the format null for JSON, whose reader tells its kinds apart. @throws CliError */
async function detect(
  path: string,
  format: FileFormat | null,
  csv: CsvOptions,
  source: AsyncGenerator<Uint8Array, void, void>,
): Promise<{ readonly format: FileFormat | null; readonly chunks: typeof source }> {
  if (format !== null || !hasTableName(path)) return { format, chunks: source };
  const { content, chunks } = await peekContent(source);
  const hasOptions = Object.values(csv).some((option) => option !== undefined);
  if (content === "json" && hasOptions) {
    throw usageError(
      `Cannot use --key-column, --value-column or --whole-row: ${path} holds JSON, not a table`,
    );
  }
  // An empty file is an empty list of items, whatever its name.
  return { format: content === "table" || hasOptions ? "csv" : null, chunks };
}
