/**
 * Prepares the orderly stop of Bun.serve, which stops listening and closes idle connections in one step
 * (docs/internals/http.md#draining-connections). That step loses no request if none is in transit. So responses are
 * held until then: a client that waits for one neither sends on its connection nor opens another.
 */
import { sleep } from "../system/real-timers.ts";
import { DRAIN_IDLE_MS, DRAIN_POLL_MS } from "./listener.ts";
import { NOT_READY, problemResponse } from "./refusals.ts";

/** Clients that ignore the 503 may never pause. */
const DRAIN_MAX_MS = 4 * DRAIN_IDLE_MS;

export class BunDrain {
  isDraining = false;
  /** Both count polls and not time, so that a stall of this process does not look like silence. */
  #drainedMs = 0;
  #silentMs = 0;
  readonly #stopped = Promise.withResolvers<void>();

  /** Call for each request that arrives while draining. Null if it is to be served. */
  refusal(): Response | null {
    this.#silentMs = 0;
    if (this.#drainedMs < DRAIN_IDLE_MS) return null;
    // This client opens new connections without waiting. It cannot be refused one, so tell it to use another node.
    return asLast(problemResponse(NOT_READY));
  }

  /** Delays a response until the server has stopped listening, and makes it the last of its connection. */
  async hold(response: Response): Promise<Response> {
    await this.#stopped.promise;
    return asLast(response);
  }

  /** Calls `stop` once no request has arrived for a while, and returns its result. */
  async run(
    graceMs: number,
    stop: () => Promise<void>,
    whenPortIsClosed?: () => Promise<void>,
  ): Promise<void> {
    this.isDraining = true;
    const maxMs = Math.min(DRAIN_MAX_MS, graceMs / 2);
    while (this.#silentMs < DRAIN_IDLE_MS && this.#drainedMs < maxMs) {
      await sleep(DRAIN_POLL_MS);
      this.#silentMs += DRAIN_POLL_MS;
      this.#drainedMs += DRAIN_POLL_MS;
    }
    const stopped = stop();
    if (graceMs > 0 && whenPortIsClosed !== undefined) await whenPortIsClosed();
    this.#stopped.resolve();
    await stopped;
  }
}

/** Tells the client that the connection closes after this response. */
export function asLast(response: Response): Response {
  response.headers.set("connection", "close");
  return response;
}
