/** What an import reads: a file or a store. */

import type { BulkTarget } from "../../program/remote/bulk-target.ts";
import type { ParsedItem } from "../formats/bulk-item.ts";
import type { SourceNotes } from "../sources/source-notes.ts";
import type { ImportJournal } from "./import-journal.ts";

export const FILE_FORMATS = ["ndjson", "wrangler", "json-map", "csv"] as const;
export const STORE_FORMATS = ["workers-kv", "redis", "deno-kv", "unstorage"] as const;
export type FileFormat = (typeof FILE_FORMATS)[number];
export type StoreFormat = (typeof STORE_FORMATS)[number];
export type InputFormat = FileFormat | StoreFormat;

/** Updated as the items are read. */
export interface ReadCounts {
  format: InputFormat;
  items: number;
  bytes: number;
  /** Items that were not even read, because the journal has them. */
  resumed: number;
}

export interface Input {
  readonly name: string;
  readonly isStore: boolean;
  /** For the progress bar: the bytes of a file, or the keys of a store. Null if unknown. */
  readonly total: number | null;
  /** In the unit of `total`. */
  done(): number;
  /** The journal's path without --resume. Null for stdin. */
  readonly journalPath: string | null;
  /** REQUIRES: no item has been read yet. @throws CliError */
  openJournal(path: string, target: BulkTarget, isTrusted: boolean): Promise<ImportJournal>;
  /** If the rest cannot be read, ends with a fault that has no item. */
  readonly items: AsyncIterable<ParsedItem>;
  readonly read: ReadCounts;
  readonly notes: SourceNotes;
  /** Of the bytes read so far. Null for a store. */
  sha256(): string | null;
  close(): Promise<void>;
}
