/** The limits that Bun's node:http leaves out for connections that it has not accepted itself. */
import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { clearInterval, setInterval } from "../system/real-timers.ts";
import { LATE } from "./refusals.ts";
import { endGently, refuseOnWire } from "./refuse-node.ts";

type HttpSocket = Socket & { readonly _httpMessage?: ServerResponse | null };

/** The wait of a connection for its next request. */
interface Wait {
  /** More than this many bytes read mean that a head has begun. */
  readonly bytesRead: number;
  idleMs: number;
  headMs: number;
}

/** Stops reading while the application does not take the body. Bun resumes by itself when that asks for more. */
export function pauseWhenFull(incoming: IncomingMessage): void {
  const { socket, push } = incoming;
  incoming.push = (chunk: unknown): boolean => {
    const hasSpace = push.call(incoming, chunk);
    // The application stops reading at the end of the body, but the socket must resume for the next request.
    if (chunk === null) socket.resume();
    else if (!hasSpace) socket.pause();
    return hasSpace;
  };
}

/** Enforces the server's `headersTimeout` and `keepAliveTimeout`, by a check every `sweepMs`. */
export function timeHeads(server: Server, sweepMs: number): void {
  const waits = new Map<HttpSocket, Wait>();
  server.on("connection", (socket: Socket) => {
    // The time for the first head runs from the start.
    waits.set(socket, { bytesRead: -1, idleMs: 0, headMs: 0 });
    socket.on("close", () => waits.delete(socket));
  });
  const onRequest = ({ socket }: IncomingMessage, outgoing: ServerResponse): void => {
    outgoing.once("finish", () => {
      if (waits.has(socket))
        waits.set(socket, { bytesRead: socket.bytesRead, idleMs: 0, headMs: 0 });
    });
  };
  server.prependListener("request", onRequest).prependListener("checkContinue", onRequest);
  const sweep = (): void => {
    for (const [socket, wait] of waits) {
      if (socket._httpMessage || !socket.writable) continue;
      if (socket.bytesRead > wait.bytesRead) wait.headMs += sweepMs;
      else wait.idleMs += sweepMs;
      // Like node:http, wait a little longer than advertised to clients.
      if (wait.idleMs > server.keepAliveTimeout + sweepMs) socket.destroy();
      else if (wait.headMs > server.headersTimeout) {
        refuseOnWire(socket, LATE);
        endGently(socket);
      }
    }
  };
  server.once("listening", () => {
    const timer = setInterval(sweep, sweepMs).unref();
    server.once("close", () => clearInterval(timer));
  });
}
