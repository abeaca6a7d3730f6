/**
 * The batch queue to one peer: all queued messages go in one request. A message is sent at once if nothing is in
 * flight. Otherwise it waits for the next response, but at most an eighth of the round trip. That keeps one or two
 * large requests in flight within a data centre, and eight evenly spaced ones between regions.
 */

import {
  PEER_INFLIGHT_MAX,
  PEER_QUEUE_BYTES_MAX,
  PEER_QUEUE_ITEMS_MAX,
  RECORD_ALONE_BYTES,
} from "../../../core/base/limits.ts";
import { type Listed, NO_POSITION, Roster } from "../../../core/collections/roster.ts";
import type { Timer } from "../../../env/clock.ts";
import { DeadlineTimer } from "../../../env/deadline-timer.ts";
import {
  asPeerError,
  expired,
  fail,
  type PendingMessage,
  settleWith,
  tooLarge,
} from "../caller/peer-message.ts";
import type { RacedResponse } from "../caller/resender.ts";
import { FRAME_BODY_BYTES_MAX } from "../wire/frames.ts";
import {
  type MessageKind,
  PeerError,
  type WireFields,
  type WireValue,
} from "../wire/peer-channel.ts";
import {
  encodeRequest,
  estimateWireBytes,
  PEER_BATCH_MESSAGES_MAX,
  PEER_MESSAGE_BYTES_MAX,
} from "../wire/peer-codec.ts";
import { AloneQueue, type AloneQueueOptions } from "./alone-queue.ts";
import { LatencyRing } from "./latency-ring.ts";
import type { LoadShedder } from "./load-shedder.ts";
import { BLOCKED_AFTER_MS, type ReadBypass } from "./read-bypass.ts";

/** Larger batches save nothing more, and block the receiver for long. */
const BATCH_BYTES_MAX = 1 << 20;
/** A wait this short is unnoticeable and saves a request. */
const PACE_MIN_MS = 1;
/** Assumed before the first response. A request with a timeout below two round trips may fail at a healthy peer. */
const ROUND_TRIP_GUESS_MS = 50;
/** A failure with at least this timeout counts against the peer, even if large responses inflated the round trip. */
const CONCLUSIVE_MS = 1_000;
/** A silence that is this much longer than twice the median is a stall, unless it begins this soon after another. */
const STALL_MS = 400;
/** A response that is too large for a frame costs a second round trip, which only a peer this near may risk. */
const NEAR_MS = 5;
/** How often a queue with unanswered reads checks whether it is blocked. */
const BLOCKED_CHECK_MS = 50;
const MESSAGE_OVERHEAD_BYTES = 8;

interface Batch extends Listed {
  readonly messages: readonly PendingMessage[];
  readonly sentMs: number;
  readonly timeoutMs: number;
}

const READY = Promise.resolve();
const nothing = (): void => undefined;

/**
 * Runs `act` a few promise jobs later. The fan-outs of one group commit start in the jobs after the commit, some a job
 * or two late. This collects them all without the latency of waiting for the end of the event-loop turn.
 */
function afterPresentJobs(act: () => void): void {
  void READY.then(nothing).then(nothing).then(nothing).then(act);
}

function operationsIn(kind: MessageKind, fields: WireFields): number {
  return kind.operationsIn === undefined ? 1 : Math.max(1, kind.operationsIn(fields));
}

async function responseOr(error: PeerError, copy: Promise<WireFields | null>): Promise<WireFields> {
  const response = await copy;
  if (response === null) throw error;
  return response;
}

export interface PeerQueueOptions extends AloneQueueOptions {
  readonly shedder: LoadShedder;
  /** Its small repeatable requests may travel on the peer's stream. */
  readonly mayStream?: true;
  readonly bypass?: ReadBypass;
}

