/** The orderly stop of a node:http server (docs/internals/http.md#draining-connections). */
import type { Server, ServerResponse } from "node:http";
import type { Server as Acceptor, Socket } from "node:net";
import { LISTEN_BACKLOG } from "../../src/env/listen-backlog.ts";
import {
  clearInterval,
  clearTimeout,
  nextTurn,
  setInterval,
  setTimeout,
  sleep,
} from "../system/real-timers.ts";
import { DRAIN_IDLE_MS, DRAIN_POLL_MS } from "./listener.ts";
import { STOPPING } from "./refusals.ts";
import { closeAfterResponse, endGently, refuseOnWire } from "./refuse-node.ts";
import type { TlsFront } from "./tls-front.ts";

/** Node detaches a response from its socket once the kernel has all of it. */
type HttpSocket = Socket & { readonly _httpMessage?: ServerResponse | null };

/** While Deno has something to run, it polls its sockets only once in 61 turns. */
const DENO_TURNS_PER_POLL = 64;

/** Resolves after the event loop has handled what its sockets had ready. */
async function afterPoll(): Promise<void> {
  if ("Deno" in globalThis) {
    for (let turn = 0; turn < DENO_TURNS_PER_POLL; turn++) await nextTurn();
    // Waiting makes it poll again, as late as possible. That alone would not do: after a stall, nothing waits.
    await sleep(1);
  }
  await nextTurn();
}

export class NodeDrain {
  /** From now on, each response must be the last of its connection. */
  isDraining = false;
  readonly #acceptor: Acceptor;
  readonly #isBusyElsewhere: (socket: Socket) => boolean;
  /** The open connections, each with the time that it has been idle during the drain. */
  readonly #idleMs = new Map<HttpSocket, number>();
  readonly #front: TlsFront | null;
  #accepted = 0;
  #drainedMs = 0;

  /** `isBusyElsewhere`: the connection has a request that node:http does not know of. */
  constructor(
    server: Server,
    isBusyElsewhere: (socket: Socket) => boolean,
    front: TlsFront | null,
  ) {
    this.#acceptor = front?.acceptor ?? server;
    this.#isBusyElsewhere = isBusyElsewhere;
    this.#front = front;
    this.#acceptor.on("connection", () => this.#accepted++);
    server.on("connection", (socket: Socket) => {
      this.#idleMs.set(socket, 0);
      socket.on("close", () => this.#idleMs.delete(socket));
    });
    // `server.close` calls this. It would reset requests in transit, and cut off responses that are still being sent.
    server.closeIdleConnections = () => undefined;
  }

  /** As Listener.close. */
  async close(graceMs: number, whenPortIsClosed?: () => Promise<void>): Promise<void> {
    if (graceMs > 0) await this.#acceptQueued();
    // Stop listening first: a client that is told to close reconnects at once, and must be refused rather than reset.
    const closed = new Promise((resolve) => this.#acceptor.close(resolve));
    if (graceMs > 0 && whenPortIsClosed !== undefined) await whenPortIsClosed();
    this.isDraining = true;
    for (const { _httpMessage: outgoing } of this.#idleMs.keys()) {
      if (outgoing?.headersSent === false) closeAfterResponse(outgoing);
    }
    const poll = setInterval(() => this.#closeIdle(), DRAIN_POLL_MS);
    const grace = setTimeout(() => {
      this.#front?.abortHandshakes();
      for (const socket of this.#idleMs.keys()) socket.destroy();
    }, graceMs);
    await closed;
    clearInterval(poll);
    clearTimeout(grace);
  }

  /** Closing the listener resets the connections that the kernel has queued, and Node accepts only one per turn. */
  async #acceptQueued(): Promise<void> {
    // Linux queues one more than the backlog.
    const limit = this.#accepted + LISTEN_BACKLOG + 1;
    // The first turn may begin after its poll for I/O.
    await nextTurn();
    for (let before = -1; before < this.#accepted && this.#accepted < limit; await afterPoll()) {
      before = this.#accepted;
    }
  }

  /** Counts polls and not time, so that a stall of this process does not make a connection look idle. */
  #closeIdle(): void {
    this.#drainedMs += DRAIN_POLL_MS;
    // A handshake takes two round trips.
    if (this.#drainedMs >= 2 * DRAIN_IDLE_MS) this.#front?.abortHandshakes();
    for (const [socket, before] of this.#idleMs) {
      const idleMs = this.#isBusy(socket) ? 0 : before + DRAIN_POLL_MS;
      this.#idleMs.set(socket, idleMs);
      if (idleMs < DRAIN_IDLE_MS) continue;
      // A browser opens connections in advance, and would show a 408 on one of them to its user.
      if (idleMs >= 2 * DRAIN_IDLE_MS || socket.bytesRead === 0) socket.destroy();
      else if (socket.writable) {
        // A request may be in transit. Its client takes this as the response, and knows that nothing was done.
        refuseOnWire(socket, STOPPING);
        endGently(socket);
      }
    }
  }

  #isBusy(socket: HttpSocket): boolean {
    if (socket.writableEnded) return socket.writableLength > 0;
    return Boolean(socket._httpMessage) || this.#isBusyElsewhere(socket);
  }
}
