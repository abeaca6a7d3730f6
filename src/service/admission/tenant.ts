/** What one token of one namespace holds and awaits in one work class. */
import { TenantLoad } from "../../core/access/fair-shares.ts";
import { type Queued, WaitQueue } from "./wait-queue.ts";

/** An estimate never drops below this share of the full cost, which bounds the harm when it is wrong. */
const FILL_MIN = 1 / 16;
/** How fast the estimate follows smaller results. It follows a larger one at once. */
const FILL_DECAY = 7 / 8;

/** Who waits for an operation. */
export interface Client {
  /** True once nobody waits any more. Absent if that cannot be known. */
  isGone?(): boolean;
  /** How long it waits in all, if it has said so. */
  timeoutMs?(): number | undefined;
}

export interface Work {
  readonly cost: number;
  /** The key of a get. */
  readonly readKey?: string | undefined;
}

export interface Waiter<Ticket> extends Work, Queued<Waiter<Ticket>> {
  readonly client: Client;
  /** Null refuses the operation. */
  readonly settle: (ticket: Ticket | null) => void;
}

export class Tenant<Ticket> extends TenantLoad<Tenant<Ticket>> {
  readonly queue = new WaitQueue<Waiter<Ticket>>();
  #fill = 1;

  /** The cost of a scan is that of a full page, which most are not. The price follows this tenant's recent pages. */
  priceOf(cost: number): number {
    return this.#fill === 1 ? cost : Math.ceil(cost * this.#fill);
  }

  /** `fill` is from 0 for an empty page to 1 for a full one. */
  noteFill(fill: number): void {
    this.#fill = Math.min(1, Math.max(fill, this.#fill * FILL_DECAY, FILL_MIN));
  }
}
