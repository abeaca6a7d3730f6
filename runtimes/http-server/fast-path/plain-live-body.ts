/** Writes a long-lived body to a socket of the fast path, in the chunked transfer coding. */
import { Buffer } from "node:buffer";
import type { Socket } from "node:net";
import type { LiveBody, LiveBodySink } from "../../../src/env/live-body.ts";
import { clearTimeout, setTimeout } from "../../system/real-timers.ts";
import { LIVE_BODY_END_MS } from "../listener.ts";

/** A larger chunk is not copied, so that the connections that wait for it share its memory. */
const COPY_BYTES_MAX = 4096;

export class SocketSink implements LiveBodySink {
  readonly body: LiveBody;
  readonly #socket: Socket;
  readonly #onSent: () => void;

  /** `onSent` is called when the kernel has the end of the body. */
  constructor(socket: Socket, body: LiveBody, onSent: () => void) {
    this.#socket = socket;
    this.body = body;
    this.#onSent = onSent;
  }

  enqueue(chunk: Uint8Array): void {
    if (writeChunk(this.#socket, chunk)) this.body.pull();
    else this.#socket.once("drain", () => this.body.pull());
  }

  close(): void {
    const deadline = setTimeout(() => this.error(), LIVE_BODY_END_MS);
    this.#socket.write("0\r\n\r\n", () => {
      clearTimeout(deadline);
      if (this.#socket.writable) this.#onSent();
    });
  }

  error(): void {
    this.#socket.destroy();
  }
}

/** False if the socket is full. */
function writeChunk(socket: Socket, chunk: Uint8Array): boolean {
  // An empty chunk would end the body.
  if (chunk.length === 0) return !socket.writableNeedDrain;
  if (chunk.length <= COPY_BYTES_MAX) return socket.write(framed(chunk), "latin1");
  socket.cork();
  socket.write(sizeLine(chunk));
  socket.write(chunk);
  const hasSpace = socket.write("\r\n");
  socket.uncork();
  return hasSpace;
}

/** An event is written to one connection after another, and framed once for all. */
let lastFramed: { readonly chunk: Uint8Array; readonly text: string } | null = null;

function framed(chunk: Uint8Array): string {
  if (lastFramed?.chunk !== chunk) {
    const data = Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length).toString("latin1");
    lastFramed = { chunk, text: `${sizeLine(chunk)}${data}\r\n` };
  }
  return lastFramed.text;
}

function sizeLine(chunk: Uint8Array): string {
  return `${chunk.length.toString(16)}\r\n`;
}
