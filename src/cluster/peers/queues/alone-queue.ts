import type { DeadlineEnv } from "../../../env/env.ts";
import type { PeerCaller } from "../caller/peer-caller.ts";
import {
  asPeerError,
  expired,
  fail,
  type PendingMessage,
  settleWith,
} from "../caller/peer-message.ts";
import type { PeerStats } from "../caller/peer-stats.ts";
import { PeerError } from "../wire/peer-channel.ts";
import { encodeRequest } from "../wire/peer-codec.ts";

/** Large responses in flight: few enough to bound memory, enough to hide a round trip between regions. */
const IN_FLIGHT_MAX = 32;

export interface AloneQueueOptions {
  readonly env: DeadlineEnv;
  readonly caller: PeerCaller;
  readonly clusterId: () => string | undefined;
  readonly stats: PeerStats;
}

/**
 * Resends each message whose response was too large for a batch in its own request, where it delays no others. Such
 * messages are reads or were refused, so resending is safe.
 */
export class AloneQueue {
  readonly #options: AloneQueueOptions;
  #waiting: PendingMessage[] = [];
  #inFlight = 0;

  constructor(options: AloneQueueOptions) {
    this.#options = options;
  }

  add(message: PendingMessage): void {
    if (this.#inFlight < IN_FLIGHT_MAX) void this.#askFrom(message);
    else this.#waiting.push(message);
  }

  async #askFrom(first: PendingMessage): Promise<void> {
    this.#inFlight++;
    for (let next: PendingMessage | undefined = first; next !== undefined;) {
      await this.#ask(next);
      next = this.#waiting.shift();
    }
    this.#inFlight--;
  }

  async #ask(message: PendingMessage): Promise<void> {
    const { caller, clusterId, env, stats } = this.#options;
    const leftMs = Math.ceil(message.deadlineMs - env.clock.monotonicMs());
    if (leftMs <= 0) {
      stats.expired++;
      fail(message, expired());
      return;
    }
    stats.messages++;
    try {
      const body = encodeRequest(clusterId() ?? "", [message.kind.id, leftMs, message.fields]);
      settleWith([message], await caller.call(body, message.queuedMs, leftMs));
    } catch (error) {
      fail(message, asPeerError(error));
    }
  }

  /** Fails the queued messages that have expired. Returns the next deadline. */
  expire(nowMs: number): number {
    let nextMs = Number.POSITIVE_INFINITY;
    this.#waiting = this.#waiting.filter((message) => {
      if (message.deadlineMs > nowMs) {
        nextMs = Math.min(nextMs, message.deadlineMs);
        return true;
      }
      this.#options.stats.expired++;
      fail(message, expired());
      return false;
    });
    return nextMs;
  }

  close(): void {
    for (const message of this.#waiting.splice(0)) {
      fail(message, new PeerError("unreachable", "closed", "Not sent: this node is stopping"));
    }
  }
}
