/** Applies each namespace's rate limit, and counts its operations. The size quota is checked in quota.ts. */
import { countsOf, type HotSpots, type OperationCounts } from "../cluster/usage/usage-messages.ts";
import type { NamespaceId } from "../core/base/ids.ts";
import { RATE_PERIOD_MS } from "../core/base/limits.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import type { ServiceDeps } from "./deps.ts";
import { HotSpotSampler } from "./metering/hot-spots.ts";
import { type Debt, RateLimit } from "./metering/rate-limit.ts";
import { type Buckets, SharedRateLimits } from "./metering/shared-rate-limits.ts";
import { type ClientOperation, callerOf, type Operation } from "./operation.ts";
import { type Refusal, rateLimited } from "./refusal.ts";

type Deps = Pick<
  ServiceDeps,
  "env" | "membership" | "settings" | "localChannel" | "rateLimitedSeconds"
>;

const ZEROS = countsOf(() => 0);

class Account {
  readonly entry: NamespaceEntry;
  /** Since the node started. */
  readonly totals = { ...ZEROS };
  /** The totals at the start of the previous and of the current period. */
  previous = ZEROS;
  current = ZEROS;
  readonly rateLimit = new RateLimit();
  /** The last refusal for the rate limit. It is reused, because making an error costs more than serving a get. */
  limited: { readonly perSecond: number; readonly refusal: Refusal } | null = null;

  constructor(entry: NamespaceEntry) {
    this.entry = entry;
  }

  /** Counts an operation at its end, once: as served, or by the limit that refused it. */
  count(kind: Operation["kind"], code: Refusal["code"] | undefined): void {
    const { totals } = this;
    if (code === "overloaded") totals.overloaded++;
    else if (code === "quota_exceeded") totals.quotaExceeded++;
    else if (kind === "get" || kind === "explain") totals.reads++;
    else if (kind === "list" || kind === "watch") totals.lists++;
    // The items of a batch count by themselves.
    else if (kind !== "batch") totals.writes++;
  }
}

export type Usage = Pick<Account, "count">;

export class NamespaceLimiter {
  readonly #deps: Deps;
  readonly #accounts = new Map<NamespaceId, Account>();
  readonly #sampler = new HotSpotSampler();
  /** Null on a single node. */
  readonly #shared: SharedRateLimits | null;
  /** When the two periods began, by the monotonic clock. */
  #previousMs: number;
  #currentMs: number;

  constructor(deps: Deps) {
    this.#deps = deps;
    const { localChannel, env } = deps;
    const isShared = localChannel !== undefined && localChannel.count > 1;
    this.#shared = isShared ? new SharedRateLimits(localChannel, env.clock, this.#buckets()) : null;
    this.#currentMs = deps.env.clock.monotonicMs();
    this.#previousMs = this.#currentMs;
  }

