/**
 * Bounds the work of one kind that is in flight, and that starts in one turn of the event loop. The first bound
 * protects the peers and the disk. The second keeps turns short, which lets peers and quiet tenants through.
 */
import { FairShares } from "../../core/access/fair-shares.ts";
import { ADMISSION_WAITING_MAX } from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { type Linked, LinkedList } from "./linked-list.ts";
import { StuckGets } from "./stuck-gets.ts";
import { type Client, Tenant, type Waiter, type Work } from "./tenant.ts";
import type { WaitOutcome } from "./wait-queue.ts";

/** Tenants below their fair share may reach this many times the limit, in flight and in a turn. */
const LIGHT_FACTOR = 3;
/** While operations wait: how often to look for expired and stuck ones, if nothing else happens. */
const POLL_MS = 20;
/** How much a late poll counts at most, and how fast it is forgotten. */
const LAG_MAX_MS = 1_000;
const LAG_DECAY = 7 / 8;
/** On a slow machine all work takes long. It is stuck only after this many turns, and times the usual duration. */
const STUCK_TURNS = 8;
const STUCK_FACTOR = 3;
/** The usual duration is an average over about this many operations, each of which counts as at most this long. */
const USUAL_SAMPLES = 32;
const USUAL_MAX_MS = 600;
/** Each refusal is a response to write, so a mass of them is spread over turns. */
const REFUSALS_PER_TURN = 256;

export interface LimitTerms {
  readonly clock: Clock;
  /** The units that may start in a turn. The limit is never lower. */
  readonly units: () => number;
  /** How much higher the limit is at present, and the age at which an operation stops counting against it. */
  readonly measure: () => { readonly extraUnits: number; readonly stuckMs: number };
  /** Nothing starts while this is true. */
  readonly isHeldBack: () => boolean;
  readonly onWaited: (namespace: string, outcome: WaitOutcome, waitedMs: number) => void;
}

export interface Wait {
  readonly client: Client;
  readonly isContinuation: boolean;
  /** Then the operation is refused. */
  readonly waitMaxMs: number;
}

/** What an admitted operation holds of the limit. */
export class Ticket implements Linked<Ticket> {
  readonly tenant: Tenant<Ticket>;
  readonly units: number;
  /** How long the operation has queued, in whole ms. */
  readonly waitedMs: number;
  /** It has passed the queue or the limit, because its tenant was within its share. */
  readonly isExtra: boolean;
  isReceiving = false;
  /** See Work. */
  readKey: string | undefined;
  /** It counts against the limit. */
  isHeld = false;
  /** When it last began to count. Monotonic. */
  sinceMs = 0;
  older: Ticket | null = null;
  newer: Ticket | null = null;
  readonly #limit: ConcurrencyLimit;

  constructor(
    limit: ConcurrencyLimit,
    tenant: Tenant<Ticket>,
    units: number,
    waitedMs: number,
    isExtra: boolean,
  ) {
    this.isExtra = isExtra;
    this.#limit = limit;
    this.tenant = tenant;
    this.units = units;
    this.waitedMs = waitedMs;
  }

  /** The operation waits for its client, so it stops counting at the end of the turn if others need the space. */
  receiving(): void {
    this.isReceiving = true;
    this.#limit.wake();
  }

  /** The request has arrived whole. It counts again, but does not wait again. */
  received(): void {
    this.isReceiving = false;
    if (!this.isHeld) this.#limit.hold(this);
  }

  /** Idempotent. */
  release(): void {
    this.#limit.release(this);
  }
}

export class ConcurrencyLimit {
  readonly #terms: LimitTerms;
  readonly #tickets = new LinkedList<Ticket>();
  readonly #stuckGets = new StuckGets<Ticket>();
  /** The age at which an operation stops counting, as of the last time that others waited. */
  #stuckMs = 0;
  readonly shares = new FairShares(Tenant<Ticket>);
  /** The part of `held` that tickets with `isExtra` have. */
  #heldExtra = 0;
  #extraUnits = 0;
  #turn = 0;
  #startedUnits = 0;
  #queuedInTurn = 0;
  #isScheduled = false;
  /** Monotonic; null without a timer. */
  #pollDueMs: number | null = null;
  /** How late the recent polls were at most: about the length of a turn, and near 0 on an idle event loop. */
  lagMs = 0;
  /** How long operations have lately taken, of those that still counted at their end while others waited. */
  #usualMs = 0;
  held = 0;
  waiters = 0;

  constructor(terms: LimitTerms) {
    this.#terms = terms;
  }

