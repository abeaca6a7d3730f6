/** The events that wait for their readers: a queue for each watcher, and one memory budget for all. */
import type { Clock } from "../../env/clock.ts";
import type { WatchEvent } from "./events.ts";
import type { WatchLimits } from "./hub-parts.ts";

/** Readers that are woken in one turn of the event loop. Each costs a write, and requests run between the turns. */
const WAKES_PER_TURN = 16;
/** A reader takes this much at a time, or one larger event. Its connection may hold that outside the budget. */
const TAKE_BYTES = 16 * 1024;
const ENTRY_BYTES = 16;

/** An event, which any number of queues may share. The budget counts it once. */
export interface SharedEvent {
  readonly event: WatchEvent;
  readonly bytes: number;
  holders: number;
}

export function sharedEvent(event: WatchEvent, variableBytes = 0): SharedEvent {
  return { event, bytes: 256 + variableBytes, holders: 0 };
}

export class Outboxes {
  readonly limits: WatchLimits;
  readonly open = new Set<Outbox>();
  readonly #clock: Clock;
  #toWake: Outbox[] = [];
  #woken = 0;
  #isEvicting = false;
  bytes = 0;

  constructor(clock: Clock, limits: WatchLimits) {
    this.limits = limits;
    this.#clock = clock;
  }

  evictSoon(): void {
    if (!this.#isEvicting) void Promise.resolve().then(() => this.#evict());
    this.#isEvicting = true;
  }

  /** Evicts the fullest queues, and leaves some headroom so that the next event does not sort them again. */
  #evict(): void {
    this.#isEvicting = false;
    for (const outbox of [...this.open].sort((a, b) => b.bytes - a.bytes)) {
      if (this.bytes <= this.limits.queuesBytes * 0.9) return;
      outbox.onEvicted();
    }
  }

  wakeSoon(outbox: Outbox): void {
    if (this.#toWake.push(outbox) === 1) void Promise.resolve().then(this.#wakeSome);
  }

  readonly #wakeSome = (): void => {
    const until = this.#woken + WAKES_PER_TURN;
    while (this.#woken < Math.min(until, this.#toWake.length)) this.#toWake[this.#woken++]?.wake();
    if (this.#woken * 2 >= this.#toWake.length) {
      this.#toWake = this.#toWake.slice(this.#woken);
      this.#woken = 0;
    }
    if (this.#toWake.length > 0) this.#clock.endOfTurn(this.#wakeSome);
  };
}

export class Outbox {
  readonly #all: Outboxes;
  readonly onEvicted: () => void;
  #queue: SharedEvent[] = [];
  #onReady: (() => void) | null = null;
  #onSpace: (() => void) | null = null;
  #isClosed = false;
  bytes = 0;

  /** `onEvicted` must close the outbox. */
  constructor(all: Outboxes, onEvicted: () => void) {
    this.#all = all;
    this.onEvicted = onEvicted;
    all.open.add(this);
  }

  get isFull(): boolean {
    return this.bytes >= this.#all.limits.queueBytes;
  }

  get hasSpace(): boolean {
    return this.bytes <= this.#all.limits.queueBytes / 2;
  }

  push(shared: SharedEvent): void {
    if (this.#isClosed) return;
    this.bytes += shared.bytes;
    this.#all.bytes += ENTRY_BYTES + (shared.holders++ === 0 ? shared.bytes : 0);
    if (this.#queue.push(shared) === 1 && this.#onReady !== null) this.#all.wakeSoon(this);
    // Not at once: the caller may be in the middle of opening a watch, or of a step for many watchers.
    if (this.#all.bytes > this.#all.limits.queuesBytes) this.#all.evictSoon();
  }

  /** Calls `onReady` once, when there is something to take. */
  whenReady(onReady: () => void): void {
    this.#onReady = onReady;
    if (this.#queue.length > 0) this.#all.wakeSoon(this);
  }

  wake(): void {
    const onReady = this.#onReady;
    this.#onReady = null;
    onReady?.();
  }

  take(bytesMax = TAKE_BYTES): WatchEvent[] {
    const events: WatchEvent[] = [];
    let taken = 0;
    for (const shared of this.#queue) {
      if (taken > 0 && taken + shared.bytes > bytesMax) break;
      taken += shared.bytes;
      this.#all.bytes -= ENTRY_BYTES + (--shared.holders === 0 ? shared.bytes : 0);
      events.push(shared.event);
    }
    this.bytes -= taken;
    this.#queue.splice(0, events.length);
    if (this.hasSpace) {
      this.#onSpace?.();
      this.#onSpace = null;
    }
    return events;
  }

  /** Also resolves when the outbox closes. REQUIRES: one caller at a time. */
  async untilSpace(): Promise<void> {
    if (this.hasSpace) return;
    await new Promise<void>((resolve) => {
      this.#onSpace = resolve;
    });
  }

  /** Drops what is queued. Nothing is lost, because the reader's id is that of the last mark that it took. */
  close(): void {
    this.#isClosed = true;
    this.#onReady = null;
    this.take(Number.POSITIVE_INFINITY);
    this.#all.open.delete(this);
  }
}
