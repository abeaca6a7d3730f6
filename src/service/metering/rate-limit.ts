/**
 * A namespace's rate limit: a leaky bucket that holds one second's allowance. Each token holds the operations that it
 * has not paid for yet, and all that hold some pay at the same rate. A token within its share of the bucket gets in
 * even if others have filled it. A batch may overfill it, so that one of any size gets its turn. Either debt delays
 * the next operations, which keeps the average at the limit.
 */
import { type Caller, FairShares, TenantLoad } from "../../core/access/fair-shares.ts";

class Debtor extends TenantLoad<Debtor> {}

/** Operations that a token has to pay for. */
export interface Debt extends Caller {
  readonly operations: number;
}

export class RateLimit {
  readonly #shares = new FairShares(Debtor);
  #paidMs = 0;
  /** Operations that time has paid for, and that are not credited to the tokens yet. */
  #earned = 0;
  #debtors = 0;

  /** Takes `count` operations and returns 0 if `needed` fit. Otherwise returns the ms until one will. */
  take(caller: Caller, count: number, needed: number, perSecond: number, nowMs: number): number {
    const { debtor, inBucket, inShare } = this.#spaceFor(caller, perSecond, nowMs);
    if (needed <= Math.max(inBucket, inShare)) {
      debtor.hold(count);
      return 0;
    }
    this.#shares.forgetIfIdle(debtor);
    return (Math.min(1 - inBucket, (1 - inShare) * this.#debtors) * 1000) / perSecond;
  }

  /** Takes as many operations as fit, from 1 to `count`, and returns their number. */
  takeUpTo(caller: Caller, count: number, perSecond: number, nowMs: number): number {
    const { debtor, inBucket, inShare } = this.#spaceFor(caller, perSecond, nowMs);
    const taken = Math.min(count, Math.floor(Math.max(1, inBucket, inShare)));
    debtor.hold(taken);
    return taken;
  }

  /** Adds operations that were let in elsewhere, whether or not they fit. */
  charge(debt: Debt, perSecond: number, nowMs: number): void {
    this.#spaceFor(debt, perSecond, nowMs).debtor.hold(debt.operations);
  }

  /** The token owes at least this much from now on. */
  raiseTo(debt: Debt, perSecond: number, nowMs: number): void {
    const { debtor } = this.#spaceFor(debt, perSecond, nowMs);
    debtor.hold(Math.max(0, debt.operations - debtor.held));
  }

  debts(perSecond: number, nowMs: number): Debt[] {
    this.#pay(perSecond, nowMs);
    return this.#shares.all().map(({ namespace, tokenId, held }) => ({
      namespace: namespace.name,
      tokenId,
      operations: held,
    }));
  }

  /** How many operations fit into the bucket, and how many into the caller's share of it. Both may be negative. */
  #spaceFor(caller: Caller, perSecond: number, nowMs: number) {
    this.#pay(perSecond, nowMs);
    const debtor = this.#shares.tenantOf(caller);
    const share = Math.max(1, this.#shares.amongAll(debtor, perSecond).ofTenant);
    this.#debtors = debtor.namespace.tenants.size;
    const held = Math.max(0, debtor.held - this.#earned / this.#debtors);
    // Otherwise any number of tokens could get in at once, each with its first operation.
    const hasShare = debtor.held > 0 || this.#debtors - 1 <= perSecond;
    return {
      debtor,
      inBucket: perSecond - (debtor.namespace.held - this.#earned),
      inShare: hasShare ? share - held : Number.NEGATIVE_INFINITY,
    };
  }

  #pay(perSecond: number, nowMs: number): void {
    this.#earned += ((nowMs - this.#paidMs) * perSecond) / 1000;
    this.#paidMs = nowMs;
    // Crediting visits every token, so it waits until a sixteenth of an operation is due to each.
    if (16 * this.#earned < this.#debtors) return;
    const debtors = this.#shares.all().sort((a, b) => a.held - b.held);
    for (const [index, debtor] of debtors.entries()) {
      const paid = Math.min(debtor.held, this.#earned / (debtors.length - index));
      debtor.hold(-paid);
      this.#earned -= paid;
      this.#shares.forgetIfIdle(debtor);
    }
    this.#earned = 0;
  }
}
