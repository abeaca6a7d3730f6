/** The contract between `gyre import` and the stores that it reads. */
import { utf8Encode } from "../../core/base/bytes.ts";
import { checkItem, type ParsedItem } from "../formats/bulk-item.ts";
import type { SourceNotes } from "./source-notes.ts";

/** One key of a source store. */
export type SourceEntry =
  | { readonly key: string; readonly fault: string }
  | {
      readonly key: string;
      readonly value: Uint8Array;
      /** Unix milliseconds. */
      readonly expiresMs?: number | undefined;
      readonly metadata?: unknown;
      readonly contentType?: string | undefined;
    };

export interface ReadContext {
  readonly notes: SourceNotes;
  /** Call once per key, before reading its value. True if an earlier import stored it and this one leaves it out. */
  skips(key: string): boolean;
}

/** An open store. Reading never modifies it. */
export interface StoreSource {
  /** Identifies the store in messages and journals. Contains no credentials. */
  readonly name: string;
  /** An estimate for the progress bar. Null if unknown. */
  readonly keyCount: number | null;
  /** In any order. May end early once the user has asked to stop. @throws CliError if the rest cannot be read. */
  entries(context: ReadContext): AsyncIterable<SourceEntry>;
  close(): Promise<void>;
}

/** The settings of a store that is read over the network. */
export interface LiveOptions {
  readonly secret: string | undefined;
  readonly retryBudgetMs: number;
  readonly isStopped: () => boolean;
}

export const VANISHED = "deleted or expired during the import";

/** Validates an entry by the same rules as an item of a file. */
export function itemOfEntry(entry: SourceEntry, index: number): ParsedItem {
  const { key } = entry;
  const raw = { text: utf8Encode(key.toWellFormed()), line: 0, index, isLine: false };
  if ("fault" in entry) return { status: "fault", fault: { raw, key, reason: entry.fault } };
  const { value, expiresMs, metadata, contentType } = entry;
  // The server rounds down to milliseconds, and the nearest double may be just below the intended one.
  const expiration = expiresMs === undefined ? undefined : (expiresMs + 0.25) / 1000;
  return checkItem(raw, key, () => ({
    key,
    value,
    expiration,
    metadata,
    content_type: contentType,
  }));
}
