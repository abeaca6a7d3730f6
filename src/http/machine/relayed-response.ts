/** The response to a relayed request, in the member that has the client's connection. */
import type { ChannelCallOptions } from "../../env/local-channel.ts";
import { readSilenceMs, WRITE_SILENCE_MS } from "../../service/machine/machine-messages.ts";
import { type HttpRequest, isGone, isRead, type Respond } from "../message/http-request.ts";
import { RELAYED_RESPONSE, type ResponseHead, STREAM_END } from "./relayed-messages.ts";

/** A streamed body holds one chunk here: the home member sends the next only after the client has taken it. */
export class RelayedResponse implements ChannelCallOptions {
  readonly #req: HttpRequest;
  readonly #requestTimeoutMs: number;
  readonly #resolve: (response: Response) => void;
  readonly timeoutMs: number;
  silenceMs: number;
  #stream: ReadableStreamDefaultController<Uint8Array> | null = null;
  /** Asks for the next chunk. Null unless the home member waits for that. */
  #askForMore: (() => void) | null = null;
  #isCancelled = false;

  constructor(req: HttpRequest, requestTimeoutMs: number, resolve: (response: Response) => void) {
    this.#req = req;
    this.#requestTimeoutMs = requestTimeoutMs;
    this.#resolve = resolve;
    this.timeoutMs = isRead(req) ? 0 : requestTimeoutMs;
    this.silenceMs = isRead(req) ? readSilenceMs(requestTimeoutMs) : WRITE_SILENCE_MS;
  }

  /** The head of a streamed response has gone to the listener. */
  get hasBegun(): boolean {
    return this.#stream !== null;
  }

  isGone(): boolean {
    return this.#isCancelled || isGone(this.#req);
  }

  onPart(bytes: Uint8Array): Promise<void> {
    return new Promise((askForMore) => {
      if (this.#stream === null) {
        this.#askForMore = askForMore;
        this.#begin(RELAYED_RESPONSE.decode(bytes).head);
      } else if (!this.#isCancelled) {
        this.#askForMore = askForMore;
        this.#stream.enqueue(bytes);
      }
    });
  }

  /** Takes the response of the call. */
  end(bytes: Uint8Array): void {
    if (this.#stream === null) {
      const { head, body } = RELAYED_RESPONSE.decode(bytes);
      this.#respond(head, body);
    } else if (bytes[0] !== STREAM_END.whole[0]) this.breakOff();
    else if (!this.#isCancelled) this.#stream.close();
  }

  /** Ends a streamed body so that it does not look complete. */
  breakOff(): void {
    if (this.#isCancelled) return;
    if (this.#req.breakOff !== null) this.#req.breakOff();
    else this.#stream?.error(new Error("The member that sent the value has broken off"));
  }

  #begin(head: ResponseHead): void {
    // The get can no longer be repeated, so its home member gets as long for a chunk as a peer does.
    this.silenceMs = this.#requestTimeoutMs;
    const source: UnderlyingDefaultSource<Uint8Array> = {
      start: (controller) => {
        this.#stream = controller;
      },
      pull: () => {
        this.#askForMore?.();
        this.#askForMore = null;
      },
      cancel: () => {
        this.#isCancelled = true;
      },
    };
    this.#respond(head, new ReadableStream(source, { highWaterMark: 0 }));
  }

  #respond(
    [status, headers, hasBody, reasonPhrase]: ResponseHead,
    body: Parameters<Respond>[2],
  ): void {
    const { statusLine, respond } = this.#req;
    if (reasonPhrase !== "" && statusLine !== undefined) statusLine.statusMessage = reasonPhrase;
    this.#resolve(respond(status, headers, hasBody ? body : null));
  }
}
