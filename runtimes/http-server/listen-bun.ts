/** Listeners over Bun.serve. */
import { freeBytes } from "../../src/env/free-bytes.ts";
import type { PeerResponse } from "../../src/env/transport.ts";
import { BODY_TIMES } from "../../src/node/node-config.ts";
import { asLast, Drain } from "./drain-bun.ts";
import {
  CLOSE_GRACE_MS,
  type ClientListenOptions,
  type Listener,
  type PeerListenOptions,
  urlOf,
} from "./listener.ts";
import { respondLive } from "./live-body-bun.ts";
import { respondToLong } from "./long-body-bun.ts";
import { NativeResponse, toNative } from "./native-response.ts";
import { FAILED, problemResponse, UNMET } from "./refusals.ts";
import { createResponder } from "./respond-bun.ts";

/** The parts of Bun used here, declared so that this file compiles without Bun's types. */
interface BunServer {
  readonly port: number;
  stop(closeActiveConnections?: boolean): Promise<void>;
}
interface BunApi {
  serve(options: {
    readonly hostname: string;
    readonly port: number;
    readonly development: false;
    readonly reusePort: false;
    readonly idleTimeout: number;
    readonly maxRequestBodySize: number;
    readonly fetch: (request: Request) => Promise<Response> | Response;
    readonly error: (error: unknown) => Response;
  }): BunServer;
}

/** Bun closes a connection that is idle for this long, even in the middle of a slow response. At most 255. */
const IDLE_SECONDS = 120;

/**
 * Bodies up to this size usually arrive with their head, so checking their sender's MAC first is not worth it. That
 * holds only while half of the memory budget is free: the rest is for peers, whatever strangers announce.
 */
const UNCHECKED_BYTES_MAX = 16_384;

/** The peer listener. Accepts only POST with a length, and passes each body to the handler whole. */
export function listenPeer(options: PeerListenOptions): Promise<Listener> {
  let arrivingBytes = 0;
  let isStopping = false;
  const server = serve(options, options.bodyBytesMax, async (request) => {
    if (request.method !== "POST") return new NativeResponse(null, { status: 405 });
    const { url, headers } = request;
    const length = headers.get("content-length");
    if (length === null && request.body !== null) return new NativeResponse(null, { status: 411 });
    const bodyBytes = Number(length ?? 0);
    const path = url.slice(url.indexOf("/", 8));
    const auth = headers.get("gyre-auth") ?? "";
    const hasHeadroom = arrivingBytes + bodyBytes <= options.arrivingBytesMax / 2;
    if (bodyBytes > UNCHECKED_BYTES_MAX || !hasHeadroom) {
      const refusal = options.admit({ path, auth, bodyBytes });
      if (refusal !== null) return await respondAfterBody(request, refusal);
    }
    if (arrivingBytes + bodyBytes > options.arrivingBytesMax) {
      return await respondAfterBody(request, { status: 503, auth: "", body: new Uint8Array(0) });
    }
    arrivingBytes += bodyBytes;
    let body: Uint8Array;
    try {
      body = new Uint8Array(await request.arrayBuffer());
    } finally {
      arrivingBytes -= bodyBytes;
    }
    const response = responseOf(await options.handler({ path, auth, body }));
    return isStopping ? asLast(response) : response;
  });
  return listenerOf(options.host, server, () => {
    isStopping = true;
    return server.stop(false);
  });
}

/** Drains the body first: closing the connection early would lose the response. */
async function respondAfterBody(request: Request, response: PeerResponse): Promise<Response> {
  const reader = request.body?.getReader();
  while (reader !== undefined && !(await reader.read()).done);
  return responseOf(response);
}

function responseOf({ status, auth, body }: PeerResponse): Response {
  const headers = { "gyre-auth": auth };
  const response = new NativeResponse(body as Uint8Array<ArrayBuffer>, { status, headers });
  // The Response has copied the body.
  freeBytes(body);
  return response;
}

/** The client listener. Bun hides the raw request target, and sends `100 Continue` before we see the request. */
export function listenClient(options: ClientListenOptions): Promise<Listener> {
  const info = { respond: createResponder(), respondLive, isBodyOurs: true } as const;
  const drain = new Drain();
  const finish = (response: Response): Promise<Response> | Response =>
    drain.isDraining ? drain.hold(toNative(response)) : toNative(response);
  const handle = (request: Request): Promise<Response> | Response => {
    const refusal = drain.isDraining ? drain.refusal() : null;
    if (refusal !== null) return refusal;
    const response = options.fetch(request, info);
    return "then" in response ? response.then(finish) : finish(response);
  };
  // The application rejects oversized bodies. Bun would close the connection before the client read the response.
  const server = serve(options, Number.MAX_SAFE_INTEGER, (request) => {
    const { method, headers } = request;
    if (method === "GET" || method === "HEAD") return handle(request);
    const expected = headers.get("expect");
    if (expected !== null && expected.toLowerCase() !== "100-continue")
      return asLast(problemResponse(UNMET));
    const length = headers.get("content-length");
    const isShort = length !== null && Number(length) <= BODY_TIMES.untimedBytes;
    return isShort ? handle(request) : respondToLong(request, handle);
  });
  return listenerOf(options.host, server, (graceMs) =>
    drain.run(graceMs, () => server.stop(false)),
  );
}

function serve(
  { host, port }: { readonly host: string; readonly port: number },
  bodyBytesMax: number,
  fetch: (request: Request) => Promise<Response> | Response,
): BunServer {
  const { Bun } = globalThis as unknown as { readonly Bun: BunApi };
  return Bun.serve({
    hostname: host,
    port,
    development: false,
    // Otherwise `development: false` lets another process share the port, and the two respond alternately.
    reusePort: false,
    idleTimeout: IDLE_SECONDS,
    maxRequestBodySize: bodyBytesMax,
    fetch,
    error: () => problemResponse(FAILED),
  });
}

/** `stop` ends the server in order. It is cut short when the grace period is over. */
function listenerOf(
  host: string,
  server: BunServer,
  stop: (graceMs: number) => Promise<void>,
): Promise<Listener> {
  const close = async (graceMs = CLOSE_GRACE_MS): Promise<void> => {
    const grace = setTimeout(() => void server.stop(true), graceMs);
    await stop(graceMs);
    clearTimeout(grace);
  };
  return Promise.resolve({ url: urlOf(host, server.port), close });
}
