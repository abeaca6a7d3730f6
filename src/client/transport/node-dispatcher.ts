/**
 * Sends a request through the dispatcher beneath Node's `fetch`, at a fraction of the cost. The bytes on the wire, the
 * results and the errors are those of `fetch` (docs/internals/client.md#beneath-fetch).
 */
import type { Bytes } from "../contract/wire.ts";
import { dispatchOptionsOf } from "../undici/dispatch-options.ts";
import type {
  Controller,
  Dispatcher,
  DispatchOptions,
  Handler,
  RawFields,
} from "../undici/interface.ts";
import { rawHeaders } from "../undici/raw-headers.ts";
import { replay } from "../undici/replay.ts";
import { type CancelWait, traitsOf } from "../undici/traits.ts";
import type { Abort, Receiver } from "./receiver.ts";
import type { Outgoing } from "./request.ts";
import { plainDispatcher, UNDICI_MAJOR } from "./runtime-fetch.ts";

/** The version whose `fetch` the tests compare with this file: that of Node 26. */
const IS_KNOWN_UNDICI = UNDICI_MAJOR === 8;

/** `fetch` returns these at once, and ignores whatever follows their headers. */
const BODILESS_STATUSES = [204, 205, 304];
/** `fetch` does not return these, and ignores their bodies. */
const INTERPRETED_STATUSES = [407, 421];

const RESOLVED = Promise.resolve();

/**
 * Returns the function that aborts the request, after which `onError` gets its reason. Returns undefined, having sent
 * nothing, if `fetch` must be used. `receiver` is not called before this returns, and nothing follows `onResponse` or
 * `onError`. It runs in the asynchronous context of the connection, and not of the caller.
 */
export function sendByDispatcher(
  endpoint: string,
  request: Outgoing,
  headers: Readonly<Record<string, string>>,
  receiver: Receiver,
): Abort | undefined {
  if (!IS_KNOWN_UNDICI || request.streamed) return undefined;
  // The caller of a raw request gets the response, and expects real `Headers`.
  if ((request.kind ?? "raw") === "raw") return undefined;
  const dispatcher = plainDispatcher();
  const options = dispatcher && dispatchOptionsOf(endpoint, request, headers);
  if (!options) return undefined;
  const dispatch = new Dispatch(endpoint, dispatcher, options, receiver);
  // As with `fetch`, a write does not leave if its caller aborts it at once.
  void RESOLVED.then(() => dispatch.start());
  return (reason) => dispatch.abort(reason);
}

/** One request and its response. */
class Dispatch implements Handler {
  readonly #endpoint: string;
  readonly #dispatcher: Dispatcher;
  readonly #request: DispatchOptions;
  /** Node's own. The global one may be replaced before the response arrives. */
  readonly #fetch = fetch;
  /** Undefined once it has the outcome. */
  #receiver: Receiver | undefined;
  /** Set from when the request has a connection until the dispatcher has finished with it. */
  #connection: Controller | undefined;
  #cancelWait: CancelWait | undefined;
  #hasLeft = false;
  /** Set once `fetch` has taken over. */
  #replay: AbortController | undefined;
  /** 0 until the headers arrive. */
  #status = 0;
  #fields: RawFields = [];
  readonly #chunks: Uint8Array[] = [];

  constructor(
    endpoint: string,
    dispatcher: Dispatcher,
    request: DispatchOptions,
    receiver: Receiver,
  ) {
    this.#endpoint = endpoint;
    this.#dispatcher = dispatcher;
    this.#request = request;
    this.#receiver = receiver;
  }

