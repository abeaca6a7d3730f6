/**
 * Many concurrent gRPC calls on one HTTP/2 connection, with compressed headers, as etcd's own clients send them. The
 * server then reads and writes many calls at a time, which costs it much less than a connection for each.
 *
 * A session does no I/O: its owner feeds it what arrives, and sends what `takeOutput` returns.
 */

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
export const END_STREAM = 1;
export const FIRST_WINDOW = 65_535;
const ACK = 1;
const END_HEADERS = 4;
const LARGEST_WINDOW = 2 ** 31 - 1;
const FRAME_BYTES_MAX = 16_384;
const INITIAL_WINDOW_SETTING = 4;
const CANCEL = 8;
/** A flag for compression, and the length of the message. */
const GRPC_PREFIX_BYTES = 5;
/** Of HPACK (RFC 7541): `:method POST` and `:scheme http` in the static table, and the dynamic table's newest entry. */
const POST_OVER_HTTP = [0x83, 0x86];
const NEWEST_ENTRY = 62;
const INDEXED = 0x80;
const ADDED_TO_TABLE = 0x40;
const EMPTY = Buffer.alloc(0);

export interface Listener {
  /** Gets each response. Without it they are skipped, because gathering a long one costs the client more than etcd. */
  readonly onMessage?: ((message: Buffer) => void) | undefined;
  /** Not called after `cancel`. */
  onEnd(hasSucceeded: boolean): void;
}

interface Call {
  readonly listener: Listener;
  unsent: Buffer;
  /** Whether the request ends with `unsent`. */
  isComplete: boolean;
  /** The stream's window updates, less what it has sent. */
  credit: number;
  /** The start of the next message. */
  unread: Buffer;
  hasResponse: boolean;
}

export class EtcdSession {
  readonly #host: string;
  /** By stream. */
  readonly #calls = new Map<number, Call>();
  /** The calls that wait for a flow control window, oldest first. */
  readonly #blocked = new Map<number, Call>();
  /** The values of the headers in the server's dynamic table, newest first. So few that it evicts none. */
  readonly #table: string[] = [];
  readonly #output: Buffer[];
  #input: Buffer = EMPTY;
  #nextStream = 1;
  #connectionWindow = FIRST_WINDOW;
  #initialWindow = FIRST_WINDOW;
  /** Since the last update of our connection's window. A stream keeps its first window, and so stalls after 2 GiB. */
  #receivedBytes = 0;

