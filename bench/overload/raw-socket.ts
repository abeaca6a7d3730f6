/**
 * A TCP connection to loopback, on the handles beneath Node's `net.Socket`. An overloaded store's clients open
 * thousands of connections a second, and the stream of a `net.Socket` costs about as much as the kernel's work for
 * each. The handles are not a public interface, and only Node has them.
 */
import process from "node:process";
import { getSystemErrorName } from "node:util";

/** Statuses are 0 or a negative error number. */
interface Pending {
  oncomplete(status: number): void;
  /** Keeps the bytes of an unfinished write alive. */
  buffer?: Buffer;
}

interface Handle {
  onread(): void;
  useUserBuffer(buffer: Buffer): void;
  connect(pending: Pending, address: string, port: number): number;
  setNoDelay(isOn: boolean): number;
  readStart(): number;
  writeBuffer(pending: Pending, bytes: Buffer): number;
  close(): void;
}

interface Bindings {
  binding(name: "tcp_wrap"): {
    readonly TCP: new (type: number) => Handle;
    readonly TCPConnectWrap: new () => Pending;
    readonly constants: { readonly SOCKET: number };
  };
  binding(name: "stream_wrap"): {
    readonly WriteWrap: new () => Pending;
    readonly streamBaseState: Int32Array;
    readonly kReadBytesOrError: number;
  };
}

const node = process as unknown as Bindings;
const { TCP, TCPConnectWrap, constants } = node.binding("tcp_wrap");
const { WriteWrap, streamBaseState, kReadBytesOrError } = node.binding("stream_wrap");

/** What a server under load may cause. Any other error means that the measurement is invalid. */
const LOST = new Set(["EOF", "ECONNRESET", "EPIPE", "ETIMEDOUT", "ECANCELED"]);
const READ_BUFFER = Buffer.allocUnsafe(1 << 20);

export interface SocketEvents {
  /** All sockets read into one buffer, so `chunk` is valid only during the call. */
  onData(chunk: Buffer): void;
  /** Not called after `close`. */
  onLost(): void;
  /** The handshake has ended, with or without success. */
  onSettled?: (() => void) | undefined;
}

export class RawSocket {
  readonly #handle = new TCP(constants.SOCKET);
  readonly #port: number;
  readonly #events: SocketEvents;
  readonly #onStatus = (status: number): void => this.#check(status);
  isOpen = true;

  constructor(port: number, events: SocketEvents) {
    this.#port = port;
    this.#events = events;
    const handle = this.#handle;
    handle.useUserBuffer(READ_BUFFER);
    handle.onread = () => {
      const bytes = streamBaseState[kReadBytesOrError] ?? 0;
      if (bytes > 0) events.onData(READ_BUFFER.subarray(0, bytes));
      else this.#check(bytes);
    };
    handle.setNoDelay(true);
    const connecting = new TCPConnectWrap();
    connecting.oncomplete = (status) => {
      this.#check(status);
      if (this.isOpen) this.#check(handle.readStart());
      events.onSettled?.();
    };
    this.#check(handle.connect(connecting, "127.0.0.1", port));
  }

  /** Waits for the handshake if need be. */
  write(bytes: Buffer): void {
    if (!this.isOpen) return;
    const writing = new WriteWrap();
    writing.oncomplete = this.#onStatus;
    writing.buffer = bytes;
    this.#check(this.#handle.writeBuffer(writing, bytes));
  }

  close(): void {
    if (this.isOpen) this.#handle.close();
    this.isOpen = false;
  }

  #check(status: number): void {
    if (status === 0 || !this.isOpen) return;
    const name = getSystemErrorName(status);
    if (!LOST.has(name)) throw new Error(`The connection to port ${this.#port} failed: ${name}`);
    this.close();
    // A write can fail at once, before its caller has noted the request.
    process.nextTick(() => this.#events.onLost());
  }
}
