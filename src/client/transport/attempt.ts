/** One HTTP exchange with one server. */

import {
  type ClientError,
  GyreConnectionError,
  GyreHeaderError,
  isOpaque,
} from "../contract/errors.ts";
import type { ClientWorld, HttpRequest, HttpResponse } from "../contract/http.ts";
import { TIMEOUT } from "../contract/wire.ts";
import { cacheOptions } from "./caching.ts";
import { onAbort, unlessAborted } from "./signals.ts";
import { after } from "./system-world.ts";
import { IS_BROWSER, type Outgoing, Upload } from "./upload.ts";

/** A healthy server responds within its own 5 s timeout, if only to report a missed quorum. */
export const SERVER_RESPONDS_MS = 6_000;
/** With a timeout too short for that, a server gets this share of the time that is left. */
const SERVER_SHARE = 0.6;
/** The slowest upload that the server tolerates (64 KiB/s). The client does not fail over sooner. */
const UPLINK_BYTES_PER_MS = 64;
/** How long a server may take to send its response headers before it counts as slow. */
export const HEDGE_MS = 1_000;

/** Longer than the timeout of any node. A call may have no timeout at all. */
const TIMEOUT_HEADER_MS_MAX = 3_600_000;

/** Their fetch resends a request when a kept-alive connection dies, unless the body is a stream. */
const RESENDS = "Bun" in globalThis || "Deno" in globalThis;

/** The failures that came before any response, from a fetch that does not say why. */
const unexplained = new WeakSet<ClientError>();

/** Whether this failure of `exchange` can be a refused connection as well as a lost response. */
export function hidesRefusal(error: ClientError): boolean {
  return unexplained.has(error);
}

export interface Attempt {
  readonly endpoint: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly leftMs: number;
  /** How many more servers may be tried after this one. */
  readonly othersLeft: number;
  readonly hedge?: Hedge | undefined;
  /** The server has shown that it accepts the header Gyre-Timeout, and the request can be repeated if it does not. */
  readonly takesTimeout?: boolean;
  /** An earlier attempt may have been executed. */
  readonly isRepeat?: boolean;
  readonly departure?: Departure;
}

/** Only the time since an attempt has left the client says something about its server. */
export interface Departure {
  /** A queue sets it anew, and to Infinity while the attempt waits. */
  sentMs: number;
}

/** Links an attempt to the race that it is part of. */
export interface Hedge extends Departure {
  /** Called if the response headers are late. That can happen twice: in a batch, and then alone. */
  onSlow(): void;
  /** Set by the attempt. Ends it, also if it has already returned a stream. */
  cancel?: (reason?: unknown) => void;
  /** Set by the race if it cancels the attempt, and the cancellation must not count against its server. */
  isExcused?: true;
}

/** Returns a response of any status. @throws GyreConnectionError, GyreHeaderError, or the reason of an abort. */
export async function exchange(
  world: ClientWorld,
  request: Outgoing,
  attempt: Attempt,
): Promise<HttpResponse> {
  const { endpoint, hedge } = attempt;
  const { body, signal } = request;
  if (signal?.aborted) throw signal.reason;
  const headers = headersOf({ ...attempt.headers, ...request.headers });
  const controller = new AbortController();
  const upload = body instanceof Upload ? body : undefined;
  const abort = (reason: unknown): void => controller.abort(reason);
  const leftMs = Math.max(1, Math.ceil(attempt.leftMs));
  const waitMs = headerTimeoutMs(request, leftMs, attempt.othersLeft);
  // In a browser the header needs a preflight, which a get does not have otherwise, and which 0.6.0 would refuse.
  if (!upload && (!IS_BROWSER || (attempt.takesTimeout && request.method !== "GET")))
    headers.set(TIMEOUT, String(Math.min(waitMs, leftMs, TIMEOUT_HEADER_MS_MAX)));
  const stopTimeout = after(world, leftMs, abort);
  const stopHeaderTimeout = waitMs < leftMs ? after(world, waitMs, abort) : undefined;
  const stopSignal = onAbort(signal, abort);
  const stopHedge = hedge && after(world, slowAfterMs(leftMs) + uploadMs(request), hedge.onSlow);
  if (hedge) hedge.cancel = abort;
  let hasResponded = false;
  const failure = (error: unknown): unknown => {
    if (signal?.aborted) return signal.reason;
    if (upload?.failure) return upload.failure.error;
    // Next.js stops a prerender by throwing from fetch, and recognizes its error by the digest.
    if (typeof (error as { digest?: unknown } | null)?.digest === "string") return error;
    const { aborted, reason } = controller.signal;
    const failed = new GyreConnectionError(endpoint, { cause: aborted ? reason : error });
    if (!(aborted || hasResponded) && isOpaque(error)) unexplained.add(failed);
    return failed;
  };
  let stream: ReadableStream<Uint8Array> | undefined;
  try {
    const response = await world.fetch(endpoint + request.target, {
      method: request.method,
      headers,
      redirect: "manual",
      signal: controller.signal,
      ...cacheOptions(request.fresh, headers),
      ...(upload
        ? { body: await unlessAborted(upload.open(abort), controller.signal), duplex: "half" }
        : bodyOptions(body as HttpRequest["body"], request.isChange)),
    });
    hasResponded = true;
    stopHeaderTimeout?.();
    stopHedge?.();
    if (upload?.failure) throw upload.failure.error;
    const { status } = response;
    if (request.streamed && status === 200 && response.body)
      stream = guarded(response.body, failure, stopSignal);
    return {
      status,
      headers: response.headers,
      body: new Uint8Array(stream ? [] : await response.arrayBuffer()),
      endpoint,
      hidesHeaders: response.type === "cors",
      ...(stream && { stream }),
    };
  } catch (error) {
    throw failure(error);
  } finally {
    stopHeaderTimeout?.();
    stopHedge?.();
    stopTimeout();
    if (!stream) stopSignal();
  }
}