export class PeerQueue {
  /**
   * Since when the peer has owed a response; Infinity if it owes none. Only a response clears it, never a timeout. A
   * request that is older than an answered one does not count, or one dead connection would condemn the peer.
   */
  owedSinceMs = Number.POSITIVE_INFINITY;
  /** The median of `latencyMs` without stalls, and at least the peer's distance. */
  medianMs = 0;
  readonly #options: PeerQueueOptions;
  readonly #latencies = new LatencyRing();
  /** A queue that is otherwise quiet may carry most of its requests during a stall. */
  readonly #usualLatencies = new LatencyRing();
  readonly #batches = new Roster<Batch>();
  readonly #shedder: LoadShedder;
  readonly #alone: AloneQueue;
  readonly #deadlines: DeadlineTimer;
  #queue: PendingMessage[] = [];
  #queuedBytes = 0;
  #queuedOperations = 0;
  #flushing = false;
  #greeting = false;
  /** The latest check found the queue blocked, so each new read checks too. */
  #wasBlocked = false;
  #paceTimer: Timer | null = null;
  #lastSentMs = Number.NEGATIVE_INFINITY;
  #roundTripMs: number | undefined;
  #lastTripMs = 0;
  /** When the newest batch that got a response was sent. */
  #answeredSentMs = Number.NEGATIVE_INFINITY;
  /** When the latest long silence ended, and the latest one that was a stall. */
  #silenceEndMs = Number.NEGATIVE_INFINITY;
  #stallEndMs = Number.NEGATIVE_INFINITY;

  constructor(options: PeerQueueOptions) {
    this.#options = options;
    this.#shedder = options.shedder;
    this.#alone = new AloneQueue(options);
    this.#deadlines = new DeadlineTimer(options.env.clock, (nowMs) => this.#onDeadline(nowMs));
  }

  get queued(): number {
    return this.#queue.length;
  }

  get isIdle(): boolean {
    return this.#queue.length === 0 && this.#batches.size === 0;
  }

