import type { Clock } from "../../../env/clock.ts";
import { DeadlineTimer } from "../../../env/deadline-timer.ts";
import type { PeerResponse, StreamReader, StreamSocket } from "../../../env/transport.ts";
import { type Frame, type Framer, REQUEST_STATUS, TOO_LARGE_STATUS } from "../wire/frames.ts";

/**
 * `timeout`: no response by the deadline. `closed`: the stream ended first. `too-large`: the response did not fit in a
 * frame. In each case the request may have been executed.
 */
export type FrameFailure = "timeout" | "closed" | "too-large";

export interface FramedRequest {
  /** Monotonic times. */
  readonly sentMs: number;
  readonly deadlineMs: number;
  /** Called once. */
  readonly settle: (outcome: PeerResponse | FrameFailure, nowMs: number) => void;
}

/** The caller's end of one stream. */
export class CallerStream implements StreamReader {
  /** When the last response arrived. */
  heardMs = Number.NEGATIVE_INFINITY;
  readonly #clock: Clock;
  readonly #onForged: () => void;
  readonly #deadlines: DeadlineTimer;
  /** By frame number. */
  readonly #unanswered = new Map<number, FramedRequest>();
  #ends: { readonly socket: StreamSocket; readonly framer: Framer } | null = null;
  #isDraining = false;

  constructor(clock: Clock, onForged: () => void) {
    this.#clock = clock;
    this.#onForged = onForged;
    this.#deadlines = new DeadlineTimer(clock, (nowMs) => this.#expire(nowMs));
  }

  get takesRequests(): boolean {
    return !this.#isDraining;
  }

  /** When the oldest unanswered request was sent; Infinity if there is none. */
  get owedSinceMs(): number {
    return this.#unanswered.values().next().value?.sentMs ?? Number.POSITIVE_INFINITY;
  }

  /** Call when the peer has accepted the upgrade. */
  attach(socket: StreamSocket, framer: Framer): void {
    if (this.#isDraining) socket.close();
    else this.#ends = { socket, framer };
  }

  /** REQUIRES: the body fits in a frame. */
  send(body: Uint8Array, beganMs: number, request: FramedRequest): void {
    if (this.#ends === null) {
      request.settle("closed", request.sentMs);
      return;
    }
    const { socket, framer } = this.#ends;
    const frame = framer.seal(REQUEST_STATUS, beganMs, body);
    this.#unanswered.set(framer.sealed, request);
    this.#deadlines.arm(request.deadlineMs);
    socket.write(frame);
  }

  onData(chunk: Uint8Array): void {
    if (this.#ends === null || this.#ends.framer.open(chunk, this.#onFrame)) return;
    this.#onForged();
    this.onClose();
  }

  onClose(): void {
    const ends = this.#ends;
    this.#ends = null;
    this.#isDraining = true;
    this.#deadlines.close();
    ends?.socket.close();
    const lost = [...this.#unanswered.values()];
    this.#unanswered.clear();
    for (const request of lost) request.settle("closed", this.#clock.monotonicMs());
  }

  /** Closes the stream once each request has its response or has timed out. */
  drain(): void {
    this.#isDraining = true;
    if (this.#unanswered.size === 0) this.onClose();
  }

  readonly #onFrame = ({ status, mark, body }: Frame): void => {
    const nowMs = this.#clock.monotonicMs();
    this.heardMs = nowMs;
    const request = this.#unanswered.get(mark);
    if (request === undefined) return;
    this.#unanswered.delete(mark);
    // After a pause a process may see responses before its timers fire.
    if (nowMs > request.deadlineMs) request.settle("timeout", nowMs);
    else if (status === TOO_LARGE_STATUS) request.settle("too-large", nowMs);
    else request.settle({ status, auth: "", body }, nowMs);
    if (this.#isDraining) this.drain();
  };

  /** Returns the next deadline. */
  #expire(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    for (const [number, request] of this.#unanswered) {
      if (request.deadlineMs > nowMs) {
        nextMs = Math.min(nextMs, request.deadlineMs);
        continue;
      }
      this.#unanswered.delete(number);
      // The connection may be dead, and a request with a short timeout ends before it is resent.
      if (this.heardMs <= request.sentMs) this.#isDraining = true;
      request.settle("timeout", nowMs);
    }
    if (this.#isDraining) this.drain();
    return nextMs;
  }
}
