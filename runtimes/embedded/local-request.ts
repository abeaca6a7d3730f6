/**
 * The request for a fetch within the process. As over a connection, an abort breaks a streamed body. Otherwise a source
 * that is cancelled afterwards would end it normally, and the node would store a part of the value.
 */
export function localRequest(input: string | URL | Request, init?: RequestInit): Request {
  const { body, signal } = init ?? {};
  if (!(signal && body instanceof ReadableStream)) return new Request(input, init);
  return new Request(input, { ...init, body: body.pipeThrough(new TransformStream(), { signal }) });
}