function bodyOptions(body: HttpRequest["body"], isChange: boolean | undefined): object {
  if (!(isChange && RESENDS)) return body === undefined ? {} : { body };
  // The pipe hides the Blob, which a runtime could read again.
  const once = new Blob([body ?? ""]).stream().pipeThrough(new TransformStream());
  return { body: once, duplex: "half" };
}

/** A body that fails with the client's own errors, and calls `onEnd` when it is over. */
function guarded(
  body: ReadableStream<Uint8Array>,
  failure: (error: unknown) => unknown,
  onEnd: () => void,
): ReadableStream<Uint8Array> {
  const reader = body.getReader();
  reader.closed.then(onEnd, onEnd);
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> =>
    reader.read().then(
      ({ done, value }) => (done ? controller.close() : controller.enqueue(value)),
      (error) => controller.error(failure(error)),
    );
  return new ReadableStream({ pull, cancel: (why) => reader.cancel(why) }, { highWaterMark: 0 });
}

/**
 * How long to wait for response headers. Each remaining server gets an equal share, so that one that hangs cannot use
 * up the timeout, but no less than a healthy server may need. A request that cannot go elsewhere gets all the time.
 */
export function headerTimeoutMs(request: Outgoing, leftMs: number, othersLeft: number): number {
  if (!request.repeatable || request.body instanceof Upload) return leftMs;
  // A hedge leaves a silent server without ending its attempt, which may still succeed.
  const share = request.isGet || request.confirmAtomic ? 1 : SERVER_SHARE;
  const healthyMs = Math.min(SERVER_RESPONDS_MS, leftMs * share);
  return Math.ceil(Math.max(leftMs / (othersLeft + 1), uploadMs(request), healthyMs));
}

/** When an attempt counts as slow. With a short timeout, half of it is kept for another server. */
export function slowAfterMs(leftMs: number): number {
  return Math.min(HEDGE_MS, Math.ceil(leftMs / 2));
}

/** REQUIRES: the body is no stream. */
function uploadMs({ body }: Outgoing): number {
  return Math.ceil(sizeOf(body as HttpRequest["body"]) / UPLINK_BYTES_PER_MS);
}

export function sizeOf(body: Exclude<Outgoing["body"], Upload>): number {
  return typeof body === "object" && "size" in body ? body.size : (body?.length ?? 0);
}

/** Validates headers up front, because fetch reports a bad one like a network error. @throws GyreHeaderError */
function headersOf(fields: Readonly<Record<string, string>>): Headers {
  const headers = new Headers();
  for (const [name, value] of Object.entries(fields)) {
    try {
      headers.set(name, value);
    } catch {
      const shown = JSON.stringify(value).replace(/(gyre_.*?_).*/, "$1...");
      // biome-ignore lint/style/useErrorCause: the cause may quote the value, which may hold an access token.
      throw new GyreHeaderError(`Cannot send ${shown} as ${name}: want a line of Latin-1`);
    }
  }
  return headers;
}
