import type { HttpResponse } from "../contract/http.ts";

/** Learns what becomes of one request on the wire. After `onResponse` or `onError`, it ignores further events. */
export interface Receiver {
  /** True while Node's dispatcher has the request, but no connection for it. */
  awaitsConnection: boolean;
  onHeaders(headers: Headers): void;
  onResponse(response: HttpResponse): void;
  /**
   * `cause` is what `fetch`, or reading its response, has thrown. `isUnsent`: the request was seen to fail before it
   * had any connection.
   */
  onError(cause: unknown, isUnsent?: boolean): void;
}

/** Breaks a request off. */
export type Abort = (reason?: unknown) => void;
