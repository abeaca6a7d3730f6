/**
 * An upgraded connection between two processes, with the semantics of TCP. Each direction is ordered, so a frame that is
 * lost or held delays all later ones. It can be reset, or go silently dead. The checkers see each frame as a request or
 * a response like those of HTTP. REQUIRES: each write is one whole frame.
 */

import { MESSAGES_PATH, STREAM_PATH } from "../../src/cluster/peers/auth/peer-auth.ts";
import { frameAt } from "../../src/cluster/peers/wire/frames.ts";
import { decodeRequest } from "../../src/cluster/peers/wire/peer-codec.ts";
import type { Timer } from "../../src/env/clock.ts";
import type {
  PeerRequest,
  PeerResponse,
  StreamReader,
  StreamSocket,
} from "../../src/env/transport.ts";
import type { Connection } from "./connections.ts";
import type { NetworkParts } from "./network-parts.ts";
import type { SimProcess } from "./sim-process.ts";

/** What the network does to one attempt to send a frame. A number is its delay. */
export type Transit = number | "lost" | "reset";

export interface StreamParts {
  readonly network: NetworkParts;
  readonly caller: SimProcess;
  readonly receiver: SimProcess;
  readonly connection: Connection;
  readonly reader: StreamReader;
  readonly accept: (socket: StreamSocket) => StreamReader;
  readonly transit: (direction: "request" | "response", exchange: FramedExchange) => Transit;
  /** Whether a hanging proxy keeps a request, and calls `deliver` later. */
  readonly holds: (deliver: () => void) => boolean;
  readonly onClose: () => void;
}

export interface FramedExchange {
  readonly request: PeerRequest;
  readonly sentMs: number;
  /** Null once the caller has stopped waiting. */
  timeout: Timer | null;
  judge: (response: PeerResponse) => void;
}

interface Segment {
  hasArrived: boolean;
  readonly deliver: () => void;
}

/** Linux's least timeout. It doubles with each retransmission. After the last one the stream stays silent. */
const RETRANSMIT_MS = 200;
const RETRANSMISSIONS_MAX = 6;

export class SimStream implements StreamSocket {
  readonly #parts: StreamParts;
  readonly #served: StreamReader;
  readonly #underWay = { request: [] as Segment[], response: [] as Segment[] };
  /** By the number of the request's frame, until the response is written. */
  readonly #exchanges = new Map<number, FramedExchange>();
  #frames = 0;
  #awaited = 0;
  #isClosed = false;
  #isReset = false;

  constructor(parts: StreamParts) {
    this.#parts = parts;
    this.#served = parts.accept({
      write: (bytes) => this.#respond(bytes),
      close: () => this.#reset(),
    });
  }

  write(bytes: Uint8Array): void {
    const { network, caller, receiver, connection } = this.#parts;
    if (this.#isClosed || !caller.alive) return;
    const request = requestOf(bytes);
    const sentMs = network.clock.monotonicMs();
    const timeout = caller.clock.after(request.timeoutMs, () => this.#stopWaiting(exchange, null));
    const exchange: FramedExchange = { request, sentMs, timeout, judge: () => undefined };
    this.#exchanges.set(++this.#frames, exchange);
    this.#awaited++;
    connection.idleSinceMs = null;
    network.count("request in a frame");
    network.onRequest(caller, receiver.index, request);
    this.#send("request", exchange, () => {
      if (!receiver.alive) this.#reset();
      else receiver.deliver(() => this.#take(exchange, bytes));
    });
    caller.sent();
  }

  /** The caller's end. What it has written may still arrive. */
  close(): void {
    this.#isClosed = true;
    this.#parts.onClose();
  }

  #take(exchange: FramedExchange, bytes: Uint8Array): void {
    const { network, receiver } = this.#parts;
    const ageMs = network.clock.monotonicMs() - exchange.sentMs;
    exchange.judge = network.onTake(receiver.index, exchange.request, ageMs);
    // A socket may deliver a frame in parts. A real one reads into its own buffer.
    const cut = network.random.chance(0.25) ? network.random.below(bytes.length) : 0;
    if (cut > 0) this.#served.onData(bytes.slice(0, cut));
    this.#served.onData(bytes.slice(cut));
  }

  #respond(bytes: Uint8Array): void {
    const { network, caller, receiver, reader } = this.#parts;
    const { status, mark, body } = frameAt(bytes, 0);
    const exchange = this.#exchanges.get(mark);
    if (exchange === undefined) throw new Error(`A second response to frame ${mark}`);
    this.#exchanges.delete(mark);
    const response = { status, auth: "", body };
    exchange.judge(response);
    if (!receiver.alive || this.#isClosed) return;
    network.onResponse(receiver.index, caller.index, exchange.request, response);
    this.#send("response", exchange, () =>
      caller.deliver(() => {
        if (this.#isClosed) return;
        this.#stopWaiting(exchange, response);
        reader.onData(bytes.slice());
      }),
    );
    receiver.sent();
  }

  #stopWaiting(exchange: FramedExchange, response: PeerResponse | null): void {
    const { network, caller, receiver, connection } = this.#parts;
    if (exchange.timeout === null) return;
    exchange.timeout.cancel();
    exchange.timeout = null;
    if (--this.#awaited === 0) connection.idleSinceMs = network.clock.monotonicMs();
    if (response === null) network.onUnanswered(caller, receiver.index);
    else network.onReceived(caller, receiver.index, { request: exchange.request, response });
  }

  #send(direction: "request" | "response", exchange: FramedExchange, deliver: () => void): void {
    const { network, caller, receiver, transit, holds } = this.#parts;
    const { clock, trace, count } = network;
    const queue = this.#underWay[direction];
    const segment = { hasArrived: false, deliver };
    queue.push(segment);
    const arrive = (): void => {
      segment.hasArrived = true;
      while (queue[0]?.hasArrived === true) queue.shift()?.deliver();
    };
    const attempt = (retransmissions: number): void => {
      const fate = transit(direction, exchange);
      const link = `${caller.index}>${receiver.index}`;
      trace.add(clock.monotonicMs(), `frame ${link} ${direction} ${fate}`);
      if (fate === "reset") this.#reset();
      else if (fate !== "lost") {
        if (direction === "response" || !holds(arrive)) clock.afterPlainly(fate, arrive);
      } else if (retransmissions < RETRANSMISSIONS_MAX) {
        count("frame retransmitted");
        clock.afterPlainly(RETRANSMIT_MS << retransmissions, () => attempt(retransmissions + 1));
      }
    };
    attempt(0);
  }

  /** The caller learns of it soon, unless a NAT has forgotten the connection. */
  #reset(): void {
    const { network, caller, reader, connection } = this.#parts;
    if (this.#isReset || connection.isDead) return;
    this.#isReset = true;
    network.count("stream reset");
    caller.clock.after(network.options.nearMs, () => reader.onClose());
  }
}

/** The frame that tests a new stream has no messages. */
function requestOf(frame: Uint8Array): PeerRequest {
  const { body } = frameAt(frame, 0);
  if (body.length === 0) return { url: "", path: STREAM_PATH, auth: "", body, timeoutMs: 3_000 };
  const timeouts = decodeRequest(body).flat.filter((_, at) => at % 3 === 1) as number[];
  return { url: "", path: MESSAGES_PATH, auth: "", body, timeoutMs: Math.max(...timeouts) };
}
