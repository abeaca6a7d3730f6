/**
 * Parses the multipart/form-data body of a put (RFC 7578) as it arrives. `Request.formData` would parse 25 MiB in one
 * turn of the event loop, and decode a part without a file name as text, which damages binary values.
 */
import { byteString, concatBytes, utf8Encode } from "../../core/base/bytes.ts";
import { METADATA_BYTES_MAX } from "../../core/base/limits.ts";
import { Blocks } from "../batch/batch-cutter.ts";
import { badBody } from "./errors.ts";
import { checkSize, metadataOfBytes, shown } from "./rules.ts";

export interface ValueForm {
  readonly value: readonly Uint8Array[];
  readonly valueBytes: number;
  readonly metadata: string | null;
}

const CR = 0x0d;
const DASH = 0x2d;
const LINE_END = utf8Encode("\r\n");
const HEAD_END = utf8Encode("\r\n\r\n");
const HEAD_BYTES_MAX = 4096;
const FORM_TYPE = /^multipart\/form-data\s*(?:;|$)/i;
/** RFC 2046 allows 70 characters, but some clients send more. */
const BOUNDARY = /^[ -~]{1,200}$/;
const PARAMETER = /;[ \t]*([\w*-]+)=(?:"((?:[^"\\]|\\.)*)"|([^;\s]*))/g;
const ENCODED = /^content-transfer-encoding:(?![ \t]*(?:binary|[78]bit)[ \t]*$)/i;

/** Null if the body is not a form. @throws HttpProblem 400 */
export function boundaryOf(contentType: string | null): string | null {
  if (contentType === null || !FORM_TYPE.test(contentType)) return null;
  const boundary = parameterOf(contentType, "boundary");
  if (BOUNDARY.test(boundary)) return boundary;
  throw badBody("Cannot read the form: its Content-Type has no valid boundary");
}

/** Both methods throw HttpProblem 400 or 413. The caller limits the size of the body. */
export class MultipartParser {
  readonly #delimiter: Uint8Array;
  readonly #parts = new Map<string, Blocks>();
  #state: "content" | "head" | "epilogue" = "content";
  /** Null in the preamble. */
  #part: Blocks | null = null;
  /** Bytes that cannot be judged yet. The first delimiter may lack its line end. */
  #rest = LINE_END;

  constructor(boundary: string) {
    this.#delimiter = utf8Encode(`\r\n--${boundary}`);
  }

  /** May keep the chunk. */
  push(chunk: Uint8Array): void {
    if (this.#state === "epilogue") return;
    this.#rest = this.#rest.length === 0 ? chunk : concatBytes(this.#rest, chunk);
    while (this.#state === "content" ? this.#readContent() : this.#readHead());
  }

  end(): ValueForm {
    if (this.#state !== "epilogue") throw badBody("The form ends before its closing boundary");
    const value = this.#parts.get("value");
    if (value === undefined) throw badBody('The form has no part "value"');
    const part = this.#parts.get("metadata");
    checkSize("Metadata", part?.length ?? 0, METADATA_BYTES_MAX);
    const metadata = part === undefined ? null : metadataOfBytes(concatBytes(...part.parts));
    return { value: value.parts, valueBytes: value.length, metadata };
  }

  /** Returns whether it reached a delimiter. */
  #readContent(): boolean {
    const at = find(this.#rest, this.#delimiter);
    const end = at + this.#delimiter.length;
    const isFound = end <= this.#rest.length;
    this.#part?.add(this.#rest.subarray(0, at));
    this.#rest = this.#rest.subarray(isFound ? end : at);
    if (!isFound) return false;
    this.#part?.end();
    this.#state = "head";
    return true;
  }

  /** Returns whether it reached the content of a part. */
  #readHead(): boolean {
    const rest = this.#rest;
    if (rest[0] === DASH && rest[1] === DASH) {
      this.#state = "epilogue";
      return false;
    }
    const at = find(rest, HEAD_END);
    if (at > HEAD_BYTES_MAX) throw badBody(`A part has over ${HEAD_BYTES_MAX} bytes of headers`);
    // Without its empty line, a part would take the next one's content. A delimiter may begin within HEAD_END.
    const reach = at + LINE_END.length + this.#delimiter.length;
    if (reach > rest.length) return false;
    if (find(rest, this.#delimiter) <= at + LINE_END.length) {
      throw badBody("A part of the form has no empty line between its headers and its content");
    }
    const name = partName(byteString(rest.subarray(0, at)));
    if (this.#parts.has(name)) throw badBody(`The form has the part "${name}" twice`);
    this.#part = new Blocks();
    this.#parts.set(name, this.#part);
    this.#rest = rest.subarray(at + HEAD_END.length);
    this.#state = "content";
    return true;
  }
}

/** The first offset where `mark` begins, even if the bytes end inside it; else their length. It must begin with CR. */
function find(bytes: Uint8Array, mark: Uint8Array): number {
  for (let at = bytes.indexOf(CR); at !== -1; at = bytes.indexOf(CR, at + 1)) {
    const length = Math.min(mark.length, bytes.length - at);
    let same = 1;
    while (same < length && bytes[at + same] === mark[same]) same++;
    if (same === length) return at;
  }
  return bytes.length;
}

function partName(head: string): string {
  const [padding = "", ...lines] = head.split("\r\n");
  if (padding.trim() !== "") throw badBody("The form's boundary occurs inside a part");
  if (lines.some((line) => ENCODED.test(line))) {
    throw badBody("Cannot take a Content-Transfer-Encoding: send the part unencoded");
  }
  const disposition = lines.find((line) => /^content-disposition:/i.test(line));
  const name = parameterOf(disposition ?? "", "name");
  if (name === "value" || name === "metadata") return name;
  // Cloudflare's SDK sends an object as one part for each field, which loses the fields' types.
  const advice = name.startsWith("metadata")
    ? "pass the metadata as JSON text, with JSON.stringify"
    : 'want "value" and "metadata"';
  throw badBody(`Cannot take the part "${shown(name)}": ${advice}`);
}

/** "" if the header lacks it. */
function parameterOf(header: string, wanted: string): string {
  for (const [, name, quoted, bare] of header.matchAll(PARAMETER)) {
    if (name?.toLowerCase() === wanted) return quoted ?? bare ?? "";
  }
  return "";
}