  /**
   * Refuses the operation, or returns where to count it; null for an unknown namespace. A batch pays for one item
   * here, and for the others with `chargeBatch`.
   */
  enter(operation: ClientOperation, isItem: boolean): Usage | Refusal | null {
    const { kind, namespace, key, permit } = operation;
    const account = this.#accountOf(namespace);
    if (account === null) return null;
    const { entry } = account;
    const { requestsPerSecondPerNode: perSecond } = this.#deps.settings.get(entry.id);
    const forcedSeconds = isItem ? null : (this.#deps.rateLimitedSeconds?.() ?? null);
    if (forcedSeconds !== null) {
      account.totals.rateLimited++;
      return rateLimited(entry.name, perSecond ?? 0, forcedSeconds);
    }
    const refusal =
      perSecond === null || isItem ? null : this.#take(account, operation, 1, 1, perSecond);
    if (kind === "batch" && refusal === null) return account;
    this.#sampler.note(entry, key, permit.id, operation.kind === "list" ? operation : null);
    return refusal ?? account;
  }

  /**
   * Charges the rest of a batch, and returns null if it may run. It is refused only while earlier operations have
   * overdrawn the rate limit. If it had to wait until all its items fit, single requests could starve it.
   */
  chargeBatch(operation: ClientOperation, items: number): Refusal | null {
    const account = this.#accountOf(operation.namespace);
    if (account === null) return null;
    const { requestsPerSecondPerNode: perSecond } = this.#deps.settings.get(account.entry.id);
    if (perSecond === null) return null;
    return this.#take(account, operation, Math.max(0, items - 1), 0, perSecond);
  }

  /** Charges as many of the operations as the rate limit allows now, but at least one, so that their list advances. */
  chargeUpTo(operation: ClientOperation, count: number): number {
    const { env, settings } = this.#deps;
    const account = this.#accountOf(operation.namespace);
    const perSecond = account && settings.get(account.entry.id).requestsPerSecondPerNode;
    if (account === null || perSecond === null || count === 0) return count;
    const nowMs = env.clock.monotonicMs();
    const caller = callerOf(operation);
    const taken = account.rateLimit.takeUpTo(caller, count, perSecond, nowMs);
    this.#shared?.noteTaken(caller, taken, perSecond);
    return taken;
  }

  /** Counts a refusal for overload that has no operation of its own. */
  noteOverloaded(namespace: string): void {
    this.#accountOf(namespace)?.count("batch", "overloaded");
  }

  /** Call every few seconds. */
  tick(): void {
    const { env, membership } = this.#deps;
    const nowMs = env.clock.monotonicMs();
    if (nowMs - this.#currentMs < RATE_PERIOD_MS) return;
    this.#previousMs = this.#currentMs;
    this.#currentMs = nowMs;
    this.#sampler.rotate();
    for (const [id, account] of this.#accounts) {
      if (membership.layout()?.namespaceById(id) === undefined) this.#accounts.delete(id);
      account.previous = account.current;
      account.current = { ...account.totals };
    }
  }

  totals(namespace: NamespaceId): OperationCounts {
    return this.#accounts.get(namespace)?.totals ?? ZEROS;
  }

  /** Since the previous period began. */
  perSecond(namespace: NamespaceId): OperationCounts {
    const account = this.#accounts.get(namespace);
    if (account === undefined) return ZEROS;
    const seconds = this.#seconds();
    return countsOf((name) => (account.totals[name] - account.previous[name]) / seconds);
  }

  hotSpots(): HotSpots {
    return this.#sampler.report(this.#seconds());
  }

  #seconds(): number {
    return Math.max(1, (this.#deps.env.clock.monotonicMs() - this.#previousMs) / 1000);
  }

  #take(
    account: Account,
    operation: ClientOperation,
    count: number,
    needed: number,
    perSecond: number,
  ): Refusal | null {
    const nowMs = this.#deps.env.clock.monotonicMs();
    const caller = callerOf(operation);
    const waitMs = account.rateLimit.take(caller, count, needed, perSecond, nowMs);
    if (waitMs === 0) {
      this.#shared?.noteTaken(caller, count, perSecond);
      return null;
    }
    account.totals.rateLimited++;
    const seconds = Math.ceil(waitMs / 1000);
    const { limited } = account;
    if (limited?.perSecond === perSecond && limited.refusal.retryAfterSeconds === seconds) {
      return limited.refusal;
    }
    account.limited = { perSecond, refusal: rateLimited(account.entry.name, perSecond, seconds) };
    return account.limited.refusal;
  }

  #buckets(): Buckets {
    const { env, settings } = this.#deps;
    const limitOf = ({ entry }: Account) => settings.get(entry.id).requestsPerSecondPerNode;
    const apply = (how: "charge" | "raiseTo") => (debt: Debt) => {
      const account = this.#accountOf(debt.namespace);
      const perSecond = account && limitOf(account);
      if (perSecond !== null) account?.rateLimit[how](debt, perSecond, env.clock.monotonicMs());
    };
    const debtsOf = (account: Account): Debt[] => {
      const perSecond = limitOf(account);
      return perSecond === null ? [] : account.rateLimit.debts(perSecond, env.clock.monotonicMs());
    };
    return {
      charge: apply("charge"),
      raiseTo: apply("raiseTo"),
      debts: () => [...this.#accounts.values()].flatMap(debtsOf),
    };
  }

  /** Null for a name that this node does not know. The operation itself finds out whether it exists. */
  #accountOf(name: string): Account | null {
    const entry = this.#deps.membership.layout()?.namespaceByName(name);
    if (entry === undefined) return null;
    const known = this.#accounts.get(entry.id);
    if (known !== undefined) return known;
    const account = new Account(entry);
    this.#accounts.set(entry.id, account);
    return account;
  }
}
