/** Request bodies on node:http that arrive after their head: timeouts, `100 Continue`, and unread remainders. */
import type { IncomingMessage, ServerResponse } from "node:http";
import { BODY_TIMES } from "../../src/config/node-config.ts";
import { clearTimeout, setImmediate, setTimeout } from "../system/real-timers.ts";
import { LATE } from "./refusals.ts";
import { endAfterResponse, endGently, refuseOnWire } from "./refuse-node.ts";

/** Closes the connection if the body is late, except for large bodies, which the application times itself. */
export function endLate(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
  shortBodyMs: number,
): void {
  const { socket } = incoming;
  if (isRead(incoming) && !isShort(incoming)) return;
  const endIfIncomplete = (): void => {
    if (incoming.complete || socket.destroyed) return;
    // Bypass the application, which only sees an aborted body.
    if (!outgoing.headersSent) refuseOnWire(socket, LATE);
    endGently(socket);
  };
  // After a stall of this process, timers run before the sockets are read. The body may be waiting there.
  const timer = setTimeout(() => setImmediate(endIfIncomplete), shortBodyMs);
  incoming.once("close", () => clearTimeout(timer));
}

/**
 * Sends `100 Continue` only once the application reads, so that a request rejected by its head never sends its body.
 * REQUIRES: node:http leaves `100 Continue` to us.
 */
export function continueWhenRead(incoming: IncomingMessage, outgoing: ServerResponse): void {
  if (incoming.headers.expect === undefined) return;
  const read = incoming._read;
  incoming._read = (bytes) => {
    incoming._read = read;
    if (!outgoing.headersSent) outgoing.writeContinue();
    read.call(incoming, bytes);
  };
}

/**
 * Await this before writing a response. It drains a small body, so that the connection can be reused. A large one
 * closes the connection, because the next request would have to wait behind unwanted bytes.
 */
export async function finishBody(
  incoming: IncomingMessage,
  outgoing: ServerResponse,
): Promise<void> {
  if (incoming.complete || incoming.destroyed) return;
  // A client that expects `100 Continue` may or may not send the body.
  if (isRead(incoming) && isShort(incoming) && incoming.headers.expect === undefined) {
    await drained(incoming);
    return;
  }
  endAfterResponse(incoming, outgoing);
}

function isRead({ method }: IncomingMessage): boolean {
  return method !== "GET" && method !== "HEAD";
}

function isShort({ headers }: IncomingMessage): boolean {
  return Number(headers["content-length"] ?? Number.POSITIVE_INFINITY) <= BODY_TIMES.untimedBytes;
}

function drained(incoming: IncomingMessage): Promise<void> {
  return new Promise((resolve) => {
    incoming.once("close", resolve);
    incoming.once("end", resolve);
    incoming.resume();
  });
}
