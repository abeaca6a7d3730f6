/**
 * Sends a long-lived body as one of Bun's direct streams, which closes its connection when `pull` rejects. Bun notices
 * the failure of an ordinary stream only at its next read, and so never while the client has stopped reading.
 */
import type { LiveBody, LiveBodySink } from "../../src/env/live-body.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { LIVE_BODY_END_MS } from "./listener.ts";
import { NativeResponse } from "./native-response.ts";

/** The promises are pending while the connection is full. */
interface DirectController {
  write(chunk: Uint8Array): number | Promise<number>;
  flush(wait: true): number | Promise<number>;
  end(): unknown;
}

export function respondLive(headers: Record<string, string>, body: LiveBody): Response {
  const sink = new DirectSink(body);
  const source: object = {
    type: "direct",
    pull: (controller: DirectController) => sink.attach(controller),
    cancel: () => sink.release(),
  };
  body.start(sink);
  return new NativeResponse(new ReadableStream(source), { headers });
}

class DirectSink implements LiveBodySink {
  readonly #body: LiveBody;
  readonly #chunks: Uint8Array[] = [];
  #state: "open" | "closing" | "over" = "open";
  #wake: () => void = () => undefined;
  #cut: () => void = () => undefined;
  #deadline: ReturnType<typeof setTimeout> | undefined;

  constructor(body: LiveBody) {
    this.#body = body;
  }

  /** Settles when the response is over. Rejects without a reason, which Bun would print. */
  attach(controller: DirectController): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#cut = reject;
      this.#pump(controller).then(resolve, () => this.error());
    });
  }

  enqueue(chunk: Uint8Array): void {
    this.#chunks.push(chunk);
    this.#wake();
  }

  close(): void {
    if (this.#state !== "open") return;
    this.#state = "closing";
    this.#deadline = setTimeout(() => this.error(), LIVE_BODY_END_MS);
    this.#wake();
  }

  error(): void {
    this.#cut();
    this.release();
  }

  release(): void {
    if (this.#state === "open") this.#body.cancel();
    this.#state = "over";
    clearTimeout(this.#deadline);
    this.#wake();
  }

  async #pump(controller: DirectController): Promise<void> {
    while (this.#state !== "over") {
      const chunk = this.#chunks.shift();
      if (chunk !== undefined) {
        await controller.write(chunk);
        await controller.flush(true);
      } else if (this.#state === "closing") {
        await controller.end();
        this.release();
      } else {
        await new Promise<void>((wake) => {
          this.#wake = wake;
          this.#body.pull();
        });
      }
    }
  }
}
