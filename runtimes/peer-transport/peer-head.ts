/** Parses the request and response heads that transport-net.ts and listen-peer.ts write. */

/** Announces on a plain connection that the sender supports TLS. Older nodes ignore it. */
export const TLS_HEADER = "gyre-tls: 1\r\n";
/** Upgrade Required: the request was not processed, and should be sent again over TLS. */
export const WANTS_TLS = 426;
/** In the request for a stream, and in the response that accepts it. */
export const UPGRADE_HEADERS = "connection: upgrade\r\nupgrade: gyre-frames/1\r\n";
export const SWITCHING_PROTOCOLS = 101;

export interface RequestHead {
  readonly path: string;
  readonly auth: string;
  readonly bodyBytes: number;
  readonly keepsConnection: boolean;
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
  const lengths = text.match(/\r\ncontent-length:[^\r]*/gi) ?? [];
  if (lengths.length > 1) return 400;
  const length = lengths[0] === undefined ? "0" : /: *(\d{1,15}) *$/.exec(lengths[0])?.[1];
  if (length === undefined) return 400;
  if (Number(length) > bodyBytesMax) return 413;
  return {
    path: line[2] ?? "",
    auth: /\r\ngyre-auth: *([!-~]*) *(?=\r\n)/i.exec(text)?.[1] ?? "",
    bodyBytes: Number(length),
    keepsConnection: !/\r\nconnection: *close *(?=\r\n)/i.test(text),
    knowsTls: text.includes(TLS_HEADER),
    asksUpgrade: /\r\nupgrade: *gyre-frames\/1 *(?=\r\n)/i.test(text),
  };
}

/** Peers never send obsolete line folding or other interim responses than 101, so neither is supported. */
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
  const length = /\r\ncontent-length: *(\d{1,10})(?=\r\n)/i.exec(text)?.[1];
  return {
    status: Number(status),
    auth: /\r\ngyre-auth: *([!-~]*)(?=\r\n)/i.exec(text)?.[1] ?? "",
    bodyBytes: length === undefined ? 0 : Number(length),
    keepsConnection: length !== undefined && !/\r\nconnection: *close(?=\r\n)/i.test(text),
    offersTls: text.includes(TLS_HEADER),
  };
}
