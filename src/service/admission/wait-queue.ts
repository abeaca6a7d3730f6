/**
 * The order in which the waiting operations of one tenant start: adaptive LIFO (Maurer, "Fail at Scale", ACM Queue,
 * 2015). In a standing queue, first in, first out would serve every client just after it has given up.
 */
import { ADMISSION_FIFO_MS } from "../../core/base/limits.ts";
import { type Linked, LinkedList } from "./linked-list.ts";

/** While the newest go first, one start in this many is for an operation that has used half of its time. */
const RESCUE_EVERY = 4;
/** Every start is, once even the newest request has waited this long. */
const BURST_OVER_MS = 400;

export interface Queued<Item> extends Linked<Item> {
  /** Both are monotonic. */
  readonly arrivedMs: number;
  readonly expiresMs: number;
  /** It continues work that has started: an item of a batch, a page of a watch, a piece of a value. */
  readonly isPart: boolean;
}

export class WaitQueue<Item extends Queued<Item>> {
  readonly requests = new LinkedList<Item>();
  /** Always first in, first out. They alternate with requests, so that neither starves. */
  readonly parts = new LinkedList<Item>();
  length = 0;
  #wasPart = false;
  #requestsStarted = 0;
  #noRescueUntilMs = Number.NEGATIVE_INFINITY;

  add(item: Item): void {
    (item.isPart ? this.parts : this.requests).add(item);
    this.length++;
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
    const mayRescue = this.#requestsStarted % RESCUE_EVERY === 0 && nowMs >= this.#noRescueUntilMs;
    return mayRescue ? oldest : newest;
  }

  /** REQUIRES, for the three below: the item is in this queue. */
  started(item: Item): void {
    this.remove(item);
    this.#wasPart = item.isPart;
    if (!item.isPart) this.#requestsStarted++;
  }

  /** Rescues have not kept up. They stop for a while, because the new requests are more likely to be of use. */
  expired(item: Item, nowMs: number): void {
    this.remove(item);
    if (!item.isPart) this.#noRescueUntilMs = nowMs + (item.expiresMs - item.arrivedMs);
  }

  remove(item: Item): void {
    (item.isPart ? this.parts : this.requests).remove(item);
    this.length--;
  }
}
