import { checkCall } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import type { Outgoing, Requester } from "./request.ts";
import { unlessAborted } from "./signals.ts";

const HEADER = "gyre-session";
/** The header value that starts a session. */
const BEGIN = "new";

/**
 * Sends each request with the session token of the previous response. Requests run one at a time: concurrent responses
 * would each cover only their own request, and only the server can merge tokens.
 */
export class SessionRequester implements Requester {
  /** The underlying requester, without a session. */
  readonly #plain: Requester;
  #token: string | null;
  #last: Promise<unknown> = Promise.resolve();

  constructor(plain: Requester, token: string | null) {
    this.#plain = plain;
    this.#token = token;
  }

  /** Null until the first response. */
  get token(): string | null {
    return this.#token;
  }

  async send(request: Outgoing): Promise<HttpResponse> {
    checkCall(request);
    // A lock's key is atomic, so its reads are current without a token.
    if (request.urgent) return await this.#plain.send({ ...request, fresh: true });
    const response = this.#last.then(async () => {
      const headers = { ...request.headers, [HEADER]: this.#token ?? BEGIN };
      const sent = await this.#plain.send({ ...request, headers, fresh: true });
      // A list without values does not advance the session, so its response has no token.
      this.#token = sent.headers.get(HEADER) ?? this.#token;
      return sent;
    });
    // The next request is sent even if this one fails. The caller gets the rejection.
    this.#last = response.catch(() => undefined);
    // An aborted request leaves the queue unsent when it reaches the front.
    return await unlessAborted(response, request.signal);
  }
}
