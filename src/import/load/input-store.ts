/** The input of an import from another store. */

import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ParsedItem } from "../formats/bulk-item.ts";
import { itemOfEntry, type StoreSource } from "../sources/source.ts";
import { SourceNotes } from "../sources/source-notes.ts";
import type { Input, ReadCounts, StoreFormat } from "./input.ts";
import { type KeyJournal, openKeyJournal } from "./key-journal.ts";

export function storeInput(platform: Platform, format: StoreFormat, source: StoreSource): Input {
  const { name } = source;
  const notes = new SourceNotes();
  const read: ReadCounts = { format, items: 0, bytes: 0, resumed: 0 };
  let journal: KeyJournal | undefined;
  const skips = (key: string): boolean => {
    if (journal?.skips(key) !== true) return false;
    read.items += 1;
    read.resumed += 1;
    return true;
  };
  async function* items(): AsyncGenerator<ParsedItem, void, void> {
    try {
      for await (const entry of source.entries({ notes, skips })) {
        if ("value" in entry) read.bytes += entry.value.length;
        yield itemOfEntry(entry, read.items++);
      }
    } catch (error) {
      if (!(error instanceof CliError)) throw error;
      yield { status: "fault", fault: { raw: null, key: null, reason: error.message } };
    }
  }
  const isLive = format === "redis" || format === "workers-kv";
  return {
    name,
    isStore: true,
    total: source.keyCount,
    done: () =>
      Math.min(read.items + notes.skippedCount, source.keyCount ?? Number.POSITIVE_INFINITY),
    journalPath: `${isLive ? name.replaceAll(/[^\w.]+/g, "-") : name}.gyre-import`,
    openJournal: async (path, target, isTrusted) => {
      journal = await openKeyJournal(platform, path, { ...target, source: name }, isTrusted);
      return journal;
    },
    items: items(),
    read,
    notes,
    sha256: () => null,
    close: () => source.close(),
  };
}
