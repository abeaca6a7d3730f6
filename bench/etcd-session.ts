/**
 * Many concurrent gRPC calls on one HTTP/2 connection, with compressed headers, as etcd's own clients send them. The
 * server then reads and writes many calls at a time, which costs it much less than a connection for each.
 *
 * A session does no I/O: its owner feeds it what arrives, and sends what `takeOutput` returns.
 */
import {
  ACK,
  type Asked,
  END_HEADERS,
  END_STREAM,
  FIRST_WINDOW,
  FRAME,
  FRAME_BYTES_MAX,
  FRAME_HEAD_BYTES,
  field,
  frame,
  GRPC_PREFIX_BYTES,
  INITIAL_WINDOW_SETTING,
  LARGEST_WINDOW,
  short,
} from "../test/support/wires.ts";

/** Of a get. A serializable one is served by the asked member alone, and may be stale. */
export type EtcdReads = "linearizable" | "serializable";

/** RangeRequest.serializable (rpc.proto). */
const SERIALIZABLE_FIELD = 7;
/** :method POST and :scheme http from the static table, then the four entries that the first call has added. */
const INDEXED_HEADERS = Buffer.from([0x83, 0x86, 0xc1, 0xc0, 0xbf, 0xbe]);

interface Call {
  readonly stream: number;
  readonly done: (ok: boolean) => void;
  unsent: Buffer;
  /** The stream's window updates, less what it has sent. */
  credit: number;
  hasResponse: boolean;
}

export class EtcdSession {
  readonly #method: Asked["method"];
  readonly #reads: EtcdReads;
  readonly #calls = new Map<number, Call>();
  /** The calls that wait for a flow control window, oldest first. */
  readonly #blocked = new Set<Call>();
  #headers: Buffer;
  #output: Buffer[];
  #input: Buffer = Buffer.alloc(0);
  #nextStream = 1;
  #connectionWindow = FIRST_WINDOW;
  #initialWindow = FIRST_WINDOW;
  /** Since the last update of our connection's window. */
  #receivedBytes = 0;

  /** All calls of a session have the same method. */
  constructor(host: string, method: Asked["method"], reads: EtcdReads) {
    this.#method = method;
    this.#reads = reads;
    this.#headers = firstHeaders(host, `/etcdserverpb.KV/${method === "PUT" ? "Put" : "Range"}`);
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

  call(key: string, value: string, done: (ok: boolean) => void): void {
    const fields = [field(1, key)];
    if (this.#method === "PUT") fields.push(field(2, value));
    else if (this.#reads === "serializable") fields.push(field(SERIALIZABLE_FIELD, 1));
    const unsent = Buffer.concat([Buffer.alloc(GRPC_PREFIX_BYTES), ...fields]);
    unsent.writeUInt32BE(unsent.length - GRPC_PREFIX_BYTES, 1);
    const call = { stream: this.#nextStream, done, unsent, credit: 0, hasResponse: false };
    this.#nextStream += 2;
    this.#calls.set(call.stream, call);
    this.#output.push(frame(FRAME.headers, END_HEADERS, call.stream, this.#headers));
    this.#headers = INDEXED_HEADERS;
    this.#blocked.add(call);
    this.#sendData();
  }

  /** Calls `done` of each call that ends. @throws Error if the server ends the connection */
  receive(chunk: Buffer): void {
    let data = this.#input.length === 0 ? chunk : Buffer.concat([this.#input, chunk]);
    while (data.length >= FRAME_HEAD_BYTES) {
      const bytes = FRAME_HEAD_BYTES + data.readUIntBE(0, 3);
      if (data.length < bytes) break;
      const payload = data.subarray(FRAME_HEAD_BYTES, bytes);
      this.#handle(data.readUInt8(3), data.readUInt8(4), data.readUInt32BE(5), payload);
      data = data.subarray(bytes);
    }
    this.#input = data;
  }

  takeOutput(): Buffer {
    return Buffer.concat(this.#output.splice(0));
  }

  #handle(type: number, flags: number, stream: number, payload: Buffer): void {
    const call = this.#calls.get(stream);
    switch (type) {
      case FRAME.data:
        if (call !== undefined) call.hasResponse = true;
        this.#receivedBytes += payload.length;
        if (this.#receivedBytes < LARGEST_WINDOW / 2) return;
        this.#output.push(frame(FRAME.windowUpdate, 0, 0, uint32(this.#receivedBytes)));
        this.#receivedBytes = 0;
        return;
      case FRAME.headers:
        // A failed gRPC call ends without a message.
        if (call !== undefined && (flags & END_STREAM) !== 0) this.#end(call, call.hasResponse);
        return;
      case FRAME.resetStream:
        if (call !== undefined) this.#end(call, false);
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
    this.#output.push(frame(FRAME.settings, ACK, 0, Buffer.alloc(0)));
    this.#sendData();
  }

  #end(call: Call, ok: boolean): void {
    this.#calls.delete(call.stream);
    this.#blocked.delete(call);
    call.done(ok);
  }

  /** Sends what the windows of the connection and of each stream allow (RFC 9113, section 6.9). */
  #sendData(): void {
    for (const call of this.#blocked) {
      for (;;) {
        const window = Math.min(this.#connectionWindow, this.#initialWindow + call.credit);
        const bytes = Math.min(call.unsent.length, FRAME_BYTES_MAX, window);
        if (bytes <= 0) break;
        const flags = bytes === call.unsent.length ? END_STREAM : 0;
        this.#output.push(frame(FRAME.data, flags, call.stream, call.unsent.subarray(0, bytes)));
        call.unsent = call.unsent.subarray(bytes);
        call.credit -= bytes;
        this.#connectionWindow -= bytes;
      }
      if (call.unsent.length === 0) this.#blocked.delete(call);
    }
  }
}

/** Adds :path, :authority, content-type and te to the server's dynamic table (RFC 7541, section 6.2.1). */
function firstHeaders(host: string, path: string): Buffer {
  return Buffer.concat([
    Buffer.from([0x83, 0x86]),
    ...[Buffer.from([0x44]), short(path), Buffer.from([0x41]), short(host)],
    ...[Buffer.from([0x5f]), short("application/grpc")],
    ...[Buffer.from([0x40]), short("te"), short("trailers")],
  ]);
}

function uint32(value: number): Buffer {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}
