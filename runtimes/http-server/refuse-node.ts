/** Error responses on node:http, which also replace its own bodiless ones, and closes that keep them intact. */
import { Buffer } from "node:buffer";
import { type IncomingMessage, type Server, type ServerResponse, STATUS_CODES } from "node:http";
import type { Duplex } from "node:stream";
import { clearTimeout, setTimeout } from "../system/real-timers.ts";
import { LINGER_MS } from "./listener.ts";
import {
  HEADERS_TOO_LARGE,
  LATE,
  MALFORMED,
  PROBLEM_HEADERS,
  problemText,
  type Refusal,
  UNMET,
} from "./refusals.ts";

/** By the code of the parser's error. */
const BY_ERROR: Readonly<Record<string, Refusal>> = {
  HPE_HEADER_OVERFLOW: HEADERS_TOO_LARGE,
  ERR_HTTP_REQUEST_TIMEOUT: LATE,
};

function responseOf(refusal: Refusal) {
  const body = problemText(refusal);
  const length = String(Buffer.byteLength(body));
  const headers = { ...PROBLEM_HEADERS, "content-length": length, connection: "close" };
  return { headers, body };
}

/** Responds without processing the rest of the request. The connection cannot be reused. */
export function refuse(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  refusal: Refusal,
): void {
  const { headers, body } = responseOf(refusal);
  endAfterResponse(incoming, outgoing);
  outgoing.writeHead(refusal.status, headers);
  outgoing.end(body);
}

/** Makes this the last response of its connection. REQUIRES: no head sent. */
export function closeAfterResponse(outgoing: ServerResponse): void {
  const { socket } = outgoing.req;
  outgoing.shouldKeepAlive = false;
  // node:http calls this to close the connection after the response.
  socket.destroySoon = () => endGently(socket);
}

/** Makes this the last response of its connection and discards the rest of the request. REQUIRES: no head sent. */
export function endAfterResponse(incoming: IncomingMessage, outgoing: ServerResponse): void {
  closeAfterResponse(outgoing);
  // A listener may have paused the request, which would block the rest of it.
  incoming.removeAllListeners("data");
  incoming.resume();
}

/** Half-closes the socket, and destroys it if the client has not closed in time. Idempotent. */
export function endGently(socket: Duplex): void {
  if (socket.writableEnded) return;
  socket.end();
  const over = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once("close", () => clearTimeout(over));
}

/** Like `refuse`, but writes directly to the socket. REQUIRES: no response has started on this connection. */
export function refuseOnWire(socket: Duplex, refusal: Refusal): void {
  const { headers, body } = responseOf(refusal);
  const lines = Object.entries(headers).map(([name, value]) => `${name}: ${value}\r\n`);
  const reason = STATUS_CODES[refusal.status];
  socket.write(`HTTP/1.1 ${refusal.status} ${reason}\r\n${lines.join("")}\r\n${body}`);
}

export function handleRefusals(server: Server): void {
  server.on("checkExpectation", (incoming, outgoing) => refuse(incoming, outgoing, UNMET));
  server.on("clientError", (error: NodeJS.ErrnoException, socket) => {
    // We paused this pipelined request ourselves, so the client is not the one who is late.
    if (error.code === "ERR_HTTP_REQUEST_TIMEOUT" && socket.isPaused()) return;
    // Check the same field as Node's own handler: an error must not be written into the middle of a response.
    const { _httpMessage: responding } = socket as { _httpMessage?: ServerResponse | null };
    const isGone = error.code === "ECONNRESET" || responding?.headersSent === true;
    if (isGone || socket.destroyed) {
      socket.destroy();
      return;
    }
    // Input after an error response fails again, silently.
    if (socket.writable) refuseOnWire(socket, BY_ERROR[error.code ?? ""] ?? MALFORMED);
    endGently(socket);
  });
}
