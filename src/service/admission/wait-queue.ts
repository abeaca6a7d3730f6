/**
 * The order in which the waiting operations of one tenant start: adaptive LIFO (Maurer, "Fail at Scale", ACM Queue,
 * 2015). In a standing queue, first in, first out would serve every client just after it has given up.
 */
import { ADMISSION_FIFO_MS, ADMISSION_LIMIT_UNITS } from "../../core/base/limits.ts";
import { ClientTimeout } from "./client-timeout.ts";
import { type Linked, LinkedList } from "./linked-list.ts";

/** While the newest go first, one start in this many is for an operation that has used half of its time. */
const RESCUE_EVERY = 4;
/** Every start goes to such an operation once even the newest request has waited this long. */
const BURST_OVER_MS = 400;
/** The share of a client's timeout that its request may spend in the queue. The rest is for the way here and back. */
const CLIENT_TIMEOUT_SHARE = 3 / 4;

export type WaitOutcome = "started" | "expired" | "gone";

export interface Queued<Item> extends Linked<Item> {
  /** Both are monotonic. */
  readonly arrivedMs: number;
  readonly expiresMs: number;
  /** It continues work that has started: an item of a batch, a page of a watch, a piece of a value. */
  readonly isContinuation: boolean;
  /** The queue's `requestsStarted` at its arrival. */
  readonly startedBefore: number;
}

export class WaitQueue<Item extends Queued<Item>> {
  readonly requests = new LinkedList<Item>();
  /** Always first in, first out. They alternate with requests, so that neither starves. */
  readonly continuations = new LinkedList<Item>();
  length = 0;
  requestsStarted = 0;
  readonly #clientTimeout = new ClientTimeout();
  #requestsWaiting = 0;
  #wasContinuation = false;
  /**
   * A refusal sets this ahead by the time that a request may wait. Until then, old requests get their share of the
   * starts (RESCUE_EVERY) only if that share is enough to start the whole queue before it expires.
   */
  #refusingUntilMs = Number.NEGATIVE_INFINITY;

  add(item: Item): void {
    (item.isContinuation ? this.continuations : this.requests).add(item);
    this.length++;
    if (item.isContinuation) return;
    this.#requestsWaiting++;
    this.#clientTimeout.noteArrival(item.arrivedMs);
  }

  /**
   * Whether to refuse a request as it arrives, which then counts as part of the flood. That frees the connection
   * for its client's next request.
   */
  shed(nowMs: number): boolean {
    const timeout = this.#clientTimeout;
    if (this.#requestsWaiting < this.#floodedLengthMax) return false;
    if (timeout.estimateMs(nowMs) === Number.POSITIVE_INFINITY) return false;
    timeout.noteArrival(nowMs);
    return true;
  }

  /** The one to start next; null if there is none. */
  next(nowMs: number): Item | null {
    const { oldest, newest } = this.requests;
    const continuation = this.continuations.oldest;
    if (oldest === null || (continuation !== null && !this.#wasContinuation)) return continuation;
    const waitedMs = nowMs - oldest.arrivedMs;
    if (waitedMs < ADMISSION_FIFO_MS) return oldest;
    if (waitedMs < oldest.expiresMs - nowMs) return newest;
    // Nothing is gained by letting the oldest of a burst expire while the last of it could still wait.
    if (nowMs - (newest ?? oldest).arrivedMs >= BURST_OVER_MS) return oldest;
    // Clients that send again as soon as they have a response would otherwise starve the patient ones for good.
    if (this.requestsStarted % RESCUE_EVERY !== 0) return newest;
    if (nowMs >= this.#refusingUntilMs) return oldest;
    const keepsUp =
      RESCUE_EVERY * this.#drainMs(oldest, nowMs) <= oldest.expiresMs - oldest.arrivedMs;
    return keepsUp ? oldest : newest;
  }

  /** In a flood, the oldest request's client will give up before the newer ones have started. */
  isHopeless(item: Item, nowMs: number): boolean {
    if (item !== this.requests.oldest) return false;
    const waitedMs = nowMs - item.arrivedMs;
    const leftMs = CLIENT_TIMEOUT_SHARE * this.#clientTimeout.estimateMs(nowMs) - waitedMs;
    // After one long turn none has started, which says nothing about the rate. Refusing all would leave no work.
    if (this.#requestsWaiting <= this.#floodedLengthMax) return leftMs <= 0;
    return waitedMs >= ADMISSION_FIFO_MS && this.#drainMs(item, nowMs) > leftMs;
  }

  /** REQUIRES: the item is in this queue. */
  remove(item: Item, outcome: WaitOutcome, nowMs: number): void {
    this.length--;
    if (outcome === "started") this.#wasContinuation = item.isContinuation;
    if (item.isContinuation) this.continuations.remove(item);
    else this.#removeRequest(item, outcome, nowMs);
  }

  #removeRequest(item: Item, outcome: WaitOutcome, nowMs: number): void {
    const timeout = this.#clientTimeout;
    if (item === this.requests.oldest) {
      if (outcome === "gone") timeout.noteAbandoned(nowMs - item.arrivedMs, nowMs);
      else timeout.noteAnswered();
    }
    this.requests.remove(item);
    if (outcome === "started") {
      this.requestsStarted++;
      timeout.noteStarted();
    }
    if (outcome === "expired") this.#refusingUntilMs = nowMs + (item.expiresMs - item.arrivedMs);
    if (--this.#requestsWaiting === 0) timeout.noteEmpty(nowMs);
  }

  /** The queue's limit in a flood: enough requests to keep the node busy for 200 ms, and for at least two turns. */
  get #floodedLengthMax(): number {
    return Math.max(2 * ADMISSION_LIMIT_UNITS, this.#clientTimeout.startsPerPeriod);
  }

  /** How long it takes to start all that wait, at the rate since the oldest arrived. Infinite if none has started. */
  #drainMs(oldest: Item, nowMs: number): number {
    return (
      (this.#requestsWaiting * (nowMs - oldest.arrivedMs)) /
      (this.requestsStarted - oldest.startedBefore)
    );
  }
}
