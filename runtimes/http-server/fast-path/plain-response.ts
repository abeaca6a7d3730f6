/** Encodes small responses for a single write, with the same fields as node:http would send. */
import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import { takeBytes } from "../../system/send-slab.ts";

export interface ResponseParts {
  readonly status: number;
  /** REQUIRES: lower-case names, chosen by the program and never by a client. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string | Uint8Array | ReadableStream<Uint8Array> | null;
}

/** The kernel usually accepts this much in one write. */
const BODY_BYTES_MAX = 32_768;
const PLAIN_LINE = /^[ -~]*\r\n$/;

export class PlainResponses {
  readonly #keepAlive: string;
  /** The last valid line of each field, by name. Most repeat in the next response. */
  readonly #lines = new Map<string, { value: string; text: string }>();
  #second = -1;
  #lastFields = "";

  constructor(keepAliveMs: number) {
    this.#keepAlive = `Connection: keep-alive\r\nKeep-Alive: timeout=${keepAliveMs / 1000}\r\n`;
  }

  /** Null if the response is large, streamed, or has non-ASCII headers. */
  encode({ status, headers, body }: ResponseParts): string | Buffer | null {
    const fields = this.#fieldsOf(headers);
    if (fields === null) return null;
    const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${fields}${this.#closingFields()}`;
    if (status === 204 || status === 304) return `${head}\r\n`;
    const isText = typeof body === "string";
    if (!isText && !(body instanceof Uint8Array)) return null;
    const bytes = isText ? Buffer.byteLength(body) : body.length;
    if (bytes > BODY_BYTES_MAX) return null;
    const whole = `${head}Content-Length: ${bytes}\r\n\r\n`;
    if (isText) return whole + body;
    const response = takeBytes(whole.length + bytes);
    response.write(whole, 0, "latin1");
    response.set(body, whole.length);
    return response;
  }

  /** The head of a long-lived body. Null if it has non-ASCII headers. */
  encodeLiveHead(headers: ResponseParts["headers"]): string | null {
    const fields = this.#fieldsOf(headers);
    if (fields === null) return null;
    return `HTTP/1.1 200 OK\r\n${fields}${this.#closingFields()}Transfer-Encoding: chunked\r\n\r\n`;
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
    const last = this.#lines.get(name);
    if (last?.value === value) return last.text;
    const text = `${name}: ${value}\r\n`;
    if (name === "content-length" || name === "connection" || !PLAIN_LINE.test(text)) return null;
    if (last === undefined) this.#lines.set(name, { value, text });
    else {
      last.value = value;
      last.text = text;
    }
    return text;
  }

  #closingFields(): string {
    const second = Math.floor(Date.now() / 1000);
    if (second !== this.#second) {
      this.#second = second;
      this.#lastFields = `Date: ${new Date(second * 1000).toUTCString()}\r\n${this.#keepAlive}`;
    }
    return this.#lastFields;
  }
}
