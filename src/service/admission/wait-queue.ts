/**
 * The order in which the waiting operations of one tenant start: adaptive LIFO (Maurer, "Fail at Scale", ACM Queue,
 * 2015). In a standing queue, first in, first out would serve every client just after it has given up.
 */
import { ADMISSION_FIFO_MS } from "../../core/base/limits.ts";
import { ClientTimeout } from "./client-timeout.ts";
import { type Linked, LinkedList } from "./linked-list.ts";

/** While the newest go first, one start in this many is for an operation that has used half of its time. */
const RESCUE_EVERY = 4;
/** Every start is, once even the newest request has waited this long. */
const BURST_OVER_MS = 400;
/** The share of a client's timeout that its request may spend in the queue. The rest is for the way here and back. */
const CLIENT_TIMEOUT_SHARE = 3 / 4;

export type WaitOutcome = "started" | "expired" | "gone";

export interface Queued<Item> extends Linked<Item> {
  /** Both are monotonic. */
  readonly arrivedMs: number;
  readonly expiresMs: number;
  /** It continues work that has started: an item of a batch, a page of a watch, a piece of a value. */
  readonly isPart: boolean;
  /** The queue's `requestsStarted` at its arrival. */
  readonly startedBefore: number;
}

export class WaitQueue<Item extends Queued<Item>> {
  readonly requests = new LinkedList<Item>();
  /** Always first in, first out. They alternate with requests, so that neither starves. */
  readonly parts = new LinkedList<Item>();
  length = 0;
  requestsStarted = 0;
  readonly #clientTimeout = new ClientTimeout();
  #requestsWaiting = 0;
  #wasPart = false;

  add(item: Item): void {
    (item.isPart ? this.parts : this.requests).add(item);
    this.length++;
    if (!item.isPart) this.#requestsWaiting++;
  }

  /** The one to start next; null if there is none. */
  next(nowMs: number): Item | null {
    const { oldest, newest } = this.requests;
    const part = this.parts.oldest;
    if (oldest === null || (part !== null && !this.#wasPart)) return part;
    const waitedMs = nowMs - oldest.arrivedMs;
    if (waitedMs < ADMISSION_FIFO_MS) return oldest;
    if (waitedMs < oldest.expiresMs - nowMs) return newest;
    // Nothing is gained by letting the oldest of a burst expire while the last of it could still wait.
    if (nowMs - (newest ?? oldest).arrivedMs >= BURST_OVER_MS) return oldest;
    // Clients that send again as soon as they have a response would otherwise starve the patient ones for good.
    if (this.requestsStarted % RESCUE_EVERY !== 0) return newest;
    // If rescues cannot reach all in time, the new requests are more likely to be of use.
    const keepsUp =
      RESCUE_EVERY * this.#drainMs(oldest, nowMs) <= oldest.expiresMs - oldest.arrivedMs;
    return keepsUp ? oldest : newest;
  }

  /** The oldest request's client will give up before the newer ones have started, and more of those keep coming. */
  isHopeless(item: Item, nowMs: number): boolean {
    const { oldest, newest } = this.requests;
    const waitedMs = nowMs - item.arrivedMs;
    if (item !== oldest || waitedMs < ADMISSION_FIFO_MS) return false;
    if (nowMs - (newest ?? oldest).arrivedMs >= ADMISSION_FIFO_MS) return false;
    const leftMs = CLIENT_TIMEOUT_SHARE * this.#clientTimeout.estimateMs(nowMs) - waitedMs;
    return this.#drainMs(oldest, nowMs) > leftMs;
  }

  /** REQUIRES: the item is in this queue. */
  remove(item: Item, outcome: WaitOutcome, nowMs: number): void {
    if (item === this.requests.oldest) {
      if (outcome === "gone") this.#clientTimeout.noteAbandoned(nowMs - item.arrivedMs, nowMs);
      else this.#clientTimeout.noteAnswered();
    }
    (item.isPart ? this.parts : this.requests).remove(item);
    this.length--;
    if (!item.isPart) this.#requestsWaiting--;
    if (outcome !== "started") return;
    this.#wasPart = item.isPart;
    if (!item.isPart) this.requestsStarted++;
  }

  /** How long it takes to start all that wait, at the rate since the oldest arrived. Infinite if none has started. */
  #drainMs(oldest: Item, nowMs: number): number {
    return (
      (this.#requestsWaiting * (nowMs - oldest.arrivedMs)) /
      (this.requestsStarted - oldest.startedBefore)
    );
  }
}
