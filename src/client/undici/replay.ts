/**
 * Lets Node's `fetch` interpret a response that has already arrived. It decodes a compressed body, fails on 407, and
 * repeats the request after 421, each with details that differ between versions of Node.
 */
import type { Dispatcher, DispatchOptions, Handler, RawFields } from "./interface.ts";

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
  const { origin, path, method, headers: fields, body, allowH2 } = recording.request;
  const headers = new Headers();
  for (let i = 0; i < fields.length; i += 2)
    headers.set(fields[i] as string, fields[i + 1] as string);
  let isFirst = true;
  const dispatch: Dispatcher["dispatch"] = (options, handler) => {
    if (!isFirst) return dispatcher.dispatch({ ...options, allowH2 }, handler);
    isFirst = false;
    return play(recording, handler);
  };
  const init = { method, headers, body, signal, redirect: "manual", dispatcher: { dispatch } };
  return nodeFetch(origin + path, init as RequestInit);
}

/** As with a real dispatcher, an abort counts only until the response is complete. */
function play({ status, fields, chunks }: Recording, handler: Handler): void {
  let isOver = false;
  const controller = {
    rawHeaders: fields,
    aborted: false,
    abort: (reason: unknown): void => {
      if (isOver) return;
      isOver = true;
      controller.aborted = true;
      handler.onResponseError(controller, reason);
    },
    pause: ignore,
    resume: ignore,
  };
  handler.onRequestStart(controller);
  if (!isOver) handler.onResponseStart(controller, status, {});
  if (isOver) return;
  for (const chunk of chunks) handler.onResponseData(controller, chunk);
  isOver = true;
  handler.onResponseEnd();
}

function ignore(): void {
  // The whole response is in memory, so there is nothing to pause.
}