  /** The peer has responded, to a batch or to a hello. */
  noteResponse(): void {
    this.owedSinceMs = Number.POSITIVE_INFINITY;
    this.medianMs = Math.max(this.#usualLatencies.percentile(50), this.#options.caller.distanceMs);
  }

  /** Smoothed time from sending a batch to its response (Jacobson 1988, gain 1/8); undefined before the first. */
  get roundTripMs(): number | undefined {
    return this.#roundTripMs;
  }

  /** Measured on the oldest message of each request, queueing included. 0 before the first response. */
  latencyMs(percent: number): number {
    return this.#latencies.percentile(percent);
  }

  send(
    kind: MessageKind,
    fields: WireFields,
    timeoutMs: number,
    gather: "jobs" | "turn" = "jobs",
  ): Promise<WireFields> {
    const { env, stats, bypass } = this.#options;
    const nowMs = env.clock.monotonicMs();
    const mayBypass = bypass !== undefined && kind.isRead?.(fields) === true;
    if (this.#shedder.isClosed(nowMs)) {
      stats.shed++;
      const error = new PeerError(
        "unreachable",
        "peer_failing",
        "Not sent: the peer failed several times",
      );
      // Requests that have timed out may only have waited for the peer's disk.
      if (!mayBypass || this.#shedder.failedAfterMs < BLOCKED_AFTER_MS)
        return Promise.reject(error);
      return responseOr(error, bypass.send(kind, fields, timeoutMs));
    }
    const bytes = estimateWireBytes(fields) + MESSAGE_OVERHEAD_BYTES;
    if (bytes > PEER_MESSAGE_BYTES_MAX) return Promise.reject(tooLarge(bytes));
    if (this.#isFull(bytes)) {
      stats.overloaded++;
      const error = new PeerError(
        "refused",
        "overloaded",
        "Not sent: the queue for this peer is full",
      );
      if (!mayBypass || !this.#isBlocked(bypass, nowMs)) return Promise.reject(error);
      return responseOr(error, bypass.send(kind, fields, timeoutMs));
    }
    return new Promise((resolve, reject) => {
      const deadlineMs = nowMs + timeoutMs;
      const message: PendingMessage = {
        kind,
        fields,
        bytes,
        queuedMs: nowMs,
        deadlineMs,
        resolve,
        reject,
        settled: false,
        mayBypass,
      };
      this.#queue.push(message);
      this.#queuedBytes += bytes;
      this.#queuedOperations += operationsIn(kind, fields);
      const isCheckedFirst = mayBypass && timeoutMs > BLOCKED_CHECK_MS;
      this.#deadlines.arm(isCheckedFirst ? nowMs + BLOCKED_CHECK_MS : deadlineMs);
      if (mayBypass && this.#wasBlocked && this.#isBlocked(bypass, nowMs))
        bypass.copy(message, nowMs);
      if (!this.#flushing) this.#schedule(nowMs, gather);
    });
  }

  #isBlocked(bypass: ReadBypass, nowMs: number): boolean {
    const { distanceMs, resender } = this.#options.caller;
    const afterMs = bypass.blockedAfterMs(distanceMs, nowMs);
    this.#wasBlocked = this.#batches.items.some(
      ({ sentMs }) => resender.timer.awakeMs(sentMs, nowMs) >= afterMs,
    );
    return this.#wasBlocked;
  }

  /** Copies the unanswered reads if the queue is blocked. Returns the time of the next check. */
  #bypassReads(bypass: ReadBypass, nowMs: number): number {
    const isBlocked = this.#isBlocked(bypass, nowMs);
    for (const { messages } of [...this.#batches.items, { messages: this.#queue }]) {
      for (const message of messages) {
        if (message.settled || !message.mayBypass) continue;
        if (!isBlocked) return nowMs + BLOCKED_CHECK_MS;
        bypass.copy(message, nowMs);
      }
    }
    // A later check removes the answered reads from the queue.
    return isBlocked && this.#queue.length > 0
      ? nowMs + BLOCKED_CHECK_MS
      : Number.POSITIVE_INFINITY;
  }

  #isFull(bytes: number): boolean {
    if (this.#queue.length === 0) return false;
    return (
      this.#queuedOperations >= PEER_QUEUE_ITEMS_MAX ||
      this.#queuedBytes + bytes > PEER_QUEUE_BYTES_MAX
    );
  }

  /** Schedules the next flush for as soon as pacing allows. */
  #schedule(nowMs: number, gather: "jobs" | "turn"): void {
    if (this.#greeting || this.#batches.size >= this.#inFlightMax()) return;
    const waitMs = this.#batches.size === 0 ? 0 : this.#lastSentMs + this.#paceMs() - nowMs;
    if (waitMs <= 0) {
      this.#flushing = true;
      if (gather === "turn") this.#options.env.clock.endOfTurn(() => this.#flush());
      else afterPresentJobs(() => this.#flush());
      return;
    }
    this.#paceTimer ??= this.#options.env.clock.after(waitMs, () => {
      this.#paceTimer = null;
      if (this.#queue.length > 0 && !this.#flushing) {
        this.#schedule(this.#options.env.clock.monotonicMs(), "jobs");
      }
    });
  }

  #inFlightMax(): number {
    return this.#shedder.isProbing ? 1 : PEER_INFLIGHT_MAX;
  }

  #paceMs(): number {
    const roundTripMs = this.#roundTripMs ?? this.#options.caller.distanceMs;
    return Math.max(PACE_MIN_MS, roundTripMs / PEER_INFLIGHT_MAX);
  }

  #flush(): void {
    this.#flushing = false;
    const nowMs = this.#options.env.clock.monotonicMs();
    this.#dropExpired(nowMs);
    if (this.#queue.length === 0) return;
    // Messages wait in the queue, not in a request: those that expire here were certainly not executed.
    if (!this.#options.caller.hasSession) {
      this.#greet();
      return;
    }
    while (this.#queue.length > 0 && this.#batches.size < this.#inFlightMax()) {
      this.#dispatch(this.#takeBatch(), nowMs);
    }
  }

