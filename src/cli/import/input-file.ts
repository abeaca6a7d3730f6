/** The input of an import from a text file or stdin. */
import { type ParsedItem, parseItem } from "../bulk/bulk-item.ts";
import { readItems } from "../bulk/bulk-read.ts";
import { BulkSyntaxError } from "../bulk/bulk-source.ts";
import type { Platform } from "../kit/platform.ts";
import type { CsvOptions } from "../sources/csv.ts";
import { readJsonMap } from "../sources/json-map.ts";
import { SourceNotes } from "../sources/source-notes.ts";
import { openJournal } from "./import-journal.ts";
import type { FileFormat, Input, ReadCounts } from "./input.ts";

/** A null `format` is detected from the start of the file. */
export async function openFileInput(
  platform: Platform,
  path: string,
  format: FileFormat | null,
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
    if (format === "json-map") return readJsonMap(chunks());
    if (format === "csv") return (await import("../sources/csv.ts")).readCsv(chunks(), csv, notes);
    return readItems(chunks(), format, (found) => {
      read.format = found;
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