  /** Null if the operation must wait. */
  tryStart(tenant: Tenant<Ticket>, { cost, readKey }: Work): Ticket | null {
    if (tenant.queue.length > 0 || this.#terms.isHeldBack()) return null;
    if (this.#stuckGets.units > 0 && this.#mustRefuse(tenant, readKey)) return null;
    const units = tenant.priceOf(cost);
    const fits = this.waiters === 0 && this.#hasSpace(1);
    if (!fits && !this.#isLight(tenant, units)) return null;
    return this.#start(new Ticket(this, tenant, units, 0, !fits), readKey);
  }

  /** Resolves with null if the time is up or the client has gone. Never rejects. */
  wait(tenant: Tenant<Ticket>, { cost, readKey }: Work, wait: Wait): Promise<Ticket | null> {
    const { client, isContinuation, waitMaxMs } = wait;
    return new Promise((settle) => {
      // Some runtimes begin to follow a connection only when they are first asked about it.
      client.isGone?.();
      const arrivedMs = this.#terms.clock.monotonicMs();
      const expiresMs = arrivedMs + waitMaxMs;
      tenant.queue.add({
        cost,
        readKey,
        client,
        isContinuation,
        arrivedMs,
        expiresMs,
        startedBefore: tenant.queue.requestsStarted,
        settle,
        older: null,
        newer: null,
      });
      this.shares.wait(tenant);
      this.#queuedInTurn++;
      this.waiters++;
      this.#schedule();
    });
  }

  /** Refuses all that wait. */
  clear(): void {
    const nowMs = this.#terms.clock.monotonicMs();
    for (const tenant of this.shares.allWaiting()) {
      for (let next = tenant.queue.next(nowMs); next !== null; next = tenant.queue.next(nowMs)) {
        this.#settle(tenant, next, "expired", nowMs);
      }
    }
  }

  /** For Ticket. */
  hold(ticket: Ticket): void {
    ticket.isHeld = true;
    ticket.sinceMs = this.#terms.clock.monotonicMs();
    this.#tickets.add(ticket);
    this.#count(ticket, ticket.units);
  }

  /** For Ticket. */
  release(ticket: Ticket): void {
    if (!ticket.isHeld) {
      this.#stuckGets.delete(ticket);
      return;
    }
    if (this.waiters > 0) {
      const tookMs = this.#terms.clock.monotonicMs() - ticket.sinceMs;
      this.#usualMs += (Math.min(tookMs, USUAL_MAX_MS) - this.#usualMs) / USUAL_SAMPLES;
    }
    this.#drop(ticket);
    this.wake();
  }

  /** There may be space for a waiting operation. */
  wake(): void {
    if (this.waiters > 0) this.#schedule();
  }

  #drop(ticket: Ticket): void {
    ticket.isHeld = false;
    this.#tickets.remove(ticket);
    this.#count(ticket, -ticket.units);
  }

  #count({ tenant, isExtra }: Ticket, units: number): void {
    this.held += units;
    if (isExtra) this.#heldExtra += units;
    tenant.hold(units);
  }

  /** An operation that is larger than the free space still starts, or a large one would wait for ever. */
  #hasSpace(factor: number, ignoredUnits = 0): boolean {
    const units = factor * this.#terms.units();
    return this.held - ignoredUnits < units + this.#extraUnits && this.#startedUnits < units;
  }

  /** The tenant is within its share, and there is space beyond the limit. */
  #isLight(tenant: Tenant<Ticket>, units: number): boolean {
    const limitUnits = this.#terms.units();
    const { ofNamespace, ofTenant } = this.shares.amongWaiting(tenant, limitUnits);
    return (
      tenant.unitsIn(this.#turn) + units <= ofTenant &&
      tenant.namespace.unitsIn(this.#turn) + units <= LIGHT_FACTOR * ofNamespace &&
      this.#heldExtra + units <= (LIGHT_FACTOR - 1) * limitUnits &&
      this.#hasSpace(LIGHT_FACTOR)
    );
  }

  #isKeyStuck(tenant: Tenant<Ticket>, readKey: string | undefined): boolean {
    if (this.#stuckGets.units === 0 || readKey === undefined) return false;
    const beforeMs = this.#terms.clock.monotonicMs() - this.#stuckMs;
    return this.#stuckGets.has(tenant.namespace.name, readKey, beforeMs);
  }

  #mustRefuse(tenant: Tenant<Ticket>, readKey: string | undefined): boolean {
    return this.#isKeyStuck(tenant, readKey) && this.#stuckGets.isFull;
  }

