/**
 * Writes a long-lived body straight to node:http. A web stream would hold about 3 KB for each connection, and leave
 * promises in the old generation with every chunk.
 */
import type { ServerResponse } from "node:http";
import type { LiveBody, LiveBodySink } from "../../src/env/live-body.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { LIVE_BODY_END_MS } from "./listener.ts";
import { NativeResponse } from "./native-response.ts";

/** Sends status 200. The result tells @hono/node-server to leave the connection alone. */
export function sendLiveBody(
  outgoing: ServerResponse,
  headers: Record<string, string>,
  body: LiveBody,
): Response {
  if (outgoing.destroyed) body.cancel();
  else new ResponseSink(outgoing.writeHead(200, headers), body).start();
  // Its own RESPONSE_ALREADY_SENT has no effect if the application replaced the global Response before importing it.
  return new NativeResponse(null, { headers: { "x-hono-already-sent": "true" } });
}

class ResponseSink implements LiveBodySink {
  readonly #outgoing: ServerResponse;
  readonly #body: LiveBody;

  constructor(outgoing: ServerResponse, body: LiveBody) {
    this.#outgoing = outgoing;
    this.#body = body;
  }

  start(): void {
    const cancel = (): void => this.#body.cancel();
    this.#outgoing.on("close", cancel).on("error", cancel);
    // Written by itself, the head becomes one string. Otherwise node:http keeps its pieces, 1 KB more.
    this.#outgoing.flushHeaders();
    this.#body.start(this);
  }

  enqueue(chunk: Uint8Array): void {
    if (this.#outgoing.write(chunk)) this.#body.pull();
    else this.#outgoing.once("drain", () => this.#body.pull());
  }

  close(): void {
    const deadline = setTimeout(() => this.error(), LIVE_BODY_END_MS);
    this.#outgoing.once("close", () => clearTimeout(deadline)).end();
  }

  error(): void {
    this.#outgoing.destroy();
  }
}