  #greet(): void {
    this.#greeting = true;
    const beganMs = this.#options.env.clock.monotonicMs();
    this.owedSinceMs = Math.min(this.owedSinceMs, beganMs);
    this.#options.caller.greet().then(
      () => {
        this.#greeting = false;
        this.noteResponse();
        this.#flush();
      },
      (error: unknown) => {
        this.#greeting = false;
        this.#shedder.noteFailure(beganMs);
        const waiting = this.#queue;
        this.#queue = [];
        this.#queuedBytes = 0;
        this.#queuedOperations = 0;
        for (const message of waiting) fail(message, asPeerError(error));
      },
    );
  }

  /** Takes the oldest messages that fit in a batch. A large message goes alone. */
  #takeBatch(): PendingMessage[] {
    const queue = this.#queue;
    let bytes = 0;
    let count = 0;
    let operations = 0;
    for (const message of queue) {
      const alone = message.bytes > RECORD_ALONE_BYTES;
      if (count > 0 && (alone || bytes + message.bytes > BATCH_BYTES_MAX)) break;
      bytes += message.bytes;
      count++;
      operations += operationsIn(message.kind, message.fields);
      if (alone || operations >= PEER_BATCH_MESSAGES_MAX) break;
    }
    this.#queuedOperations -= operations;
    this.#queuedBytes -= bytes;
    this.#queue = count === queue.length ? [] : queue.slice(count);
    return count === queue.length ? queue : queue.slice(0, count);
  }

  #dispatch(messages: readonly PendingMessage[], nowMs: number): void {
    const { caller, clusterId, stats } = this.#options;
    const isFar = caller.distanceMs > NEAR_MS;
    let { mayStream } = this.#options;
    const flat: WireValue[] = [];
    let timeoutMs = 0;
    let isRepeatable = true;
    for (const { kind, fields, deadlineMs } of messages) {
      const leftMs = Math.ceil(deadlineMs - nowMs);
      flat.push(kind.id, leftMs, fields);
      if (kind.isRepeatable !== true) isRepeatable = false;
      if (isFar && kind.asksForValues?.(fields) === true) mayStream = undefined;
      if (leftMs > timeoutMs) timeoutMs = leftMs;
    }
    let body: Uint8Array;
    try {
      body = encodeRequest(clusterId() ?? "", flat);
    } catch (cause) {
      const error = new PeerError("unreachable", "unencodable", String(cause), { cause });
      for (const message of messages) fail(message, error);
      return;
    }
    stats.messages += messages.length;
    const batch: Batch = { messages, sentMs: nowMs, timeoutMs, position: NO_POSITION };
    this.#batches.add(batch);
    this.#lastSentMs = nowMs;
    const beganMs = messages[0]?.queuedMs ?? nowMs;
    if (nowMs < this.owedSinceMs) this.owedSinceMs = nowMs;
    const onResponse = (response: RacedResponse): void => this.#onResponse(batch, response);
    const onFailure = (error: unknown): void => this.#onFailure(batch, asPeerError(error));
    if (isRepeatable) {
      const request = { sentMs: nowMs, medianMs: this.medianMs, mayStream, onResponse, onFailure };
      caller.callRepeatable(body, beganMs, timeoutMs, request);
    } else caller.call(body, beganMs, timeoutMs).then(onResponse, onFailure);
  }

  #onResponse(batch: Batch, response: RacedResponse): void {
    const nowMs = this.#options.env.clock.monotonicMs();
    this.#batches.delete(batch);
    this.#shedder.open();
    this.#observe(batch, nowMs);
    const { caller, mayStream } = this.#options;
    if (mayStream && response.body.length > FRAME_BODY_BYTES_MAX) caller.noteLargeResponse(nowMs);
    settleWith(batch.messages, response, this.#alone);
    if (this.#queue.length > 0 && !this.#flushing) this.#scheduleNow();
  }

  #onFailure(batch: Batch, error: PeerError): void {
    this.#batches.delete(batch);
    const conclusiveMs = Math.min(CONCLUSIVE_MS, 2 * (this.#roundTripMs ?? ROUND_TRIP_GUESS_MS));
    if (batch.timeoutMs >= conclusiveMs) this.#shedder.noteFailure(batch.sentMs);
    for (const message of batch.messages) fail(message, error);
    if (this.#queue.length > 0 && !this.#flushing) this.#scheduleNow();
  }

  /** After a response the whole queue is sent, regardless of pacing. */
  #scheduleNow(): void {
    if (this.#greeting) return;
    this.#flushing = true;
    afterPresentJobs(() => this.#flush());
  }

  #observe(batch: Batch, nowMs: number): void {
    const tripMs = nowMs - batch.sentMs;
    const smoothed = this.#roundTripMs;
    // Two fast responses end the memory of a stall, which the average would keep for thirty.
    const mostMs = 1.5 * Math.max(tripMs, this.#lastTripMs) + PACE_MIN_MS;
    this.#lastTripMs = tripMs;
    this.#roundTripMs =
      smoothed === undefined ? tripMs : Math.min(mostMs, smoothed + (tripMs - smoothed) / 8);
    if (nowMs - this.owedSinceMs > 2 * this.medianMs + STALL_MS) {
      // One silence after another shows a peer that has become slow.
      if (this.owedSinceMs - this.#silenceEndMs > STALL_MS) this.#stallEndMs = nowMs;
      this.#silenceEndMs = nowMs;
    }
    const queuedMs = batch.messages[0]?.queuedMs ?? batch.sentMs;
    this.#latencies.add(nowMs - queuedMs);
    if (queuedMs >= this.#stallEndMs) this.#usualLatencies.add(nowMs - queuedMs);
    this.noteResponse();
    this.#answeredSentMs = Math.max(this.#answeredSentMs, batch.sentMs);
    for (const { sentMs } of this.#batches.items) {
      if (sentMs > this.#answeredSentMs && sentMs < this.owedSinceMs) this.owedSinceMs = sentMs;
    }
  }

  /** Also drops the reads whose copies have been answered. */
  #dropExpired(nowMs: number): void {
    const alive = this.#queue.filter((message) => message.deadlineMs > nowMs && !message.settled);
    if (alive.length === this.#queue.length) return;
    for (const message of this.#queue) {
      if (message.deadlineMs > nowMs && !message.settled) continue;
      this.#queuedBytes -= message.bytes;
      this.#queuedOperations -= operationsIn(message.kind, message.fields);
      if (message.settled) continue;
      this.#options.stats.expired++;
      fail(message, expired());
    }
    this.#queue = alive;
  }

  /** Cancels the timers and fails the queued messages. Requests in flight are abandoned. */
  close(): void {
    this.#paceTimer?.cancel();
    this.#deadlines.close();
    this.#alone.close();
    const waiting = this.#queue;
    this.#queue = [];
    for (const message of waiting) {
      fail(message, new PeerError("unreachable", "closed", "Not sent: this node is stopping"));
    }
  }

  /** Fails the expired messages and returns the next deadline or check. */
  #onDeadline(nowMs: number): number {
    this.#dropExpired(nowMs);
    let nextMs = this.#alone.expire(nowMs);
    for (const message of this.#queue) nextMs = Math.min(nextMs, message.deadlineMs);
    for (const batch of this.#batches.items) {
      for (const message of batch.messages) {
        if (message.settled) continue;
        if (message.deadlineMs > nowMs) nextMs = Math.min(nextMs, message.deadlineMs);
        else fail(message, new PeerError("timeout", "timeout", "The peer did not respond in time"));
      }
    }
    const { bypass } = this.#options;
    return bypass === undefined ? nextMs : Math.min(nextMs, this.#bypassReads(bypass, nowMs));
  }
}
