/**
 * Queues the read-modify-write calls of one client that compete for a key
 * (docs/internals/client.md#conflicting-calls-take-turns). Only speed depends on this: the node still checks every
 * write. A key has a queue only while a call holds or awaits its turn.
 */

import type { ClientWorld } from "../contract/http.ts";
import { after } from "../transport/system-world.ts";

/** A turn then passes on, although its call continues. The callback may hang, or wait for a call in the same queue. */
export const TURN_MS_MAX = 2_000;

/** How long the requests of an attempt took. */
export interface Timing {
  readonly readMs: number;
  readonly writeMs: number;
}

/** One call's place in the queues of its keys. */
export interface Ticket {
  readonly keys: readonly string[];
  /** From this time on, `dismiss` applies to it. */
  readonly dismissFromMs: number;
  /** Ends the wait. `timing` is that of the last write in these queues. */
  wake(hasTurn: boolean, timing?: Timing): void;
}

interface Queue {
  /** In order of arrival. A ticket has its turn when it is the first in all of its queues. */
  readonly tickets: Set<Ticket>;
  timing?: Timing | undefined;
}

export class Turns {
  readonly #world: ClientWorld;
  readonly #queues = new Map<string, Queue>();
  /** The tickets that have their turn, each with the function that cancels its timer. */
  readonly #holders = new Map<Ticket, () => void>();

  constructor(world: ClientWorld) {
    this.#world = world;
  }

  isTaken(key: string): boolean {
    return this.#queues.has(key);
  }

  /** Joins all queues at once, so that they agree on the order, and calls with several keys cannot deadlock. */
  join(ticket: Ticket): void {
    for (const key of ticket.keys)
      this.#queues.getOrInsertComputed(key, () => ({ tickets: new Set() })).tickets.add(ticket);
    this.#admit(ticket);
  }

  /** Ends the ticket's turn or its wait. Does nothing if it has already left. */
  leave(ticket: Ticket, timing?: Timing): void {
    this.#holders.get(ticket)?.();
    this.#holders.delete(ticket);
    for (const key of ticket.keys) {
      const queue = this.#queues.get(key);
      if (!queue?.tickets.delete(ticket)) continue;
      queue.timing = timing ?? queue.timing;
      const [next] = queue.tickets;
      if (next) this.#admit(next);
      else this.#queues.delete(key);
    }
  }

  /**
   * Lets those who wait behind this ticket read again, all at once and without a turn. Its call has found nothing to
   * write, as when the stock is sold out, and they would otherwise learn the same one round trip after another.
   */
  dismiss({ keys }: Ticket): void {
    const nowMs = this.#world.nowMs();
    for (const key of keys)
      for (const ticket of this.#queues.get(key)?.tickets ?? []) {
        if (this.#holders.has(ticket) || nowMs < ticket.dismissFromMs) continue;
        this.leave(ticket);
        ticket.wake(false);
      }
  }

  #admit(ticket: Ticket): void {
    let timing: Timing | undefined;
    for (const key of ticket.keys) {
      const queue = this.#queues.get(key);
      const [first] = queue?.tickets ?? [];
      if (first !== ticket) return;
      timing ??= queue?.timing;
    }
    if (this.#holders.has(ticket)) return;
    const lapse = after(this.#world, TURN_MS_MAX, () => this.leave(ticket));
    this.#holders.set(ticket, lapse);
    ticket.wake(true, timing);
  }
}
