/** Passes an application's requests to the node, and responds 503 once the node is closed or has failed. */
import type { ClientFetch } from "../http-server/listener.ts";
import { NOT_READY, problemResponse } from "../http-server/refusals.ts";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";

export class RequestHandler {
  closedBecause: string | null = null;
  /** The resolvers of the requests in flight. */
  readonly #inFlight = new Set<(response: Response) => void>();
  #onEmpty: () => void = () => undefined;

  of(fetch: ClientFetch): ClientFetch {
    return (request, info) => {
      if (this.closedBecause !== null) return this.#refusal();
      const response = fetch(request, info);
      if (!("then" in response)) return this.closedBecause === null ? response : this.#refusal();
      return this.#track(response);
    };
  }

  /** Rejects new requests. Resolves when those in flight are done, or after `graceMs`. */
  async close(because: string, graceMs: number): Promise<void> {
    this.closedBecause ??= because;
    if (this.#inFlight.size === 0) return;
    await new Promise<void>((resolve) => {
      const late = setTimeout(resolve, graceMs);
      this.#onEmpty = () => {
        clearTimeout(late);
        resolve();
      };
    });
  }

  /** Closes at once, and also fails the requests in flight. */
  abort(because: string): void {
    this.closedBecause ??= because;
    for (const response of this.#inFlight) response(this.#refusal());
    this.#inFlight.clear();
  }

  /** Tracks a pending response, which would never settle if the node failed first. */
  #track(response: Promise<Response>): Promise<Response> {
    return new Promise((resolve) => {
      const leave = (given: Response): void => {
        this.#inFlight.delete(resolve);
        resolve(given);
        if (this.#inFlight.size === 0) this.#onEmpty();
      };
      this.#inFlight.add(resolve);
      response.then(leave, () => leave(this.#refusal()));
    });
  }

  #refusal(): Response {
    const detail = this.closedBecause ?? "It failed to respond";
    return problemResponse({ ...NOT_READY, detail });
  }
}
