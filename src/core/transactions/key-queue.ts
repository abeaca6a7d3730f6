/**
 * The order in which one node runs its requests that share a key. A request joins the queues of all its keys at once,
 * so they agree on one order: waits form no cycle, and no request is overtaken. Safety never depends on it.
 */

export interface Ticket {
  /** The ids of the keys that it needs for itself. */
  readonly exclusive: readonly string[];
  /** The id of its primary, or null. Commits take no lock, so those of one key can share a round. */
  readonly shared: string | null;
  /** The ids of the keys that it only reads. Any number of readers share a turn. */
  readonly reads: readonly string[];
  /** Called once, when its turn has come, with what the ticket before it gave to `leave`. It must not use the queue. */
  start(tooShortMs: number): void;
}

export class KeyQueue {
  /** By key id, in the order of arrival. A running ticket stays until it leaves. */
  readonly #queues = new Map<string, Set<Ticket>>();
  readonly #waiting = new Set<Ticket>();
  readonly #sharersMax: number;

  /** @param sharersMax how many tickets may share a key at a time. */
  constructor(sharersMax: number) {
    this.#sharersMax = sharersMax;
  }

  /** Returns whether the ticket has started at once. */
  join(ticket: Ticket): boolean {
    for (const id of keysOf(ticket)) {
      const queue = this.#queues.get(id) ?? new Set();
      this.#queues.set(id, queue.add(ticket));
    }
    this.#waiting.add(ticket);
    return this.#startIfDue(ticket, 0);
  }

  /**
   * For a running or a waiting ticket. A second call does nothing.
   * @param tooShortMs the time that has proved too short for a turn on these keys, if any.
   */
  leave(ticket: Ticket, tooShortMs = 0): void {
    this.#waiting.delete(ticket);
    const ids = keysOf(ticket).filter((id) => this.#queues.get(id)?.delete(ticket));
    for (const id of ids) {
      const front = this.#frontOf(id);
      if (front.length === 0) this.#queues.delete(id);
      for (const next of front) this.#startIfDue(next, tooShortMs);
    }
  }

  #startIfDue(ticket: Ticket, tooShortMs: number): boolean {
    if (!this.#waiting.has(ticket)) return false;
    if (!keysOf(ticket).every((id) => this.#frontOf(id).includes(ticket))) return false;
    this.#waiting.delete(ticket);
    ticket.start(tooShortMs);
    return true;
  }

  /**
   * The tickets that may use the key now: the first, or the first ones that share it in the same way. A reader behind a
   * writer waits, so readers cannot starve it.
   */
  #frontOf(id: string): Ticket[] {
    const front: Ticket[] = [];
    for (const ticket of this.#queues.get(id) ?? []) {
      const use = useOf(ticket, id);
      const [first = ticket] = front;
      if (use !== useOf(first, id)) break;
      front.push(ticket);
      if (use === "exclusive" || (use === "primary" && front.length === this.#sharersMax)) break;
    }
    return front;
  }
}

function useOf({ shared, reads }: Ticket, id: string): "primary" | "read" | "exclusive" {
  if (shared === id) return "primary";
  return reads.includes(id) ? "read" : "exclusive";
}

function keysOf({ exclusive, shared, reads }: Ticket): readonly string[] {
  return [...(shared === null ? [] : [shared]), ...exclusive, ...reads];
}
