/** The shapes of the JSON files that an import reads, and what their errors say. All tolerate a trailing comma. */
import { type JsonFrame, JsonSplitter } from "../../core/encoding/json-splitter.ts";
import { BulkSyntaxError, ENCODING_HINT } from "./bulk-source.ts";

/** Fits a 25 MiB value with every byte escaped or in base64, plus the other fields. */
export const ITEM_BYTES_MAX = 192 * 1024 * 1024;

interface FileFrame<State extends string> extends JsonFrame<State> {
  /** The advice for an unexpected character in each state. */
  readonly wanted: Readonly<Record<State, string>>;
  /** The advice for a file that ends early. */
  readonly wantedAtEnd: string;
}

/** Further arrays may follow the first, as in concatenated files. */
export const ARRAY: FileFrame<"before" | "open" | "item" | "after"> = {
  items: "objects",
  start: "before",
  steps: {
    before: { "[": "open" },
    open: { "{": "item", "]": "after" },
    item: { ",": "open", "]": "after" },
    after: { "[": "open" },
  },
  ends: ["after"],
  wanted: {
    before: "[ to open the array",
    open: "{ to open an item",
    item: ", or ] after an item",
    after: "nothing after the array",
  },
  wantedAtEnd: "] to close the array",
};

/** One after another, with or without commas. */
export const OBJECTS: FileFrame<"open" | "item"> = {
  items: "objects",
  start: "open",
  steps: { open: { "{": "item" }, item: { "{": "item", ",": "open" } },
  ends: ["open", "item"],
  wanted: { open: "{ to open an item", item: "{ or the end after an item" },
  wantedAtEnd: "} to close the item",
};

export const MAP: FileFrame<"before" | "open" | "member" | "after"> = {
  items: "members",
  start: "before",
  steps: {
    before: { "{": "open" },
    open: { '"': "member", "}": "after" },
    member: { ",": "open", "}": "after" },
    after: {},
  },
  ends: ["after"],
  wanted: {
    before: "{ to open a map of keys to values. For a list of items, leave out --format",
    open: "a key in double quotes, or } to close the map",
    member: "the rest of the value, and } to close the map",
    after: "nothing after the map. For one item per line, leave out --format",
  },
  wantedAtEnd: "a map of keys to values that ends with }",
};

/** It throws BulkSyntaxError. */
export function fileSplitter<State extends string>(frame: FileFrame<State>): JsonSplitter<State> {
  return new JsonSplitter(frame, ITEM_BYTES_MAX, {
    unexpected: (byte, state, line, itemsBefore) => {
      const place = itemsBefore === 0 ? `line ${line}` : `line ${line}, after item ${itemsBefore}`;
      const wanted = byte === null ? frame.wantedAtEnd : frame.wanted[state];
      const hint = itemsBefore === 0 && byte !== null ? `. ${ENCODING_HINT}` : "";
      return new BulkSyntaxError(
        `Cannot read ${place}: ${describe(byte)} is unexpected, want ${wanted}${hint}`,
      );
    },
    tooLong: itemTooLong,
  });
}

export function itemTooLong(line: number): BulkSyntaxError {
  return new BulkSyntaxError(
    `Cannot read the item in line ${line}: it is longer than ${ITEM_BYTES_MAX} bytes`,
  );
}

function describe(byte: number | null): string {
  if (byte === null) return "the end of the file";
  if (byte >= 0x80) return "a non-ASCII character";
  const character = String.fromCharCode(byte);
  return character === "\n" ? "a line break in a string" : JSON.stringify(character);
}
