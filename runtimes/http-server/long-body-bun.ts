/** Large and chunked request bodies on Bun.serve, which exposes no socket and can only close one abruptly. */
import { clearTimeout, monotonicMs, nextTurn, setTimeout } from "../system/real-timers.ts";
import { LINGER_MS } from "./listener.ts";
import { codingRefused, problemResponse } from "./refusals.ts";

/** A client that is silent for this long is waiting for the response. */
const SILENCE_MS = 1_000;

/** Bun 1.4 ends the body before its trailer, then rejects the trailer as a bad request after the put is done. */
const TRAILER = codingRefused(
  "A node on Bun does not accept trailer fields: send the body without them, or to a node on another runtime",
);

type Handler = (request: Request) => Promise<Response> | Response;

/**
 * Responds only after the body has ended, however much of it the application read. On an early response, many clients
 * stop sending and their next request hangs; and if Bun closes the connection, the response is lost.
 */
export async function respondToLong(request: Request, handle: Handler): Promise<Response> {
  if (request.body === null) return await handle(request);
  const body = new LongBody(request);
  const hasTrailer = request.headers.get("trailer") !== null;
  const response = hasTrailer ? problemResponse(TRAILER) : await handle(request);
  // Do not wait again for a body that has already timed out.
  const canGoOn = response.status !== 408 && (await body.hasEnded()) && !hasTrailer;
  if (!canGoOn) response.headers.set("connection", "close");
  return response;
}

class LongBody {
  readonly #source: ReadableStreamDefaultReader<Uint8Array>;
  #isOver = false;

  /** Replaces the body with a stream that can be cancelled without cancelling the source. REQUIRES: a body. */
  constructor(request: Request) {
    this.#source = (request.body as ReadableStream<Uint8Array>).getReader();
    const isChunked = request.headers.get("content-length") === null;
    const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
      const { done, value } = await this.#source.read();
      if (!done) {
        controller.enqueue(value);
        return;
      }
      this.#isOver = true;
      // Bun 1.4 rejects an unannounced trailer in this event loop turn, and a rejected request must not be stored.
      if (isChunked) await nextTurn();
      if (request.signal.aborted) throw new Error("the connection closed with the end of the body");
      controller.close();
    };
    const body = new ReadableStream<Uint8Array>({ pull }, { highWaterMark: 0 });
    const arrayBuffer = (): Promise<ArrayBuffer> => new Response(body).arrayBuffer();
    Object.defineProperties(request, {
      body: { value: body },
      arrayBuffer: { value: arrayBuffer },
    });
  }

  /** Drains the rest of the body. False if the client stalls or takes too long. */
  async hasEnded(): Promise<boolean> {
    if (this.#isOver) return true;
    const untilMs = monotonicMs() + LINGER_MS;
    let silence: ReturnType<typeof setTimeout> | undefined;
    const silent = new Promise<"silent">((resolve) => {
      silence = setTimeout(resolve, SILENCE_MS, "silent");
    });
    try {
      while (monotonicMs() < untilMs) {
        const next = await Promise.race([this.#source.read(), silent]);
        if (next === "silent") return false;
        if (next.done) return true;
        silence?.refresh();
      }
      return false;
    } catch {
      // The client is gone.
      return false;
    } finally {
      clearTimeout(silence);
    }
  }
}
