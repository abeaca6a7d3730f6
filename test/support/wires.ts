/**
 * Minimal clients for Gyre and NATS KV on a bare socket. The same loop drives them and etcd (bench/load.ts), so that
 * no client library affects the comparison. A request is a few concatenated bytes, and a response is found with a few
 * comparisons. Each connection has one request in flight.
 */

export interface Asked {
  readonly method: "GET" | "PUT" | "POST";
  /** Of the key; over HTTP the whole path. */
  readonly path: string;
  readonly body: string;
}

export interface Wire {
  /** What is sent first. */
  readonly hello: Buffer;
  request(asked: Asked): Buffer;
  /**
   * Consumes the first message, or returns null while it is incomplete. `answered` says whether the request succeeded,
   * and is undefined if the message is not a response. The caller must send `reply` back.
   */
  read(data: Buffer): Read | null;
}

export interface Read {
  readonly bytes: number;
  readonly answered?: boolean;
  readonly reply?: Buffer;
}

export type WireName = "http" | "nats";

/** `id` tells the connections of one server from each other. */
export function openWire(name: WireName, host: string, id: number): Wire {
  switch (name) {
    case "http":
      return httpWire(host);
    case "nats":
      return natsWire(id);
  }
}

/** A longer body is skipped as it arrives, because gathering it would cost the client more than the server. */
const GATHERED_BYTES_MAX = 65_536;

function httpWire(host: string): Wire {
  let answered = false;
  /** What is left of a long body, or of one chunk. */
  let left = 0;
  let hasMoreChunks = false;
  const skipBody = (data: Buffer): Read | null => {
    if (left === 0) {
      const lineEnd = data.indexOf("\r\n");
      if (lineEnd < 0) return null;
      const size = Number.parseInt(data.toString("latin1", 0, lineEnd), 16);
      hasMoreChunks = size > 0;
      left = lineEnd + 2 + size + 2;
    }
    const bytes = Math.min(left, data.length);
    left -= bytes;
    return left > 0 || hasMoreChunks ? { bytes } : { bytes, answered };
  };
  return {
    hello: Buffer.alloc(0),
    request({ method, path, body }) {
      const head = `${method} ${path} HTTP/1.1\r\nHost: ${host}\r\n`;
      const length = method === "GET" ? "" : `Content-Length: ${body.length}\r\n`;
      return Buffer.from(`${head}${length}\r\n${method === "GET" ? "" : body}`, "latin1");
    },
    read(data) {
      if (left > 0 || hasMoreChunks) return skipBody(data);
      const headEnd = data.indexOf("\r\n\r\n");
      if (headEnd < 0) return null;
      const head = data.toString("latin1", 0, headEnd);
      const length = /\r\ncontent-length: (\d+)/i.exec(head)?.[1];
      const bytes = headEnd + 4 + Number(length ?? 0);
      answered = head.startsWith("200", 9) || head.startsWith("204", 9);
      hasMoreChunks = length === undefined && /\r\ntransfer-encoding: chunked/i.test(head);
      if (Number(length) > GATHERED_BYTES_MAX) left = Number(length);
      if (left > 0 || hasMoreChunks) return { bytes: headEnd + 4 };
      return data.length < bytes ? null : { bytes, answered };
    },
  };
}

/** What the bucket of the benchmark is called, and the stream that holds it. */
export const NATS_BUCKET = "bench";
const NATS_STREAM = `KV_${NATS_BUCKET}`;

/**
 * The requests that the official clients send: a put is a message that the stream acknowledges, and a get is a direct
 * get.
 */
function natsWire(id: number): Wire {
  const inbox = `_INBOX.bench.${id}`;
  const options = '{"verbose":false,"pedantic":false,"headers":true,"no_responders":true}';
  return {
    hello: Buffer.from(`CONNECT ${options}\r\nSUB ${inbox} 1\r\n`),
    request({ method, path, body }) {
      const subject = `$KV.${NATS_BUCKET}.${path}`;
      if (method === "PUT") {
        return Buffer.from(`PUB ${subject} ${inbox} ${body.length}\r\n${body}\r\n`, "latin1");
      }
      return Buffer.from(`PUB $JS.API.DIRECT.GET.${NATS_STREAM}.${subject} ${inbox} 0\r\n\r\n`);
    },
    read(data) {
      const lineEnd = data.indexOf("\r\n");
      if (lineEnd < 0) return null;
      const line = data.toString("latin1", 0, lineEnd);
      if (line.startsWith("PING")) return { bytes: lineEnd + 2, reply: Buffer.from("PONG\r\n") };
      if (line.startsWith("-ERR")) throw new Error(`NATS refuses: ${line}`);
      if (!line.startsWith("MSG") && !line.startsWith("HMSG")) return { bytes: lineEnd + 2 };
      const bytes = lineEnd + 2 + Number(line.slice(line.lastIndexOf(" ") + 1)) + 2;
      if (data.length < bytes) return null;
      // A get's response has headers that identify the message or an error. A put's has a stream sequence number or an
      // error.
      const response = data.toString("latin1", lineEnd + 2, bytes);
      const answered = line.startsWith("H")
        ? response.startsWith("NATS/1.0\r\n")
        : response.includes('"seq":');
      return { bytes, answered };
    },
  };
}
