/**
 * Lists a backup's large values with their hashes, in `sha256sum` format. The list is separate from the manifest
 * because it can have 100,000 entries, and the manifest is sent in an HTTP response.
 */
import { utf8Decode, utf8Encode } from "../../core/base/bytes.ts";
import { isLargeName } from "../../core/records/large-value.ts";
import type { Files } from "../../env/files.ts";
import { DataDirectoryError } from "./data-directory-error.ts";
import { VALUES_DIRECTORY } from "./values-directory.ts";

export const VALUE_LIST_FILE = "values.sha256";

const LINE = /^([0-9a-f]{64}) {2}values\/([0-9a-f]{24})\n$/;
const LINE_BYTES = 98;
/** Nearly 1 MiB per read or write, which blocks the event loop. */
const LINES_AT_ONCE = 10_000;

export interface ListedValue {
  readonly name: string;
  /** The file's hash, in hex. */
  readonly sha256: string;
}

export class ValueListWriter {
  readonly #files: Files;
  readonly #path: string;
  #lines: string[] = [];

  /** REQUIRES: no file exists at `path`. */
  constructor(files: Files, path: string) {
    this.#files = files;
    this.#path = path;
  }

  add({ name, sha256 }: ListedValue): void {
    this.#lines.push(`${sha256}  ${VALUES_DIRECTORY}/${name}\n`);
    if (this.#lines.length >= LINES_AT_ONCE) this.#write();
  }

  /** Resolves once the list is durable. An empty list has no file. */
  async end(): Promise<void> {
    this.#write();
    if (this.#files.exists(this.#path)) await this.#files.syncAsync(this.#path);
  }

  #write(): void {
    if (this.#lines.length === 0) return;
    this.#files.append(this.#path, utf8Encode(this.#lines.join("")));
    this.#lines = [];
  }
}

/** @throws DataDirectoryError if the file is malformed. */
export function* readValueList(files: Files, path: string): Iterable<ListedValue> {
  const bytesAtOnce = LINES_AT_ONCE * LINE_BYTES;
  for (let at = 0; ; at += bytesAtOnce) {
    const bytes = files.readPart(path, at, bytesAtOnce) ?? new Uint8Array(0);
    for (let from = 0; from < bytes.length; from += LINE_BYTES) {
      const line = utf8Decode(bytes.subarray(from, from + LINE_BYTES));
      const [, sha256 = "", name = ""] = LINE.exec(line) ?? [];
      // The name becomes a path.
      if (!isLargeName(name)) {
        throw new DataDirectoryError(`Cannot parse ${path}: it is not a list of values`);
      }
      yield { name, sha256 };
    }
    if (bytes.length < bytesAtOnce) return;
  }
}
