/** The direct queue to one peer. Its requests never wait for earlier ones, and carry one message or one group. */

import {
  PEER_QUEUE_ITEMS_MAX,
  SLICE_BYTES,
  SLICE_OPERATION_BYTES,
} from "../../../core/base/limits.ts";
import { type Listed, NO_POSITION, Roster } from "../../../core/collections/roster.ts";
import {
  asPeerError,
  expired,
  fail,
  type PendingMessage,
  settleWith,
  tooLarge,
} from "../caller/peer-message.ts";
import type { RacedResponse } from "../caller/resender.ts";
import {
  type MessageKind,
  PeerError,
  type WireFields,
  type WireValue,
} from "../wire/peer-channel.ts";
import { encodeRequest, estimateWireBytes, PEER_MESSAGE_BYTES_MAX } from "../wire/peer-codec.ts";
import { PROBE } from "../wire/probe-message.ts";
import type { AloneQueueOptions } from "./alone-queue.ts";
import { LatencyRing } from "./latency-ring.ts";
import type { Pinger } from "./pinger.ts";

/** More messages or requests in flight are refused. The requests of both queues fit the receiver's replay window. */
export interface DirectLimits {
  readonly messagesMax: number;
  readonly requestsMax: number;
  /** Messages per request. */
  readonly groupMax: number;
  /** A larger message gains nothing from grouping. */
  readonly groupedBytesMax: number;
}

const SINGLE_LIMITS: DirectLimits = {
  messagesMax: 512,
  requestsMax: 512,
  groupMax: 64,
  groupedBytesMax: 16_384,
};

/** A group is at most one slice, which is limited by bytes. */
export const BULK_LIMITS: DirectLimits = {
  messagesMax: 2 * PEER_QUEUE_ITEMS_MAX,
  requestsMax: 384,
  groupMax: SLICE_BYTES / SLICE_OPERATION_BYTES,
  groupedBytesMax: SLICE_BYTES,
};

/** A request has the earliest deadline of its messages. A message loses at most this share of its timeout to that. */
const TIME_LOST_MAX = 0.02;

type Messages = [PendingMessage, ...PendingMessage[]];

interface Group extends Listed {
  readonly name: string;
  readonly messages: Messages;
}

export interface DirectQueueOptions extends AloneQueueOptions {
  readonly pinger?: Pinger;
}

export class DirectQueue {
  readonly #options: DirectQueueOptions;
  /** Sent at the end of this event-loop turn. */
  readonly #groups = new Roster<Group>();
  readonly #limits: DirectLimits;
  /** Of the repeatable requests that clients wait for. */
  readonly #latencies = new LatencyRing();
  #inFlight = 0;
  #requests = 0;

  constructor(options: DirectQueueOptions, limits: DirectLimits = SINGLE_LIMITS) {
    this.#limits = limits;
    this.#options = options;
  }

  /** `group`: see SendOptions. @throws PeerError */
  send(
    kind: MessageKind,
    fields: WireFields,
    timeoutMs: number,
    group?: string,
  ): Promise<WireFields> {
    const { env, stats } = this.#options;
    return new Promise((resolve, reject) => {
      const { messagesMax, requestsMax, groupedBytesMax } = this.#limits;
      if (this.#inFlight >= messagesMax || this.#requests >= requestsMax) {
        stats.overloaded++;
        throw new PeerError("refused", "overloaded", "Not sent: too many messages in flight");
      }
      const bytes = estimateWireBytes(fields);
      if (bytes > PEER_MESSAGE_BYTES_MAX) throw tooLarge(bytes);
      const queuedMs = env.clock.monotonicMs();
      const deadlineMs = queuedMs + timeoutMs;
      const message = {
        kind,
        fields,
        bytes,
        queuedMs,
        deadlineMs,
        resolve,
        reject,
        settled: false,
      };
      this.#inFlight++;
      if (group === undefined || bytes > groupedBytesMax) void this.#request([message]);
      else this.#join(group, message);
    });
  }

  #join(name: string, message: PendingMessage): void {
    const waiting = this.#groups.items.find((group) => group.name === name);
    if (waiting !== undefined && fitsInto(waiting.messages, message, this.#limits)) {
      waiting.messages.push(message);
      return;
    }
    if (waiting !== undefined) this.#groups.delete(waiting);
    const group: Group = { name, messages: [message], position: NO_POSITION };
    this.#groups.add(group);
    this.#options.env.clock.endOfTurn(() => {
      this.#groups.delete(group);
      void this.#request(group.messages);
    });
  }

  /** Never rejects: it settles each message instead. */
  async #request(messages: Messages): Promise<void> {
    const { env, caller, clusterId, stats, pinger } = this.#options;
    const [{ kind, queuedMs }] = messages;
    const deadlineMs = Math.min(...messages.map((message) => message.deadlineMs));
    const isProbe = kind.id === PROBE.id;
    const awaited = kind.isAwaited && pinger?.begin(queuedMs);
    this.#requests++;
    try {
      if (!(isProbe ? caller.isOpen : caller.hasSession)) {
        await caller.greetWithin(Math.max(0, deadlineMs - env.clock.monotonicMs()), isProbe);
      }
      const leftMs = Math.ceil(deadlineMs - env.clock.monotonicMs());
      if (leftMs <= 0) {
        stats.expired += messages.length;
        throw expired();
      }
      stats.messages += messages.length;
      const flat: WireValue[] = [];
      for (const message of messages) flat.push(message.kind.id, leftMs, message.fields);
      const body = encodeRequest(clusterId() ?? "", flat);
      // Other repeatable messages come here with large values, which the receiver takes long to fetch.
      const isResent = kind.isRepeatable && kind.isAwaited && messages.length === 1;
      const called = isResent
        ? this.#callRepeatable(body, queuedMs, leftMs)
        : caller.call(body, queuedMs, leftMs, isProbe);
      settleWith(messages, await called);
    } catch (error) {
      for (const message of messages) fail(message, asPeerError(error));
    } finally {
      this.#inFlight -= messages.length;
      this.#requests--;
      if (awaited) pinger?.end(awaited);
    }
  }

  async #callRepeatable(
    body: Uint8Array,
    queuedMs: number,
    leftMs: number,
  ): Promise<RacedResponse> {
    const { env, caller } = this.#options;
    const sentMs = env.clock.monotonicMs();
    const medianMs = Math.max(this.#latencies.percentile(50), caller.distanceMs);
    const response = await new Promise<RacedResponse>((onResponse, onFailure) =>
      caller.callRepeatable(body, queuedMs, leftMs, { sentMs, medianMs, onResponse, onFailure }),
    );
    this.#latencies.add(env.clock.monotonicMs() - sentMs);
    return response;
  }
}

function fitsInto(
  group: Messages,
  { deadlineMs, queuedMs }: PendingMessage,
  { groupMax }: DirectLimits,
): boolean {
  const apartMs = Math.abs(deadlineMs - group[0].deadlineMs);
  return group.length < groupMax && apartMs <= (deadlineMs - queuedMs) * TIME_LOST_MAX;
}
