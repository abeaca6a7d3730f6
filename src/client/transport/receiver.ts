import type { HttpResponse } from "../contract/http.ts";

/** Learns what becomes of one request on the wire. After `onResponse` or `onError`, it ignores further events. */
export interface Receiver {
  onHeaders(headers: Headers): void;
  onResponse(response: HttpResponse): void;
  /** `cause` is what `fetch`, or reading its response, has thrown. */
  onError(cause: unknown): void;
}

/** Breaks a request off. */
export type Abort = (reason?: unknown) => void;
