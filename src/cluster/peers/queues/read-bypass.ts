/**
 * Lets reads overtake messages that wait for the peer's disk. A request is answered only when all its messages are, and
 * a queue has few requests in flight. So a blocked queue also sends a copy of each read here, which the peer answers or
 * refuses without waiting. The original keeps its place, and serves a read whose own row is not durable yet.
 */
import type { Clock } from "../../../env/clock.ts";
import { asPeerError, fail, type PendingMessage } from "../caller/peer-message.ts";
import { controlMessage } from "../wire/control-message.ts";
import { type MessageKind, PeerError, type WireFields } from "../wire/peer-channel.ts";
import { readArray } from "../wire/wire-read.ts";
import { count, plain, wireStruct } from "../wire/wire-struct.ts";

/** A request blocks its queue when it is unanswered for this long beyond two round trips. Most fsyncs take less. */
export const BLOCKED_AFTER_MS = 100;
/** A slow response to a copy is forgotten over this many times its duration. */
const MEMORY_FACTOR = 10;
/** More than any read has. */
const FIELDS_MAX = 64;
/** Refusals of the copy that say nothing about the original. */
const INCONCLUSIVE: readonly string[] = ["overloaded", "expired"];

const unchanged = (fields: WireFields): WireFields => fields;

/** Wraps a read, which passes its own checks, and has its response. PeerServer handles it. */
export const NO_WAIT = controlMessage({
  id: 96,
  name: "noWait",
  onDiskFull: "nothing-stored",
  skipsBarrier: "both",
  request: wireStruct({
    kind: count,
    fields: plain((fields, index, name) => readArray(fields, index, name, FIELDS_MAX)),
  }),
  response: { encode: unchanged, decode: unchanged },
});

/** The refusal of a read that would have to wait. See MessageContext.mustNotWait. */
export function wouldWait(): PeerError {
  return new PeerError("refused", "overloaded", "This read cannot be answered without waiting");
}

interface Queue {
  send(kind: MessageKind, fields: WireFields, timeoutMs: number): Promise<WireFields>;
}

export class ReadBypass {
  readonly #clock: Clock;
  readonly #queue: Queue;
  /** How long the latest answered copy took, and when it ended. */
  #tripMs = 0;
  #answeredMs = 0;

  /** REQUIRES: `queue` carries nothing else, and is not shed for the failures of other queues. */
  constructor(clock: Clock, queue: Queue) {
    this.#clock = clock;
    this.#queue = queue;
  }

  /** Slow copies show an overloaded peer or link, which more copies would only harm. */
  blockedAfterMs(distanceMs: number, nowMs: number): number {
    const tripMs = this.#tripMs - (nowMs - this.#answeredMs) / MEMORY_FACTOR;
    return BLOCKED_AFTER_MS + 2 * Math.max(distanceMs, tripMs);
  }

  /** Null if only the original can tell. @throws PeerError: the peer's refusal of the read itself */
  async send(kind: MessageKind, fields: WireFields, timeoutMs: number): Promise<WireFields | null> {
    const sentMs = this.#clock.monotonicMs();
    const wrapper = { ...NO_WAIT, operationsIn: () => kind.operationsIn?.(fields) ?? 1 };
    const request = NO_WAIT.request.encode({ kind: kind.id, fields });
    try {
      const response = await this.#queue.send(wrapper, request, timeoutMs);
      this.#noteAnswer(sentMs);
      return response;
    } catch (error) {
      const { outcome, code } = asPeerError(error);
      if (outcome === "refused" && !INCONCLUSIVE.includes(code)) throw error;
      return null;
    }
  }

  #noteAnswer(sentMs: number): void {
    this.#answeredMs = this.#clock.monotonicMs();
    this.#tripMs = this.#answeredMs - sentMs;
  }

  /** Sends the one copy of a read. The first response to either settles it. */
  copy(message: PendingMessage, nowMs: number): void {
    message.mayBypass = false;
    this.send(message.kind, message.fields, message.deadlineMs - nowMs).then(
      (response) => {
        if (response === null) return;
        message.settled = true;
        message.resolve(response);
      },
      (error: unknown) => fail(message, asPeerError(error)),
    );
  }
}
