/** Parses the request and response heads that transport-net.ts and listen-peer.ts write. */

/** Announces on a plain connection that the sender supports TLS. */
export const TLS_HEADER = "gyre-tls: 1\r\n";
/** Upgrade Required: the request was not processed, and should be sent again over TLS. */
export const WANTS_TLS = 426;
/** RFC 9110, 7.8 requires them with that status. */
export const WANTS_TLS_HEADERS = "connection: upgrade\r\nupgrade: TLS/1.3, HTTP/1.1\r\n";
/** In the request for a stream, and in the response that accepts it. */
export const UPGRADE_HEADERS = "connection: upgrade\r\nupgrade: gyre-frames/1\r\n";
export const SWITCHING_PROTOCOLS = 101;
/**
 * A listener that stops sends this interim response on each idle connection. An idle caller then closes the connection,
 * and one whose request is on its way reads on. It says nothing about any request, so it needs no authentication.
 */
export const CLOSING_NOTICE = "HTTP/1.1 100 \r\n\r\n";
/** A longer head ends its connection without being parsed. */
export const HEAD_BYTES_MAX = 16_384;

/** A first line, then fields without folding or control characters (RFC 9112, 5). Others are ambiguous. */
const WELL_FORMED = /^.*\r\n(?:[\w!#$%&'*+.^`|~-]+:[\t -~\x80-\xff]*\r\n)*$/;
const AUTH = /\r\ngyre-auth: *([!-~]+) *\r/i;
const CLOSES = /\r\nconnection:(?:.*,)?[ \t]*close[ \t]*[,\r]/i;
const TLS_LINE = `\n${TLS_HEADER}`;

export interface RequestHead extends Pick<ResponseHead, "auth" | "bodyBytes" | "keepsConnection"> {
  readonly path: string;
  readonly knowsTls: boolean;
  /** False if a proxy has removed the header. */
  readonly asksUpgrade: boolean;
}

/** `text` ends with CRLF. Returns the head, or the status with which to reject it. */
export function parseHead(text: string, bodyBytesMax: number): RequestHead | number {
  const line = /^([A-Z]+) (\/[!-~]*) HTTP\/1\.1\r\n/.exec(text);
  if (line === null) return 400;
  if (line[1] !== "POST") return 405;
  if (/\r\ntransfer-encoding:/i.test(text)) return 411;
  const length = lengthOf(text);
  if (length === "malformed") return 400;
  const bodyBytes = length ?? 0;
  if (bodyBytes > bodyBytesMax) return 413;
  return {
    path: line[2] ?? "",
    auth: AUTH.exec(text)?.[1] ?? "",
    bodyBytes,
    keepsConnection: !CLOSES.test(text),
    knowsTls: text.includes(TLS_LINE),
    asksUpgrade: /\r\nupgrade: *gyre-frames\/1 *(?=\r\n)/i.test(text),
  };
}

/** Obsolete line folding is not supported, nor are interim responses other than 101 and CLOSING_NOTICE. */
export interface ResponseHead {
  readonly status: number;
  readonly auth: string;
  readonly bodyBytes: number;
  /** False without a length, where the body ends with the connection. Only foreign servers do that; it is ignored. */
  readonly keepsConnection: boolean;
  /** The listener accepts TLS too, or only TLS (WANTS_TLS). */
  readonly offersTls: boolean;
}

export function parseResponseHead(text: string): ResponseHead | undefined {
  const status = /^HTTP\/1\.1 (101|[2-5]\d\d)(?: |\r\n)/.exec(text)?.[1];
  if (status === undefined || /\r\ntransfer-encoding:/i.test(text)) return undefined;
  const length = lengthOf(text);
  if (length === "malformed") return undefined;
  return {
    status: Number(status),
    auth: AUTH.exec(text)?.[1] ?? "",
    bodyBytes: length ?? 0,
    keepsConnection: length !== null && !CLOSES.test(text),
    offersTls: text.includes(TLS_LINE),
  };
}

/** Null if the head announces none. */
function lengthOf(text: string): number | null | "malformed" {
  if (!WELL_FORMED.test(text)) return "malformed";
  const fields = text.match(/\r\ncontent-length:.*/gi);
  if (fields === null) return null;
  const digits = /^[^:]+: *(\d{1,15}) *$/.exec(fields[0])?.[1];
  return digits === undefined || fields.length > 1 ? "malformed" : Number(digits);
}
