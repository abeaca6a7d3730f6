/** What each namespace, and each token within it, holds and awaits in one window. */
import { type Queued, WaitQueue } from "./wait-queue.ts";

/** An estimate never drops below this share of the full cost, which bounds the harm when it is wrong. */
const FILL_MIN = 1 / 16;
/** How fast the estimate follows smaller results. It follows a larger one at once. */
const FILL_DECAY = 7 / 8;

/** Who waits for an operation. */
export interface Client {
  /** True once nobody waits any more. Absent if that cannot be known. */
  isGone?(): boolean;
}

export interface Waiter<Ticket> extends Queued<Waiter<Ticket>> {
  readonly cost: number;
  readonly client: Client;
  /** Null refuses the operation. */
  readonly settle: (ticket: Ticket | null) => void;
}

class Load {
  /** Units of the operations in the window. */
  held = 0;
  #turn = -1;
  #startedUnits = 0;

  /** An operation that never waits holds nothing afterwards, so what was started in this turn counts too. */
  unitsIn(turn: number): number {
    return turn === this.#turn ? Math.max(this.held, this.#startedUnits) : this.held;
  }

  noteStart(turn: number, units: number): void {
    this.#startedUnits = (turn === this.#turn ? this.#startedUnits : 0) + units;
    this.#turn = turn;
  }
}

export class NamespaceLoad<Ticket> extends Load {
  readonly name: string;
  /** By token id. */
  readonly tenants = new Map<string | null, Tenant<Ticket>>();
  /** Those with a queue, least recently served first. */
  readonly waiting = new Set<Tenant<Ticket>>();

  constructor(name: string) {
    super();
    this.name = name;
  }
}

/** One token in one namespace. */
export class Tenant<Ticket> extends Load {
  readonly namespace: NamespaceLoad<Ticket>;
  readonly queue = new WaitQueue<Waiter<Ticket>>();
  #fill = 1;

  constructor(namespace: NamespaceLoad<Ticket>) {
    super();
    this.namespace = namespace;
  }

  /** The cost of a scan is that of a full page, which most are not. The price follows this tenant's recent pages. */
  priceOf(cost: number): number {
    return this.#fill === 1 ? cost : Math.ceil(cost * this.#fill);
  }

  /** `fill` is from 0 for an empty page to 1 for a full one. */
  noteFill(fill: number): void {
    this.#fill = Math.min(1, Math.max(fill, this.#fill * FILL_DECAY, FILL_MIN));
  }
}

/** The first of those with the least load; null if there is none. */
export function lightest<Item extends Load>(items: Iterable<Item>, turn: number): Item | null {
  let best: Item | null = null;
  for (const item of items) {
    if (best === null || item.unitsIn(turn) < best.unitsIn(turn)) best = item;
    if (best.unitsIn(turn) === 0) break;
  }
  return best;
}