  start(): void {
    if (!this.#receiver) return;
    this.#receiver.awaitsConnection = true;
    try {
      const { onWait } = traitsOf(this.#dispatcher);
      if (onWait)
        (this.#request as unknown as Record<symbol, unknown>)[onWait] = (cancel: CancelWait) => {
          this.#cancelWait = cancel;
        };
      this.#dispatcher.dispatch(this.#request, this);
    } catch (error) {
      this.#fail(error);
    }
  }

  abort(reason: unknown): void {
    const receiver = this.#takeReceiver();
    this.#replay?.abort(reason);
    if (!this.#hasLeft) this.#cancelWait?.(abortErrorOf(reason));
    this.#closeConnection(reason);
    receiver?.onError(reason);
  }

  onRequestStart(controller: Controller): void {
    this.#connection = controller;
    this.#hasLeft = true;
    if (this.#receiver) this.#receiver.awaitsConnection = false;
    // The request was aborted while it waited, and the dispatcher could not cancel that.
    else this.#closeConnection();
  }

  onResponseStart(controller: Controller, status: number, parsed: object): void {
    if (status < 200) return;
    const raw = controller.rawHeaders;
    const fields: RawFields = Array.isArray(raw) ? raw : Object.entries(parsed).flat();
    this.#status = status;
    this.#fields = fields;
    if (INTERPRETED_STATUSES.includes(status)) {
      void this.#leaveToFetch();
    } else {
      this.#receiver?.onHeaders(rawHeaders(fields));
      if (!BODILESS_STATUSES.includes(status)) return;
      this.#respond(status, rawHeaders(fields), new Uint8Array(0));
    }
    // Nobody waits for the body, so one that has not come with the headers must not hold the connection.
    if (status !== 204) void RESOLVED.then(() => this.#closeConnection());
  }

  onResponseData(_: Controller, chunk: Uint8Array): void {
    this.#chunks.push(chunk);
  }

  onResponseEnd(): void {
    this.#connection = undefined;
    if (!this.#receiver || this.#replay) return;
    const headers = rawHeaders(this.#fields);
    if (headers.has("content-encoding")) void this.#leaveToFetch();
    else this.#respond(this.#status, headers, joined(this.#chunks));
  }

  onResponseError(_: Controller, error: unknown): void {
    this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#connection = undefined;
    if (this.#replay) return;
    this.#takeReceiver()?.onError(fetchErrorOf(error, this.#status !== 0), !this.#hasLeft);
  }

  async #leaveToFetch(): Promise<void> {
    this.#replay = new AbortController();
    const status = this.#status;
    const recording = {
      request: this.#request,
      status,
      fields: this.#fields,
      chunks: this.#chunks,
    };
    try {
      const response = await replay(this.#fetch, this.#dispatcher, recording, this.#replay.signal);
      if (INTERPRETED_STATUSES.includes(status)) this.#receiver?.onHeaders(response.headers);
      const body = new Uint8Array(await response.arrayBuffer());
      this.#respond(response.status, response.headers, body);
    } catch (error) {
      this.#takeReceiver()?.onError(error);
    }
  }

  #respond(status: number, headers: Headers, body: Bytes): void {
    const endpoint = this.#endpoint;
    this.#takeReceiver()?.onResponse({ status, headers, body, endpoint, hidesHeaders: false });
  }

  #takeReceiver(): Receiver | undefined {
    const receiver = this.#receiver;
    this.#receiver = undefined;
    return receiver;
  }

  #closeConnection(reason?: unknown): void {
    this.#connection?.abort(abortErrorOf(reason));
  }
}

/** A signal's reason can be any value, whereas the dispatcher needs an error. */
function abortErrorOf(reason: unknown): Error {
  if (reason instanceof Error) return reason;
  return new DOMException("The request was aborted", "AbortError");
}

/** What `fetch`, or reading its body, throws for an error of the dispatcher. */
function fetchErrorOf(cause: unknown, hasResponded: boolean): TypeError {
  if (hasResponded) return new TypeError("terminated", { cause });
  if ((cause as Error | undefined)?.name !== "AbortError")
    return new TypeError("fetch failed", { cause });
  // A proxy has refused the tunnel.
  const cancelled = Object.assign(new DOMException("Request was cancelled."), { cause });
  return new TypeError("fetch failed", { cause: cancelled });
}

/** Always a copy: a chunk shares its buffer with the headers, and callers may use the value's `buffer`. */
function joined(chunks: readonly Uint8Array[]): Bytes {
  let length = 0;
  for (const chunk of chunks) length += chunk.length;
  const bytes = new Uint8Array(length);
  let offset = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, offset);
    offset += chunk.length;
  }
  return bytes;
}
