/**
 * Minimal clients for Gyre, etcd and NATS KV on a bare socket. The same loop drives all three (bench/load.ts), so that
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

export type WireName = "http" | "etcd" | "etcd-txn" | "etcd-increment" | "etcd-json" | "nats";

/** `id` tells the connections of one server from each other. */
export function openWire(name: WireName, host: string, id: number): Wire {
  switch (name) {
    case "http":
      return httpWire(host);
    case "etcd":
      return etcdWire(host);
    case "etcd-txn":
      return etcdTxnWire(host);
    case "etcd-increment":
      return etcdIncrementWire(host);
    case "etcd-json":
      return etcdJsonWire(host);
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

/** etcd as `fetch` reaches it: by its JSON gateway. */
function etcdJsonWire(host: string): Wire {
  return {
    ...httpWire(host),
    request({ method, path, body }) {
      const isPut = method === "PUT";
      const json = `{"key":"${btoa(path)}"${isPut ? `,"value":"${btoa(body)}"` : ""}}`;
      const head = `POST /v3/kv/${isPut ? "put" : "range"} HTTP/1.1\r\nHost: ${host}\r\n`;
      return Buffer.from(`${head}Content-Length: ${json.length}\r\n\r\n${json}`, "latin1");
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

/** Of HTTP/2 (RFC 9113, sections 4.1 and 6). */
export const FRAME = {
  data: 0,
  headers: 1,
  resetStream: 3,
  settings: 4,
  ping: 6,
  goAway: 7,
  windowUpdate: 8,
} as const;
export const FRAME_HEAD_BYTES = 9;
export const GRPC_PREFIX_BYTES = 5;
export const END_STREAM = 1;
export const ACK = 1;
export const END_HEADERS = 4;
export const LARGEST_WINDOW = 2 ** 31 - 1;
export const FIRST_WINDOW = 65_535;
export const FRAME_BYTES_MAX = 16_384;
export const INITIAL_WINDOW_SETTING = 4;

export function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

/** A length-prefixed string. The length must fit into seven bits. */
export function short(text: string): Buffer {
  if (text.length > 127) throw new Error(`Longer than 127 bytes: ${text}`);
  return Buffer.concat([Buffer.from([text.length]), Buffer.from(text, "latin1")]);
}

/**
 * The headers of a gRPC call, without compression: names by their number in the static table of HPACK (RFC 7541,
 * appendix A).
 */
function grpcHeaders(host: string, path: string): Buffer {
  return Buffer.concat([
    Buffer.from([0x83, 0x86]), // :method POST, :scheme http
    ...[Buffer.from([0x04]), short(path), Buffer.from([0x01]), short(host)],
    ...[Buffer.from([0x0f, 0x10]), short("application/grpc")],
    ...[Buffer.from([0x00]), short("te"), short("trailers")],
  ]);
}

function varint(value: number): number[] {
  return value < 128 ? [value] : [128 | (value % 128), ...varint(Math.floor(value / 128))];
}

/** A field of a protobuf message. */
export function field(number: number, value: number | string | readonly Buffer[]): Buffer {
  if (typeof value === "number") return Buffer.from([number << 3, ...varint(value)]);
  const bytes = typeof value === "string" ? Buffer.from(value, "latin1") : Buffer.concat(value);
  return Buffer.concat([Buffer.from([(number << 3) | 2, ...varint(bytes.length)]), bytes]);
}

/** Follows field numbers into a protobuf message, to an integer. An absent field is 0. */
function integerAt(message: Buffer, [wanted, ...rest]: readonly number[]): number {
  let at = 0;
  const next = (): number => {
    const byte = message[at++] ?? 0;
    return byte < 128 ? byte : byte - 128 + 128 * next();
  };
  while (at < message.length) {
    const [tag, value] = [next(), next()];
    const isNested = (tag & 7) === 2;
    if (tag >> 3 === wanted) {
      return isNested ? integerAt(message.subarray(at, at + value), rest) : value;
    }
    if (isNested) at += value;
  }
  return 0;
}

/** etcd's own protocol, gRPC over HTTP/2. Its JSON gateway would make the server call itself for each request. */
function etcdWire(host: string): Wire {
  const put = grpcHeaders(host, "/etcdserverpb.KV/Put");
  const range = grpcHeaders(host, "/etcdserverpb.KV/Range");
  // Both messages have the key as field 1, a put the value as field 2 (rpc.proto).
  return grpcWire(({ method, path, body }) =>
    method === "PUT" ? [put, field(1, path), field(2, body)] : [range, field(1, path)],
  );
}

/** Watches the keys that begin with the request's path. It sends one request, and `onMessage` gets each response. */
export function etcdWatchWire(host: string, onMessage: (response: Buffer) => void): Wire {
  const headers = grpcHeaders(host, "/etcdserverpb.Watch/Watch");
  return grpcWire(
    ({ path }) => [headers, field(1, [field(1, path), field(2, `${path}\xff`)])],
    (response) => {
      onMessage(response);
      return true;
    },
  );
}

/** Of a comparison in a transaction (rpc.proto). */
const EQUAL = 0;
const LESS = 2;

/** The fields of a transaction that puts the value if the key's version compares so, and otherwise gets the key. */
function transaction(key: string, relation: number, version: number, value: string): Buffer[] {
  return [
    field(1, [field(1, relation), field(3, key), field(4, version)]),
    field(2, [field(2, [field(1, key), field(2, value)])]),
    field(3, [field(1, [field(1, key)])]),
  ];
}

/** Puts in transactions whose comparison always holds: compare-and-swap at its best. */
function etcdTxnWire(host: string): Wire {
  const headers = grpcHeaders(host, "/etcdserverpb.KV/Txn");
  return grpcWire(({ path, body }) => [headers, ...transaction(path, LESS, 2 ** 40, body)]);
}

/**
 * Increments one key by compare-and-swap. The number equals the key's version. A lost race counts as a failure, and
 * returns the version for the next attempt, so that each attempt is one request.
 */
function etcdIncrementWire(host: string): Wire {
  const headers = grpcHeaders(host, "/etcdserverpb.KV/Txn");
  let version = 0;
  return grpcWire(
    ({ path }) => [headers, ...transaction(path, EQUAL, version, String(version + 1))],
    (response) => {
      const hasSucceeded = integerAt(response, [2]) === 1;
      // responses, response_range, kvs, version
      version = hasSucceeded ? version + 1 : integerAt(response, [3, 1, 2, 4]);
      return hasSucceeded;
    },
  );
}

/** Flow control for one request at a time (RFC 9113, section 6.9). Each method returns the frames to send now. */
class DataSender {
  #stream = 0;
  #unsent: Buffer = Buffer.alloc(0);
  #connectionWindow = FIRST_WINDOW;
  #initialWindow = FIRST_WINDOW;
  /** The stream's updates, less what it has sent. */
  #streamCredit = 0;

  begin(stream: number, message: Buffer): Buffer {
    this.#stream = stream;
    this.#unsent = message;
    this.#streamCredit = 0;
    return this.#frames();
  }

  widen(stream: number, bytes: number): Buffer {
    if (stream === 0) this.#connectionWindow += bytes;
    else if (stream === this.#stream) this.#streamCredit += bytes;
    return this.#frames();
  }

  apply(settings: Buffer): Buffer {
    for (let at = 0; at < settings.length; at += 6) {
      if (settings.readUInt16BE(at) === INITIAL_WINDOW_SETTING)
        this.#initialWindow = settings.readUInt32BE(at + 2);
    }
    return this.#frames();
  }

  #frames(): Buffer {
    const frames: Buffer[] = [];
    for (;;) {
      const window = Math.min(this.#connectionWindow, this.#initialWindow + this.#streamCredit);
      const bytes = Math.min(this.#unsent.length, FRAME_BYTES_MAX, window);
      if (bytes <= 0) return Buffer.concat(frames);
      const flags = bytes === this.#unsent.length ? END_STREAM : 0;
      frames.push(frame(FRAME.data, flags, this.#stream, this.#unsent.subarray(0, bytes)));
      this.#unsent = this.#unsent.subarray(bytes);
      this.#connectionWindow -= bytes;
      this.#streamCredit -= bytes;
    }
  }
}

/** `call` gives the headers, followed by the fields of the message. */
function grpcWire(
  call: (asked: Asked) => readonly [Buffer, ...Buffer[]],
  isSuccess: (response: Buffer) => boolean = () => true,
): Wire {
  const window = Buffer.alloc(4);
  window.writeUInt32BE(LARGEST_WINDOW - 65_535);
  // Disable the dynamic header table. Responses can be classified without decoding their headers.
  // The second setting gives each stream the largest window.
  const settings = frame(FRAME.settings, 0, 0, Buffer.from("00010000000000047fffffff", "hex"));
  const sender = new DataSender();
  let stream = -1;
  let hasSucceeded = false;
  return {
    hello: Buffer.concat([
      Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
      ...[settings, frame(8, 0, 0, window)],
    ]),
    request(asked) {
      stream += 2;
      hasSucceeded = false;
      const [headers, ...fields] = call(asked);
      const message = Buffer.concat([Buffer.alloc(GRPC_PREFIX_BYTES), ...fields]);
      message.writeUInt32BE(message.length - GRPC_PREFIX_BYTES, 1);
      return Buffer.concat([
        frame(FRAME.headers, END_HEADERS, stream, headers),
        sender.begin(stream, message),
      ]);
    },
    read(data) {
      if (data.length < FRAME_HEAD_BYTES) return null;
      const bytes = FRAME_HEAD_BYTES + data.readUIntBE(0, 3);
      if (data.length < bytes) return null;
      const [type, flags = 0] = [data[3], data[4]];
      switch (type) {
        case FRAME.data:
          hasSucceeded = isSuccess(data.subarray(FRAME_HEAD_BYTES + GRPC_PREFIX_BYTES, bytes));
          return { bytes };
        case FRAME.headers:
          // A failed gRPC call ends without a message.
          return (flags & END_STREAM) === 0 ? { bytes } : { bytes, answered: hasSucceeded };
        case FRAME.windowUpdate: {
          const reply = sender.widen(data.readUInt32BE(5), data.readUInt32BE(FRAME_HEAD_BYTES));
          return reply.length === 0 ? { bytes } : { bytes, reply };
        }
        case FRAME.resetStream:
          return { bytes, answered: false };
        case FRAME.settings:
        case FRAME.ping: {
          if ((flags & ACK) !== 0) return { bytes };
          const payload = data.subarray(FRAME_HEAD_BYTES, bytes);
          if (type === FRAME.ping) return { bytes, reply: frame(type, ACK, 0, payload) };
          const ack = frame(type, ACK, 0, Buffer.alloc(0));
          return { bytes, reply: Buffer.concat([ack, sender.apply(payload)]) };
        }
        case FRAME.goAway:
          throw new Error(`etcd ends the connection: ${data.toString("latin1", 17, bytes)}`);
        default:
          return { bytes };
      }
    },
  };
}
