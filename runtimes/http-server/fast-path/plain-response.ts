/** Encodes responses for a single write, with the same fields as node:http would send. */
import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import { isBytes } from "../../../src/core/base/bytes.ts";
import { takeBytes } from "../../system/send-slab.ts";

export interface ResponseParts {
  readonly status: number;
  /** REQUIRES: lower-case names, chosen by the program and never by a client. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null;
}

/** A longer body is written beside its head, without a copy. */
const COPIED_BYTES_MAX = 32_768;
/** Two pieces of a large value: as much as a stream holds for a slow client. */
const BODY_BYTES_MAX = 524_288;
const NOT_PLAIN = /[^ -~]/;

/**
 * The last valid value of a field. A write costs more for each piece that its text was concatenated from, so what
 * repeats is made one piece with `join`.
 */
interface Field {
  /** The end of the previous line, the name and the colon. */
  readonly start: string;
  value: string;
  /** `start` and `value`, once the value has repeated. */
  line: string | null;
}

export class PlainResponses {
  readonly #keepAlive: string;
  /** By name. Most values repeat in the next response. */
  readonly #fields = new Map<string, Field>();
  #second = -1;
  #lastFields = "";

  constructor(keepAliveMs: number) {
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${keepAliveMs / 1000}\r\n`;
  }

  /** Null if the response is large, streamed, or has non-ASCII headers. */
  encode({
    status,
    headers,
    body,
  }: ResponseParts): string | Buffer | [head: string, body: Uint8Array] | null {
    const fields = this.#fieldsOf(headers);
    if (fields === null) return null;
    const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}${fields}${this.#closingFields()}`;
    if (status === 204 || status === 304) return `${head}\r\n`;
    const isText = typeof body === "string";
    if (!isText && !isBytes(body)) return null;
    const bytes = isText ? Buffer.byteLength(body) : body.length;
    if (bytes > (isText ? COPIED_BYTES_MAX : BODY_BYTES_MAX)) return null;
    const whole = `${head}Content-Length: ${bytes}\r\n\r\n`;
    if (isText) return whole + body;
    if (bytes > COPIED_BYTES_MAX) return [whole, body];
    const response = takeBytes(whole.length + bytes);
    response.write(whole, 0, "latin1");
    response.set(body, whole.length);
    return response;
  }

  /** The head of a long-lived body. Null if it has non-ASCII headers. */
  encodeLiveHead(headers: ResponseParts["headers"]): string | null {
    const fields = this.#fieldsOf(headers);
    if (fields === null) return null;
    return `HTTP/1.1 200 OK${fields}${this.#closingFields()}Transfer-Encoding: chunked\r\n\r\n`;
  }

  #fieldsOf(headers: ResponseParts["headers"]): string | null {
    let fields = "";
    for (const name in headers) {
      const line = this.#lineOf(name, headers[name] as string);
      if (line === null) return null;
      fields += line;
    }
    return fields;
  }

  #lineOf(name: string, value: string): string | null {
    let field = this.#fields.get(name);
    if (field === undefined) {
      if (name === "content-length" || name === "connection") return null;
      field = { start: ["\r\n", name, ": "].join(""), value: "", line: null };
      this.#fields.set(name, field);
    }
    if (field.value === value) {
      field.line ??= [field.start, value].join("");
      return field.line;
    }
    if (NOT_PLAIN.test(value)) return null;
    field.value = value;
    field.line = null;
    return field.start + value;
  }

  #closingFields(): string {
    const second = Math.floor(Date.now() / 1000);
    if (second !== this.#second) {
      this.#second = second;
      const date = new Date(second * 1000).toUTCString();
      this.#lastFields = ["\r\nDate: ", date, "\r\n", this.#keepAlive].join("");
    }
    return this.#lastFields;
  }
}
