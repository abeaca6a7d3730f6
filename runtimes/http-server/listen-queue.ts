/**
 * The length of a listener's accept queue. It is long, so that a burst of patient clients needs no second handshake.
 * But in a flood of impatient ones, a long queue holds each connection until its client has left, and then nothing is
 * served. So it is shortened while clients leave without a response (docs/internals/admission.md, "New connections").
 */
import type { Server, Socket } from "node:net";
import { LISTEN_BACKLOG } from "../../src/env/listen-backlog.ts";
import { clearTimeout, monotonicMs, setTimeout } from "../system/real-timers.ts";
import { listenAgain } from "./bind-server.ts";

/** Node's default. A node works through this many connections well within a second. */
export const SHORT_BACKLOG = 511;
/** This many connections that are abandoned within ABANDONED_WITHIN_MS show a flood. */
export const ABANDONED_MIN = 64;
const ABANDONED_WITHIN_MS = 1_000;
/** How long the queue stays short after the last sign of a flood. */
const SHORT_MS = 5_000;

export class ListenQueue {
  readonly #acceptor: Server;
  readonly #shortMs: number;
  #abandoned = 0;
  #countedSinceMs = Number.NEGATIVE_INFINITY;
  /** Set while the queue is short. */
  #lengthen: NodeJS.Timeout | undefined;

  /** Only tests change `shortMs`. */
  constructor(acceptor: Server, shortMs = SHORT_MS) {
    this.#acceptor = acceptor;
    this.#shortMs = shortMs;
    acceptor.once("close", () => clearTimeout(this.#lengthen));
  }

  /** While this is true, the client of a new connection has probably left already. */
  get isFlooded(): boolean {
    return this.#lengthen !== undefined;
  }

  /** A connection is abandoned if it closes with a request, but without any response. A port check sends none. */
  watch(socket: Socket): void {
    socket.on("close", () => {
      if (socket.bytesRead > 0 && socket.bytesWritten === 0) this.noteAbandoned();
    });
  }

  noteAbandoned(): void {
    const nowMs = monotonicMs();
    if (nowMs - this.#countedSinceMs > ABANDONED_WITHIN_MS) {
      this.#countedSinceMs = nowMs;
      this.#abandoned = 0;
    }
    if (++this.#abandoned !== ABANDONED_MIN) return;
    clearTimeout(this.#lengthen);
    this.#lengthen = setTimeout(() => {
      this.#lengthen = undefined;
      listenAgain(this.#acceptor, LISTEN_BACKLOG);
    }, this.#shortMs).unref();
    listenAgain(this.#acceptor, SHORT_BACKLOG);
  }
}
