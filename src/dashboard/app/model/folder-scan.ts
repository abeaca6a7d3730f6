/** Lists the children of a folder. The API knows no delimiter, so the scan jumps over each subfolder with `start`. */

import { compareBytes, utf8Encode } from "../../../core/base/bytes.ts";
import type { Api } from "../../../http/openapi/api.ts";
import { FOLDER_REQUESTS_MAX, FOLDER_ROWS } from "./limits.ts";

export type ListedKey = Api<"KeyPage">["keys"][number];
export type KeyPage = Pick<Api<"KeyPage">, "keys" | "cursor">;
export type ListQuery = Readonly<Record<"prefix" | "start" | "cursor" | "limit", string>>;

export interface KeySource {
  readonly list: (query: ListQuery) => Promise<KeyPage>;
  /** REQUIRES: printable ASCII characters. */
  readonly delimiters: string;
}

export interface Entry {
  /** A whole key, or a folder's prefix including its delimiter. */
  readonly name: string;
  readonly isFolder: boolean;
  /** For a folder, one of its keys. The folder exists at least as long as that key does. */
  readonly key: ListedKey;
}

/** The order of the store, which differs from that of JavaScript strings above U+FFFF. */
export const compareKeys = (a: string, b: string): number =>
  compareBytes(utf8Encode(a), utf8Encode(b));

/** The child of the folder `prefix` that is the key or contains it. */
export function entryOf(prefix: string, key: ListedKey, delimiters: string): Entry {
  for (let at = prefix.length; at < key.name.length; at++) {
    if (delimiters.includes(key.name.charAt(at)))
      return { name: key.name.slice(0, at + 1), isFolder: true, key };
  }
  return { name: key.name, isFolder: false, key };
}

/** Up to FOLDER_ROWS children that follow `after`. Unless it is complete, the result has at least one. */
export async function scanFolder(
  { list, delimiters }: KeySource,
  prefix: string,
  after: Entry | undefined,
): Promise<{ readonly entries: Entry[]; readonly isComplete: boolean }> {
  const found = new Map<string, Entry>();
  let position = { start: after === undefined ? "" : startAfter(after), cursor: "" };
  for (let requests = 1; ; requests++) {
    const { keys, cursor } = await list({ prefix, ...position, limit: String(2 * FOLDER_ROWS) });
    const page = keys.map((key) => entryOf(prefix, key, delimiters));
    for (const entry of page) if (entry.name !== after?.name) found.set(entry.name, entry);
    const isCut = found.size > FOLDER_ROWS;
    if (isCut || cursor === undefined || (requests >= FOLDER_REQUESTS_MAX && found.size > 0)) {
      return {
        entries: [...found.values()].slice(0, FOLDER_ROWS),
        isComplete: !isCut && cursor === undefined,
      };
    }
    const last = page.at(-1);
    position = last?.isFolder ? { start: startAfter(last), cursor: "" } : { ...position, cursor };
  }
}

/** A key is listed once more, because its successor may be longer than `start` allows. */
function startAfter({ name, isFolder }: Entry): string {
  return isFolder
    ? name.slice(0, -1) + String.fromCharCode(name.charCodeAt(name.length - 1) + 1)
    : name;
}
