/**
 * Lets Node's `fetch` interpret a response that has already arrived. It decodes a compressed body, fails on 407, and
 * repeats the request after 421, each with details that differ between versions of Node.
 */
import {
  type Dispatcher,
  type DispatchOptions,
  type HandlerV1,
  type HandlerV2,
  ignore,
  type RawFields,
} from "./interface.ts";

export interface Recording {
  readonly request: DispatchOptions;
  readonly status: number;
  readonly fields: RawFields;
  readonly chunks: readonly Uint8Array[];
}

/** `dispatcher` gets the request only if `nodeFetch` repeats it. */
export function replay(
  nodeFetch: typeof fetch,
  dispatcher: Dispatcher,
  recording: Recording,
  signal: AbortSignal,
): Promise<Response> {
  const { origin, path, method, headers: fields, body } = recording.request;
  const headers = new Headers();
  for (let i = 0; i < fields.length; i += 2)
    headers.set(fields[i] as string, fields[i + 1] as string);
  let isFirst = true;
  const dispatch: Dispatcher["dispatch"] = (options, handler) => {
    if (!isFirst) return dispatcher.dispatch(options, handler);
    isFirst = false;
    return "onRequestStart" in handler ? playV2(recording, handler) : playV1(recording, handler);
  };
  const init = { method, headers, body, signal, redirect: "manual", dispatcher: { dispatch } };
  return nodeFetch(origin + path, init as RequestInit);
}

/** As with a real dispatcher, an abort counts only until the response is complete. */
function playV1({ status, fields, chunks }: Recording, handler: HandlerV1): void {
  let isOver = false;
  handler.onConnect((reason) => {
    if (isOver) return;
    isOver = true;
    handler.onError(reason);
  });
  if (!isOver) handler.onHeaders(status, fields, ignore);
  if (isOver) return;
  for (const chunk of chunks) handler.onData(chunk);
  isOver = true;
  handler.onComplete();
}

function playV2(recording: Recording, handler: HandlerV2): void {
  const controller = {
    rawHeaders: recording.fields,
    aborted: false,
    abort: ignore as (reason: unknown) => void,
    pause: ignore,
    resume: ignore,
  };
  playV1(recording, {
    onConnect: (abort) => {
      controller.abort = abort;
      handler.onRequestStart(controller);
    },
    onHeaders: (status) => {
      handler.onResponseStart(controller, status, {});
      return true;
    },
    onData: (chunk) => {
      handler.onResponseData(controller, chunk);
      return true;
    },
    onComplete: () => handler.onResponseEnd(),
    onError: (error) => {
      controller.aborted = true;
      handler.onResponseError(controller, error);
    },
  });
}
