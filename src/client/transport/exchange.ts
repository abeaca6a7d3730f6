/** Puts one request on the wire, and reads its response. */

import { GyreConnectionError, GyreHeaderError } from "../contract/errors.ts";
import type { HttpRequest, HttpResponse } from "../contract/http.ts";
import { CLUSTER, ECHO, TIMEOUT } from "../contract/wire.ts";
import { withheldResponseOf } from "../undici/withheld.ts";
import { Attempt, type Outcome } from "./attempt.ts";
import { cacheOptions } from "./caching.ts";
import { FetchCall } from "./fetch-call.ts";
import { sendByDispatcher } from "./node-dispatcher.ts";
import type { Abort } from "./receiver.ts";
import { type Link, type Outgoing, policyOf } from "./request.ts";
import { echoFor, sizeErrorOf } from "./response-checks.ts";
import { onAbort, unlessAborted } from "./signals.ts";
import { IS_BROWSER, Upload } from "./upload.ts";

/** Longer than the timeout of any node. A call may have no timeout at all. */
const TIMEOUT_HEADER_MS_MAX = 3_600_000;

/** Their fetch resends a request when a kept-alive connection dies, unless the body is a stream. */
const RESENDS = "Bun" in globalThis || "Deno" in globalThis;

/** A request outside any call and any queue, such as a probe. Returns a response of any status. */
export function exchange(
  link: Link,
  endpoint: string,
  request: Outgoing,
  leftMs: number,
): Promise<Outcome> {
  const attempt = new Attempt({ link, request, endpoint, deadlineMs: link.world.nowMs() + leftMs });
  sendAtOnce(attempt);
  return attempt.outcome;
}

export function sendAtOnce(attempt: Attempt): void {
  if (!attempt.isEnded) transmit(attempt, attempt.depart());
}

/** Ends the attempt sooner or later, and never throws. `waitMs` is the result of its `depart`. */
export function transmit(attempt: Attempt, waitMs: number): void {
  if (attempt.isEnded) return;
  const { link, request, endpoint, takesTimeout } = attempt.plan;
  try {
    const headers = { ...link.headers, ...request.headers };
    // In a browser these headers need a preflight, which a get does not have otherwise, and which a proxy may refuse.
    const mayHaveTimeout = !IS_BROWSER || (takesTimeout && request.method !== "GET");
    if (mayHaveTimeout && !(request.body instanceof Upload))
      headers[TIMEOUT] = String(Math.min(waitMs, TIMEOUT_HEADER_MS_MAX));
    if (!IS_BROWSER) {
      headers[ECHO] ??= echoFor(request);
      attempt.echo = headers[ECHO];
      if (link.cluster) headers[CLUSTER] = link.cluster.expected();
    }
    const abort = link.hasGivenFetch
      ? undefined
      : sendByDispatcher(endpoint, request, headers, attempt);
    if (abort) attempt.abortRequest = abort;
    else sendByFetch(attempt, headers).catch((error) => attempt.reject(error));
  } catch (error) {
    attempt.reject(error);
  }
}

/** Rejects only with the caller's own errors: an invalid header, or the failure of an upload's source. */
async function sendByFetch(
  attempt: Attempt,
  fields: Readonly<Record<string, string>>,
): Promise<void> {
  const { link, request, endpoint } = attempt.plan;
  const headers = headersOf(fields);
  const controller = new AbortController();
  const abort: Abort = (reason) => controller.abort(reason);
  const upload = request.body instanceof Upload ? request.body : undefined;
  const call = new FetchCall(link, endpoint, attempt);
  const respond = (response: HttpResponse): void =>
    attempt.onResponse(call.isRepeated ? { ...response, isRepeat: true } : response);
  attempt.abortRequest = abort;
  try {
    const response = await call.send(request.target, {
      method: request.method,
      headers,
      redirect: "manual",
      signal: controller.signal,
      ...cacheOptions(request.fresh, headers),
      ...(upload
        ? {
            body: await unlessAborted(upload.open(attempt, abort), controller.signal),
            duplex: "half",
          }
        : bodyOptions(request)),
    });
    if (upload?.failure) throw upload.failure.error;
    // A given fetch may ignore its signal.
    if (attempt.isEnded) return await response.body?.cancel();
    attempt.onHeaders(response.headers);
    const { status } = response;
    const isStreamed = request.streamed && status === 200 && response.body !== null;
    respond({
      status,
      headers: response.headers,
      body: new Uint8Array(isStreamed ? [] : await response.arrayBuffer()),
      endpoint,
      hidesHeaders: response.type === "cors",
      ...(isStreamed && { stream: guarded(response, endpoint, request.signal, abort) }),
    });
    // A response can come before the end of the upload, which would then hold the connection.
    if (upload && !upload.isComplete) abort();
  } catch (error) {
    // The error is then the reason of an abort, which nobody may look into.
    if (attempt.isEnded) return;
    // The error may be the client's own, with the request still open.
    abort(error);
    if (upload?.failure) throw upload.failure.error;
    const withheld = withheldResponseOf(error, endpoint);
    if (withheld) respond(withheld);
    else attempt.onError(error, call.isUnsent(error));
  }
}

/** REQUIRES: the body is no stream. */
function bodyOptions(request: Outgoing): object {
  const body = request.body as HttpRequest["body"];
  if (!(RESENDS && policyOf(request).isSentOnce)) return body === undefined ? {} : { body };
  // The pipe hides the Blob, which a runtime could read again.
  const once = new Blob([body ?? ""]).stream().pipeThrough(new TransformStream());
  return { body: once, duplex: "half" };
}

/** A body that outlives its attempt. It still ends with the call's signal, and fails with the client's own errors. */
function guarded(
  { body, headers }: Response,
  endpoint: string,
  signal: AbortSignal | undefined,
  abort: Abort,
): ReadableStream<Uint8Array> {
  const reader = (body as ReadableStream<Uint8Array>).getReader();
  let bytes = 0;
  const stopSignal = onAbort(signal, abort);
  reader.closed.then(stopSignal, stopSignal);
  const failure = (cause: unknown): unknown =>
    signal?.aborted ? signal.reason : new GyreConnectionError(endpoint, { cause });
  const pull = (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> =>
    reader.read().then(
      ({ done, value }) => {
        bytes += value?.length ?? 0;
        if (!done) return controller.enqueue(value);
        const cut = sizeErrorOf(headers, bytes);
        return cut ? controller.error(failure(cut)) : controller.close();
      },
      (cause) => controller.error(failure(cause)),
    );
  return new ReadableStream({ pull, cancel: (why) => reader.cancel(why) }, { highWaterMark: 0 });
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