  #dropStuck(ticket: Ticket): void {
    const { tenant, readKey } = ticket;
    this.#drop(ticket);
    if (readKey !== undefined) this.#stuckGets.add(tenant.namespace.name, readKey, ticket);
  }

  #start(ticket: Ticket, readKey: string | undefined): Ticket {
    const { tenant, units } = ticket;
    ticket.readKey = readKey;
    this.hold(ticket);
    if (this.#isKeyStuck(tenant, readKey)) this.#dropStuck(ticket);
    tenant.noteStart(this.#turn, units);
    tenant.namespace.noteStart(this.#turn, units);
    this.#startedUnits += units;
    // A callback at the end of every turn would cost a lone request too much. Until one is due, turns count as one.
    if (4 * this.#startedUnits >= this.#terms.units()) this.#schedule();
    return ticket;
  }

  #schedule(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    this.#terms.clock.endOfTurn(this.#step);
  }

  readonly #poll = (): void => {
    const lateMs = this.#terms.clock.monotonicMs() - (this.#pollDueMs ?? 0);
    this.lagMs = Math.max(Math.min(lateMs, LAG_MAX_MS), this.lagMs * LAG_DECAY);
    this.#pollDueMs = null;
    // Not at once: the sockets are read first, and may show that a client has gone.
    this.wake();
  };

  /** Operations that start here together also share a commit. */
  readonly #step = (): void => {
    const { clock, measure, isHeldBack } = this.#terms;
    this.#isScheduled = false;
    this.#turn++;
    this.#startedUnits = 0;
    if (this.waiters === 0 && this.#extraUnits === 0) return;
    const { extraUnits, stuckMs } = measure();
    this.#extraUnits = extraUnits;
    if (this.waiters === 0) return;
    const nowMs = clock.monotonicMs();
    const slowMs = Math.max(STUCK_TURNS * this.lagMs, STUCK_FACTOR * this.#usualMs);
    this.#stuckMs = Math.max(stuckMs, slowMs);
    this.#dropIdle(nowMs - this.#stuckMs);
    this.#refuseOldest(nowMs);
    if (!isHeldBack()) this.#startWaiting(nowMs);
    if (this.waiters === 0 || this.#pollDueMs !== null) return;
    this.#pollDueMs = nowMs + POLL_MS;
    clock.after(POLL_MS, this.#poll);
  };

  /** Operations that wait for a silent owner or a slow client use no processor, and must not block the others. */
  #dropIdle(stuckBeforeMs: number): void {
    let ticket = this.#tickets.oldest;
    while (ticket !== null) {
      const { newer, isReceiving, sinceMs, tenant, readKey } = ticket;
      const isStuck = sinceMs <= stuckBeforeMs || this.#isKeyStuck(tenant, readKey);
      if (isReceiving) this.#drop(ticket);
      else if (isStuck) this.#dropStuck(ticket);
      ticket = newer;
    }
  }

  #refuseOldest(nowMs: number): void {
    let left = REFUSALS_PER_TURN;
    // Dropping the requests of impatient clients must keep up with their arrival, however long a turn is.
    const extra = 2 * this.#queuedInTurn;
    this.#queuedInTurn = 0;
    const tenants = this.shares.allWaiting();
    const lengthMax = ADMISSION_WAITING_MAX / tenants.length;
    for (const tenant of tenants) {
      const { queue } = tenant;
      for (const list of [queue.requests, queue.continuations]) {
        for (let oldest = list.oldest; oldest !== null; oldest = list.oldest) {
          const isExcess = !oldest.isContinuation && queue.length > lengthMax;
          const why = isExcess ? "expired" : whyUseless(tenant, oldest, nowMs);
          const isSpent = left + (nowMs < oldest.expiresMs ? extra : 0) <= 0;
          if (why === null || (isSpent && !isExcess)) break;
          this.#settle(tenant, oldest, why, nowMs);
          left--;
        }
      }
    }
    if (left <= 0) this.#schedule();
  }

  #startWaiting(nowMs: number): void {
    let left = REFUSALS_PER_TURN;
    for (;;) {
      const tenant = this.shares.next(this.#turn);
      const waiter = tenant?.queue.next(nowMs) ?? null;
      if (tenant === null || waiter === null) return;
      // An operation that is larger than any share never counts as light, so light operations must not overtake it for
      // ever.
      const fits = this.#hasSpace(1, tenant.held === 0 ? this.#heldExtra : 0);
      if (!fits && !this.#isLight(tenant, tenant.priceOf(waiter.cost))) return;
      const isExcess = this.#mustRefuse(tenant, waiter.readKey);
      const why = isExcess ? "expired" : whyUseless(tenant, waiter, nowMs);
      this.#settle(tenant, waiter, why ?? "started", nowMs, !fits);
      if (why !== null && --left === 0) break;
    }
    this.#schedule();
  }

  #settle(
    tenant: Tenant<Ticket>,
    waiter: Waiter<Ticket>,
    outcome: WaitOutcome,
    nowMs: number,
    isExtra = false,
  ): void {
    const { queue, namespace } = tenant;
    queue.remove(waiter, outcome, nowMs);
    this.waiters--;
    this.shares.requeue(tenant, queue.length > 0, outcome === "started");
    const waitedMs = nowMs - waiter.arrivedMs;
    this.#terms.onWaited(namespace.name, outcome, waitedMs);
    if (outcome !== "started") waiter.settle(null);
    else {
      const ticket = new Ticket(this, tenant, tenant.priceOf(waiter.cost), waitedMs | 0, isExtra);
      waiter.settle(this.#start(ticket, waiter.readKey));
    }
  }
}

function whyUseless(
  { queue }: Tenant<Ticket>,
  waiter: Waiter<Ticket>,
  nowMs: number,
): "gone" | "expired" | null {
  if (waiter.client.isGone?.() === true) return "gone";
  return nowMs >= waiter.expiresMs || queue.isHopeless(waiter, nowMs) ? "expired" : null;
}
