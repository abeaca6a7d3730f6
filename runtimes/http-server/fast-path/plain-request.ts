/**
 * Recognizes requests that have only one possible interpretation. It rejects nothing: any other request is left to
 * node:http, which implements all of HTTP and its errors.
 */
import type { Buffer } from "node:buffer";

export interface PlainRequest {
  readonly method: string;
  readonly target: string;
  /** By lower-case name. */
  readonly headers: Readonly<Record<string, string | undefined>>;
  readonly headBytes: number;
  readonly bodyBytes: number;
}

/** Well below the limits of node:http, so that it alone enforces them. */
const HEAD_BYTES_MAX = 12_288;
const BODY_BYTES_MAX = 32_768;

/** A target without "\" or "#", then up to 64 ASCII fields with one space after the colon and none trailing. */
const HEAD =
  /^(?:GET|PUT|DELETE|POST) \/[!$-[\]-~]* HTTP\/1\.1\r\n(?:[A-Za-z0-9-]+: [!-~][ -~]*(?<! )\r\n){1,64}$/;
const LENGTH = /^(?:0|[1-9]\d{0,4})$/;
const VERSION = " HTTP/1.1\r\n";

/** Parses the first request. Null if it is not plain or its head is incomplete. The body may still be missing. */
export function readPlainRequest(bytes: Buffer): PlainRequest | null {
  const end = bytes.indexOf("\r\n\r\n", 0, "latin1");
  if (end < 0 || end > HEAD_BYTES_MAX) return null;
  const head = bytes.toString("latin1", 0, end + 2);
  if (!HEAD.test(head)) return null;
  const method = head.slice(0, head.indexOf(" "));
  const targetEnd = head.indexOf(" ", method.length + 1);
  const headers = readFields(head, targetEnd + VERSION.length);
  if (headers === null) return null;
  const length = headers["content-length"];
  const isCounted = method === "PUT" ? LENGTH.test(length ?? "") : (length ?? "0") === "0";
  const bodyBytes = Number(length ?? 0);
  if (!isCounted || bodyBytes > BODY_BYTES_MAX) return null;
  const target = head.slice(method.length + 1, targetEnd);
  return { method, target, headers, headBytes: end + 4, bodyBytes };
}

/** Null if a field is repeated or affects the connection. */
function readFields(head: string, from: number): PlainRequest["headers"] | null {
  const headers: Record<string, string> = {};
  for (let at = from; at < head.length; ) {
    const colon = head.indexOf(":", at);
    const end = head.indexOf("\r", colon);
    const name = head.slice(at, colon).toLowerCase();
    const value = head.slice(colon + 2, end);
    if (name in headers || changesConnection(name, value)) return null;
    headers[name] = value;
    at = end + 2;
  }
  return headers;
}

function changesConnection(name: string, value: string): boolean {
  switch (name) {
    case "connection":
      return value.toLowerCase() !== "keep-alive";
    case "transfer-encoding":
    case "expect":
    case "upgrade":
    case "proxy-connection":
      return true;
    default:
      return false;
  }
}
