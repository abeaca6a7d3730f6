import type { StreamReader, StreamSocket } from "../../../env/transport.ts";
import {
  EMPTY_STATUS,
  FRAME_BODY_BYTES_MAX,
  type Frame,
  type Framer,
  TOO_LARGE_STATUS,
} from "../wire/frames.ts";

const EMPTY = new Uint8Array(0);

/** Sends the response to one request. Call it once. */
export type Respond = (status: number, body: Uint8Array) => void;

export interface ServedStreamParts {
  readonly socket: StreamSocket;
  readonly framer: Framer;
  readonly serve: (beganMs: number, body: Uint8Array, respond: Respond) => void;
  /** Called for a frame that is too large or not authentic. The stream is then closed. */
  readonly onForged: () => void;
}

/** The receiver's end of a stream. It responds to each request as soon as it can, in any order. */
export class ServedStream implements StreamReader {
  readonly #parts: ServedStreamParts;
  #unanswered = 0;
  #isDraining = false;

  constructor(parts: ServedStreamParts) {
    this.#parts = parts;
  }

  onData(chunk: Uint8Array): void {
    if (this.#isDraining || this.#parts.framer.open(chunk, this.#onFrame)) return;
    this.#parts.onForged();
    this.drain();
  }

  onClose(): void {
    this.#isDraining = true;
  }

  /** Later requests are ignored. The caller repeats them over HTTP when the stream ends. */
  drain(): void {
    this.#isDraining = true;
    if (this.#unanswered === 0) this.#parts.socket.close();
  }

  readonly #onFrame = ({ mark, body }: Frame): void => {
    const { framer, socket, serve } = this.#parts;
    const number = framer.opened;
    this.#unanswered++;
    const respond: Respond = (status, response) => {
      const fits = response.length <= FRAME_BODY_BYTES_MAX;
      socket.write(framer.seal(fits ? status : TOO_LARGE_STATUS, number, fits ? response : EMPTY));
      if (--this.#unanswered === 0 && this.#isDraining) socket.close();
    };
    if (body.length === 0) respond(EMPTY_STATUS, EMPTY);
    else serve(mark, body, respond);
  };
}
