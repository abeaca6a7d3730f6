import type { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { StreamReader, StreamSocket } from "../../src/env/transport.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";

/** Far more than the frames that a peer has in flight. One that leaves this much unread is disconnected. */
const UNREAD_BYTES_MAX = 1 << 20;
/** How long the other end has to close too. Closing at once could reset the connection, and lose the last frames. */
const LINGER_MS = 1_000;

/** A connection after its upgrade, at either end. Its owner passes the data on, and handles the socket's errors. */
export class UpgradedSocket implements StreamSocket {
  readonly reader: StreamReader;
  readonly #socket: Socket;
  readonly #isCurrent: () => boolean;
  #linger: ReturnType<typeof setTimeout> | undefined;
  #wasUsed = false;

  /** `isCurrent`: since the connection was made, no certificate was reloaded, and its plaintext is still allowed. */
  constructor(
    socket: Socket,
    isCurrent: () => boolean,
    accept: (socket: StreamSocket) => StreamReader,
  ) {
    this.#socket = socket;
    this.#isCurrent = isCurrent;
    this.reader = accept(this);
    socket.on("close", () => {
      clearTimeout(this.#linger);
      this.reader.onClose();
    });
  }

  onData(chunk: Buffer): void {
    this.#wasUsed = true;
    this.reader.onData(plain(chunk, chunk.length));
    if (!this.#isCurrent()) this.reader.drain();
  }

  /** Whether data has arrived since the last call. */
  wasUsed(): boolean {
    const wasUsed = this.#wasUsed;
    this.#wasUsed = false;
    return wasUsed;
  }

  write(bytes: Uint8Array): void {
    if (!this.#socket.writable) return;
    if (this.#socket.writableLength > UNREAD_BYTES_MAX) this.#socket.destroy();
    else this.#socket.write(bytes);
  }

  close(): void {
    if (this.#linger !== undefined || this.#socket.destroyed) return;
    this.#linger = setTimeout(() => this.#socket.destroy(), LINGER_MS);
    this.#socket.end();
  }
}

/** Not a Buffer, whose `slice` returns a view where callers expect a copy. */
export function plain(buffer: Buffer, bytes: number): Uint8Array {
  return new Uint8Array(buffer.buffer, buffer.byteOffset, bytes);
}
