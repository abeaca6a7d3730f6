/**
 * One call of `fetch`, and what the client can do about its connection (docs/internals/client.md#beneath-fetch). It
 * keeps Node and Deno on HTTP/1.1. On Node it also sees whether the request has left, and closes a socket that still
 * connects at an abort. The application's own dispatcher or Deno client always stays in use.
 */
import { isInNextJs } from "../contract/next-js.ts";
import type { Dispatcher } from "../undici/interface.ts";
import { type CancelWait, traitsOf } from "../undici/traits.ts";
import type { Receiver } from "./receiver.ts";
import type { Link } from "./request.ts";
import { globalDispatcher, hasOwnFetch, withGlobalDispatcher } from "./runtime-fetch.ts";
import { onAbort } from "./signals.ts";

interface Globals {
  readonly Deno?: { readonly createHttpClient?: (options: { http2: boolean }) => object };
}

type Init = RequestInit & { readonly signal: AbortSignal };

/** For undici's interceptor `retry`. Only the client knows what may be repeated, and it needs each refusal. */
const NO_RETRIES = { maxRetries: 0, throwOnError: false };

let denoClient: object | undefined;

export class FetchCall {
  /** The dispatcher has sent the request again by itself, so an earlier copy may have been executed. */
  isRepeated = false;
  readonly #link: Link;
  readonly #endpoint: string;
  readonly #receiver: Receiver;
  #hasLeft = false;
  /** The error with which the dispatcher has ended the request. */
  #failure: { readonly error: unknown } | undefined;

  constructor(link: Link, endpoint: string, receiver: Receiver) {
    this.#link = link;
    this.#endpoint = endpoint;
    this.#receiver = receiver;
  }

  send(target: string, init: Init): Promise<Response> {
    const url = this.#endpoint + target;
    // Workers and browsers throw "Illegal invocation" if their fetch is called as a method of another object.
    const { fetch } = this.#link.world;
    // Any other fetch may have a dispatcher or a client of its own, which an option could displace.
    const takesOptions = !this.#link.hasGivenFetch && (hasOwnFetch() || isInNextJs());
    const used = globalDispatcher();
    if (!used) return fetch(url, isTls(url) ? withDenoClient(init, takesOptions) : init);
    const dispatcher = this.#around(used, init.signal);
    if (takesOptions) return fetch(url, { ...init, dispatcher } as RequestInit);
    return withGlobalDispatcher(dispatcher, () => fetch(url, init));
  }

  /**
   * Whether `fetch` has thrown this error without having written anything. Its text proves nothing, because a wrapper
   * or a dispatcher that retries reports only its last failure.
   */
  isUnsent(error: unknown): boolean {
    const { cause } = Object(error);
    return !this.#hasLeft && this.#failure !== undefined && this.#failure.error === cause;
  }

  #around(used: Dispatcher, signal: AbortSignal): Dispatcher {
    const dispatch: Dispatcher["dispatch"] = (options, handler) => {
      // A wrapper may make requests of its own.
      if (signal.aborted || String(options.origin) !== new URL(this.#endpoint).origin)
        return used.dispatch(options, handler);
      const { onWait } = traitsOf(used);
      const cancelAtAbort = (cancel: CancelWait): unknown =>
        onAbort(signal, () => cancel(new DOMException("The request was aborted", "AbortError")));
      this.#observe(handler);
      const own = {
        retryOptions: NO_RETRIES,
        ...(isTls(this.#endpoint) && { allowH2: false }),
        ...(onWait && { [onWait]: cancelAtAbort }),
      };
      return used.dispatch({ ...options, ...own }, handler);
    };
    // `fetch` asks a dispatcher for more, such as whether it is a mock.
    return new Proxy(used, {
      get: (_, name) => (name === "dispatch" ? dispatch : Reflect.get(used, name)),
    });
  }

  #observe(handler: Parameters<Dispatcher["dispatch"]>[1]): void {
    const { onRequestStart, onResponseError } = handler;
    let starts = 0;
    this.#receiver.awaitsConnection = true;
    handler.onRequestStart = (...given) => {
      this.#receiver.awaitsConnection = false;
      this.#hasLeft = true;
      this.isRepeated ||= ++starts > 1;
      return onRequestStart.apply(handler, given);
    };
    handler.onResponseError = (controller, error) => {
      this.#failure = { error };
      return onResponseError.call(handler, controller, error);
    };
  }
}

/** Runtimes use HTTP/2 only if the TLS handshake offers it. */
function isTls(url: string): boolean {
  return url.startsWith("https:");
}

/** An option that is not enumerable reaches `fetch` through a wrapper, unless that merges it with its own options. */
function withDenoClient(init: Init, enumerable: boolean): Init {
  denoClient ??= (globalThis as Globals).Deno?.createHttpClient?.({ http2: false });
  if (!denoClient) return init;
  return Object.defineProperty(init, "client", { value: denoClient, enumerable, writable: true });
}
