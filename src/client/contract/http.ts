/** The requests and responses below the typed methods. */
import type { Bytes } from "./wire.ts";

/** The client's access to the network, time and randomness. Tests can substitute their own. */
export interface ClientWorld {
  readonly fetch: (url: string, init: RequestInit) => Promise<Response>;
  /** True if `fetch` never repeats a request, so that its failure to connect proves that nothing was sent. */
  readonly sendsOnce?: boolean;
  /** Monotonic milliseconds. */
  readonly nowMs: () => number;
  /** An abort of `signal` should clear the timer. The promise then need not settle. */
  readonly sleep: (delayMs: number, signal?: AbortSignal) => Promise<void>;
  /** If given, it replaces `sleep` before the reconnect of a watch that has synced, and so retries without end. */
  readonly sleepToReconnect?: ClientWorld["sleep"];
  /** Aborts with a TimeoutError after the delay, like AbortSignal.timeout. */
  readonly timeout: (delayMs: number) => AbortSignal;
  /** Calls `act` after the delay, and returns a function that cancels that. If given, it replaces `timeout`. */
  readonly after?: (delayMs: number, act: () => void) => () => void;
  /** A random number, 0 <= x < 1. */
  readonly chance: () => number;
  /** Milliseconds since 1970. Default: `Date.now()`. If `after` is given too, locks use this world's time. */
  readonly wallMs?: () => number;
  /** How often a test store was reset. When this changes, the client forgets what it has learned of the servers. */
  readonly resets?: () => number;
}

export interface HttpRequest {
  readonly method: "GET" | "PUT" | "DELETE" | "POST";
  /** Path and query, beginning with a slash. */
  readonly target: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Bytes | string | Blob;
  /** True if the request is idempotent: a read, or a write with an Idempotency-Key. */
  readonly repeatable: boolean;
  readonly timeoutMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Bypasses HTTP caches. */
  readonly fresh?: boolean | undefined;
  /** Returns the body of a 200 as `stream`. The timeout then ends with the headers. */
  readonly streamed?: boolean | undefined;
  /** Statuses to return. Any other status throws a GyreError. */
  readonly accept: readonly number[];
}

/** A response with its complete body, unless the request was `streamed`. */
export interface HttpResponse {
  readonly status: number;
  readonly headers: Headers;
  readonly body: Bytes;
  readonly endpoint: string;
  /** True for a cross-origin response, of which a browser may hide headers. */
  readonly hidesHeaders: boolean;
  readonly stream?: ReadableStream<Uint8Array>;
  /** True if an earlier attempt of this write may have been executed. */
  readonly isRepeat?: boolean;
}