  constructor(host: string) {
    this.#host = host;
    const setting = Buffer.concat([
      Buffer.from([0, INITIAL_WINDOW_SETTING]),
      uint32(LARGEST_WINDOW),
    ]);
    this.#output = [
      Buffer.from("PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"),
      frame(FRAME.settings, 0, 0, setting),
      frame(FRAME.windowUpdate, 0, 0, uint32(LARGEST_WINDOW - FIRST_WINDOW)),
    ];
  }

  /** Begins a call, and returns its stream. */
  open(path: string, listener: Listener): number {
    const stream = this.#nextStream;
    this.#nextStream += 2;
    this.#calls.set(stream, {
      listener,
      unsent: EMPTY,
      isComplete: false,
      credit: 0,
      unread: EMPTY,
      hasResponse: false,
    });
    const headers = Buffer.from([
      ...POST_OVER_HTTP,
      ...this.#header(":path", path),
      ...this.#header(":authority", this.#host),
      ...this.#header("content-type", "application/grpc"),
      ...this.#header("te", "trailers"),
    ]);
    this.#output.push(frame(FRAME.headers, END_HEADERS, stream, headers));
    return stream;
  }

  /** Sends a message of these fields, unless the call has ended. Only a watch sends more than one. */
  send(stream: number, fields: readonly Buffer[], isLast: boolean): void {
    const call = this.#calls.get(stream);
    if (call === undefined) return;
    const prefix = Buffer.alloc(GRPC_PREFIX_BYTES);
    const bytes = fields.reduce((sum, { length }) => sum + length, 0);
    prefix.writeUInt32BE(bytes, 1);
    call.unsent = Buffer.concat([call.unsent, prefix, ...fields]);
    call.isComplete = isLast;
    this.#blocked.set(stream, call);
    this.#sendData();
  }

  /** Gives up a call, as etcd's clients do at their deadline. The connection stays open. */
  cancel(stream: number): void {
    this.#blocked.delete(stream);
    if (this.#calls.delete(stream))
      this.#output.push(frame(FRAME.resetStream, 0, stream, uint32(CANCEL)));
  }

  /** Fails every call, because the connection is lost. */
  abort(): void {
    for (const stream of [...this.#calls.keys()]) this.#end(stream, false);
  }

  /** Calls the listeners. The caller may reuse `chunk` afterwards. @throws Error if the server ends the connection */
  receive(chunk: Buffer): void {
    let data = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    while (data.length >= FRAME_HEAD_BYTES) {
      const bytes = FRAME_HEAD_BYTES + data.readUIntBE(0, 3);
      if (data.length < bytes) break;
      const payload = data.subarray(FRAME_HEAD_BYTES, bytes);
      this.#handle(data.readUInt8(3), data.readUInt8(4), data.readUInt32BE(5), payload);
      data = data.subarray(bytes);
    }
    this.#input = data.length === 0 ? EMPTY : Buffer.from(data);
  }

  takeOutput(): Buffer {
    return Buffer.concat(this.#output.splice(0));
  }

  /** Spells a header out once, and afterwards names its entry in the table (RFC 7541, sections 6.2.1 and 6.1). */
  #header(name: string, value: string): number[] {
    const age = this.#table.indexOf(value);
    if (age >= 0) return [INDEXED | (NEWEST_ENTRY + age)];
    this.#table.unshift(value);
    return [ADDED_TO_TABLE, name.length, ...Buffer.from(name), value.length, ...Buffer.from(value)];
  }

  #handle(type: number, flags: number, stream: number, payload: Buffer): void {
    const call = this.#calls.get(stream);
    switch (type) {
      case FRAME.data:
        if (call !== undefined) deliver(call, payload);
        this.#receivedBytes += payload.length;
        if (this.#receivedBytes < LARGEST_WINDOW / 2) return;
        this.#output.push(frame(FRAME.windowUpdate, 0, 0, uint32(this.#receivedBytes)));
        this.#receivedBytes = 0;
        return;
      case FRAME.headers:
        // A failed gRPC call ends without a message.
        if ((flags & END_STREAM) !== 0) this.#end(stream, call?.hasResponse === true);
        return;
      case FRAME.resetStream:
        this.#end(stream, false);
        return;
      case FRAME.windowUpdate:
        if (stream === 0) this.#connectionWindow += payload.readUInt32BE(0);
        else if (call !== undefined) call.credit += payload.readUInt32BE(0);
        this.#sendData();
        return;
      case FRAME.settings:
        if ((flags & ACK) === 0) this.#apply(payload);
        return;
      case FRAME.ping:
        if ((flags & ACK) === 0) this.#output.push(frame(type, ACK, 0, payload));
        return;
      case FRAME.goAway:
        throw new Error(`etcd ends the connection: ${payload.toString("latin1", 8)}`);
    }
  }

  #apply(settings: Buffer): void {
    for (let at = 0; at < settings.length; at += 6) {
      if (settings.readUInt16BE(at) === INITIAL_WINDOW_SETTING)
        this.#initialWindow = settings.readUInt32BE(at + 2);
    }
    this.#output.push(frame(FRAME.settings, ACK, 0, EMPTY));
    this.#sendData();
  }

  #end(stream: number, hasSucceeded: boolean): void {
    const call = this.#calls.get(stream);
    this.#calls.delete(stream);
    this.#blocked.delete(stream);
    call?.listener.onEnd(hasSucceeded);
  }

  /** Sends what the windows of the connection and of each stream allow (RFC 9113, section 6.9). */
  #sendData(): void {
    for (const [stream, call] of this.#blocked) {
      // Under overload, thousands of calls wait.
      if (this.#connectionWindow === 0) return;
      for (;;) {
        const window = Math.min(this.#connectionWindow, this.#initialWindow + call.credit);
        const bytes = Math.min(call.unsent.length, FRAME_BYTES_MAX, window);
        if (bytes <= 0) break;
        const flags = call.isComplete && bytes === call.unsent.length ? END_STREAM : 0;
        this.#output.push(frame(FRAME.data, flags, stream, call.unsent.subarray(0, bytes)));
        call.unsent = call.unsent.subarray(bytes);
        call.credit -= bytes;
        this.#connectionWindow -= bytes;
      }
      if (call.unsent.length === 0) this.#blocked.delete(stream);
    }
  }
}

/** A frame may hold several messages, or a part of one. */
function deliver(call: Call, payload: Buffer): void {
  call.hasResponse = true;
  const { onMessage } = call.listener;
  if (onMessage === undefined) return;
  let data = Buffer.concat([call.unread, payload]);
  while (data.length >= GRPC_PREFIX_BYTES) {
    const bytes = GRPC_PREFIX_BYTES + data.readUInt32BE(1);
    if (data.length < bytes) break;
    onMessage(data.subarray(GRPC_PREFIX_BYTES, bytes));
    data = data.subarray(bytes);
  }
  call.unread = data;
}

export function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(FRAME_HEAD_BYTES);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
