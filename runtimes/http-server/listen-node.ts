/** The client listener over node:http, on Node and Deno. */
import { Buffer } from "node:buffer";
import { createServer, type IncomingMessage, type Server, type ServerResponse } from "node:http";
import process from "node:process";
import { getRequestListener, RequestError } from "@hono/node-server";
import { BODY_TIMES } from "../../src/node/node-config.ts";
import {
  clientConnectionsMax,
  nameOpenFiles,
  oncePerMinute,
  RAISE_LIMIT,
} from "../system/open-files.ts";
import { continueWhenRead, endLate, finishBody } from "./arriving-body.ts";
import { bindServer } from "./bind-server.ts";
import { Drain } from "./drain-node.ts";
import { FastPath } from "./fast-path/fast-path.ts";
import {
  CLOSE_GRACE_MS,
  type ClientListenOptions,
  type Listener,
  SHORT_BODY_MS,
} from "./listener.ts";
import { sendLiveBody } from "./live-body-node.ts";
import { FAILED, MALFORMED, problemResponse } from "./refusals.ts";
import { closeAfterResponse, handleRefusals, refuse } from "./refuse-node.ts";
import { refusalOf, refusalOfCoding } from "./request-head.ts";
import { oneAtATime } from "./serial-requests.ts";

const HEADERS_TIMEOUT_MS = 10_000;
/**
 * Limits against slow or endless requests (Node's defaults are 60 s and 300 s). Node has one timeout for all requests,
 * so it must fit the largest body at the minimum rate: 26 minutes. Much earlier, the application aborts slow large
 * bodies and `endLate` slow small ones.
 */
const LIMITS = {
  headersTimeout: HEADERS_TIMEOUT_MS,
  requestTimeout: HEADERS_TIMEOUT_MS + BODY_TIMES.longestMs,
  connectionsCheckingInterval: 1_000,
  maxHeaderSize: 16_384,
  // `refusalOf` checks this, because Node's own error response has no body.
  requireHostHeader: false,
} as const;
type Incoming = IncomingMessage & { rawBody?: Buffer };
/** What @hono/node-server passes along with a request. */
interface Exchange {
  readonly incoming: Incoming;
  readonly outgoing: ServerResponse;
}
/** Leaves room for requests beside the most watchers that a node takes. */
const CONNECTIONS_MAX = 16_384;
/** Peers close idle connections after 30 s. A server that closed first could race with their next request. */
const KEEP_ALIVE_MS = 65_000;

/** Serves a fetch handler through @hono/node-server. */
export async function listenClient(
  options: ClientListenOptions,
  shortBodyMs = SHORT_BODY_MS,
): Promise<Listener> {
  const handle = (request: Request, { incoming, outgoing }: Exchange, isComplete: boolean) =>
    fastPath?.takeResponse(incoming.socket) ??
    options.fetch(request, {
      rawTarget: incoming.url ?? "",
      wireHeaders: incoming.headers,
      wireBody: incoming.rawBody,
      respondLive: isComplete
        ? (headers, body) => sendLiveBody(outgoing, headers, body)
        : undefined,
      statusLine: outgoing,
      // The adapter would write a stream's error to stderr.
      breakOff: () => incoming.socket.destroy(),
      isGone: () => !incoming.socket.writable,
      addressOf: () => incoming.socket.remoteAddress,
      // Readable.toWeb copies each chunk.
      isBodyOurs: true,
    });
  // `hostname` is for requests without a Host header, such as HAProxy's HTTP/1.0 health checks.
  const how = { errorHandler: respondWithError, hostname: "localhost" };
  const response = getRequestListener(
    (request, env) => handle(request, env as Exchange, true),
    how,
  );
  const respondToArriving = getRequestListener(async (request, env) => {
    const { incoming, outgoing } = env as Exchange;
    const response = await handle(request, env as Exchange, false);
    await finishBody(incoming, outgoing);
    return response;
  }, how);
  const begin = (incoming: IncomingMessage, outgoing: ServerResponse): void => {
    // The connection has sent its last response.
    if (incoming.socket.writableEnded) return;
    if (drain.isDraining) closeAfterResponse(outgoing);
    const { headers } = incoming;
    const isChunked = headers["transfer-encoding"] !== undefined;
    const refusal = refusalOf(incoming) ?? (isChunked ? refusalOfCoding(incoming) : null);
    if (refusal !== null) {
      refuse(incoming, outgoing, refusal);
      return;
    }
    if (headers["content-length"] === undefined && !isChunked) {
      void response(incoming, outgoing);
      return;
    }
    // The bytes that came with the head are parsed only after this event.
    process.nextTick(() => {
      if (incoming.complete) {
        takeBody(incoming);
        void response(incoming, outgoing);
        return;
      }
      endLate(incoming, outgoing, shortBodyMs);
      continueWhenRead(incoming, outgoing);
      void respondToArriving(incoming, outgoing);
    });
  };
  const inOrder = oneAtATime(begin);
  const server = createServer(LIMITS, inOrder);
  server.on("checkContinue", inOrder);
  handleRefusals(server);
  server.keepAliveTimeout = KEEP_ALIVE_MS;
  const fastPath = fastPathOf(server, options, () => drain.isDraining);
  const drain: Drain = new Drain(server, (socket) => fastPath?.isBusy(socket) === true);
  const report = oncePerMinute((error: string) =>
    options.logger?.error("client-listener-failed", { error }),
  );
  limitConnections(server, report);
  const url = await bindServer(server, options, (error) => report(String(nameOpenFiles(error))));
  return { url, close: (graceMs = CLOSE_GRACE_MS) => drain.close(graceMs) };
}

/** Closes new connections beyond the limit, so that clients cannot take the file descriptors of files and peers. */
function limitConnections(server: Server, report: (error: string) => void): void {
  const max = Math.min(CONNECTIONS_MAX, clientConnectionsMax());
  const reason =
    max < CONNECTIONS_MAX
      ? `the remaining file descriptors are reserved for files and peers. ${RAISE_LIMIT}`
      : "that is the most that a node accepts. Spread the clients over more nodes";
  server.maxConnections = max;
  // Deno does not emit "drop", so report when the limit is reached.
  let open = 0;
  server.on("connection", (socket) => {
    socket.on("close", () => open--);
    if (++open >= max) report(`Cannot accept more than ${max} client connections: ${reason}`);
  });
}

/** Only Node's own server can take over a connection that has already been read from. */
function fastPathOf(
  server: Server,
  { fetch, fastPath }: ClientListenOptions,
  isDraining: () => boolean,
): FastPath | null {
  if (fastPath === undefined || "Deno" in globalThis || "Bun" in globalThis) return null;
  return new FastPath(server, { fetch, prefixes: fastPath, isDraining });
}

/**
 * A small body usually arrives in one packet with its head. Reading it into `rawBody`, where the adapter looks for a
 * buffered body, avoids stream events that cost more than all of Hono.
 */
function takeBody(incoming: Incoming): void {
  if (incoming.destroyed) return;
  // Without a length, Deno returns only the first buffered chunk.
  incoming.rawBody = (incoming.read(incoming.readableLength) as Buffer | null) ?? Buffer.alloc(0);
}

function respondWithError(error: unknown): Response {
  if (!(error instanceof RequestError)) return problemResponse(FAILED);
  const detail = `Cannot read the request target: ${error.message}`;
  return problemResponse({ ...MALFORMED, detail });
}
