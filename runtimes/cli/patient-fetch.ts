/** A `fetch` over node:http whose only timeout is the caller's signal. */
import { request as requestHttp } from "node:http";
import { request as requestHttps } from "node:https";
import { wholeResponse } from "./whole-response.ts";

/** Some routers drop connections that are idle for longer. */
const SOCKET_KEEP_ALIVE_MS = 30_000;

/**
 * The fetch of Node (undici) and Bun fails if no response starts within 300 s, regardless of the signal, and Node does
 * not export undici's Agent to change that. Follows no redirects. The body must be text, bytes or absent.
 * `authorities` replaces the trusted CAs.
 */
export function fetchPatiently(
  url: string,
  init: RequestInit = {},
  authorities?: string[],
): Promise<Response> {
  const { method = "GET", signal, body } = init;
  return new Promise((resolve, reject) => {
    // Like fetch, reject with the signal's reason instead of the runtime's abort error.
    const fail = (error: unknown): void => reject(signal?.aborted === true ? signal.reason : error);
    const send = new URL(url).protocol === "https:" ? requestHttps : requestHttp;
    const call = send(url, {
      method,
      headers: Object.fromEntries(new Headers(init.headers)),
      // Use a dedicated connection: the shared agent closes idle ones.
      agent: false,
      ...(authorities && { ca: authorities }),
      ...(signal ? { signal } : {}),
    });
    call.setSocketKeepAlive(true, SOCKET_KEEP_ALIVE_MS);
    call.on("error", fail);
    call.on("response", (response) => void wholeResponse(response).then(resolve, fail));
    call.end(body as string | Uint8Array | undefined);
  });
}
