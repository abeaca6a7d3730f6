/** The entry point of gyre/client/lock: locks with a lease and a fencing token, on atomic keys (decision 0063). */
import { checkCall, checkFunction } from "../checks.ts";
import { GyreConnectionError, GyreError } from "../errors.ts";
import { unlessAborted } from "../signals.ts";
import type { CallOptions, GyreClient } from "../types.ts";
import { checkKind, suggestsWrongKind } from "./kinds.ts";
import {
  type Claim,
  endOfLease,
  type Grant,
  isConflict,
  Lease,
  type Lock,
  type LockClock,
} from "./lease.ts";
import { checkWhole } from "./numbers.ts";

// biome-ignore lint/performance/noBarrelFile: an entry point, whose users can import no other file.
export { WrongKindError } from "./kinds.ts";
export { type Lock, type LockClock, LockLostError } from "./lease.ts";

export interface TryLockOptions {
  /** An atomic namespace. Default: the client's. */
  readonly namespace?: string | undefined;
  /** How long the lock outlives a holder that has crashed. Default: 15 s. At least 100 ms. */
  readonly leaseMs?: number | undefined;
  /** Whether the lease is renewed until the lock is released. Default: true. */
  readonly renew?: boolean | undefined;
  /** Ends the attempt to acquire. It does not release a lock that was acquired. */
  readonly signal?: AbortSignal | undefined;
  readonly clock?: LockClock | undefined;
}

export interface LockOptions extends TryLockOptions {
  /** How long to wait for the lock. Default: 30 s. May be Infinity. */
  readonly waitMs?: number | undefined;
}

/** Somebody else held the lock for all of `waitMs`. */
export class LockTimeoutError extends Error {
  override readonly name = "LockTimeoutError";
}

const DEFAULT_LEASE_MS = 15_000;
const LEASE_MS_MIN = 100;
/** The longest timer that runtimes support. */
const LEASE_MS_MAX = 2 ** 31 - 1;
const DEFAULT_WAIT_MS = 30_000;
/** A waiter polls with exponential backoff and jitter. */
const POLL_BASE_MS = 20;
const POLL_CAP_MS = 500;
/** However little of the wait is left, a request gets this long. */
const REQUEST_MS_MIN = 2_000;
const REQUEST_MS_MAX = 10_000;

/** Undefined if somebody else holds the lock. @throws WrongKindError, and what the client throws. */
export async function tryLock(
  client: GyreClient,
  key: string,
  options: TryLockOptions = {},
): Promise<Lock | undefined> {
  return await new Contender(client, key, options).attempt(undefined);
}

/**
 * Waits for the lock, also through an outage. Waiters are not served in order.
 * @throws LockTimeoutError, WrongKindError, or the client's error if the last attempt failed.
 */
export async function acquireLock(
  client: GyreClient,
  key: string,
  options: LockOptions = {},
): Promise<Lock> {
  const { waitMs = DEFAULT_WAIT_MS, signal } = options;
  if (waitMs !== Number.POSITIVE_INFINITY) checkWhole("waitMs", waitMs, 0, Number.MAX_SAFE_INTEGER);
  const contender = new Contender(client, key, options);
  const { clock } = contender;
  const endMs = clock.nowMs() + waitMs;
  const leftMs = (): number => endMs - clock.nowMs();
  for (let attempt = 0; ; attempt++) {
    try {
      const lock = await contender.attempt(
        Math.min(REQUEST_MS_MAX, Math.max(REQUEST_MS_MIN, leftMs())),
      );
      if (lock !== undefined) return lock;
    } catch (error) {
      if (leftMs() <= 0 || !isOutage(error)) throw error;
    }
    if (leftMs() <= 0)
      throw new LockTimeoutError(
        `Cannot acquire the lock ${JSON.stringify(key)}: it was not free within ${waitMs} ms`,
      );
    const backoffMs =
      Math.min(POLL_CAP_MS, POLL_BASE_MS * 2 ** attempt) * (0.5 + Math.random() / 2);
    await sleep(clock, Math.min(backoffMs, leftMs()), signal);
  }
}

/**
 * Runs `work` under the lock, and releases it however `work` ends. `work` must stop when `lock.signal` aborts.
 * @throws LockLostError if the lease was lost before `work` ended; also what `acquireLock` or `work` throws.
 */
export async function withLock<T>(
  client: GyreClient,
  key: string,
  work: (lock: Lock) => T | Promise<T>,
  options: LockOptions = {},
): Promise<T> {
  checkFunction("the work", work);
  const lock = await acquireLock(client, key, options);
  try {
    const result = await work(lock);
    if (!(await lock.release())) throw lock.signal.reason;
    return result;
  } finally {
    await lock.release();
  }
}

/** One caller's attempts to acquire a lock. */
class Contender {
  readonly clock: LockClock;
  readonly #claim: Omit<Claim, "holder">;
  readonly #options: TryLockOptions;
  /** The values of earlier attempts that may have taken effect unnoticed. */
  readonly #uncertain = new Set<string>();
  #isFirst = true;

  constructor(client: GyreClient, key: string, options: TryLockOptions) {
    const { namespace, leaseMs = DEFAULT_LEASE_MS, clock = systemClock() } = options;
    checkWhole("leaseMs", leaseMs, LEASE_MS_MIN, LEASE_MS_MAX);
    checkCall(options);
    this.clock = clock;
    this.#claim = { client, clock, namespace, key, leaseMs };
    this.#options = options;
  }

  /** Undefined if somebody else holds the lock. */
  async attempt(timeoutMs: number | undefined): Promise<Lock | undefined> {
    const { client, key, namespace } = this.#claim;
    const call = { namespace, timeoutMs, signal: this.#options.signal };
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    try {
      // A waiter polls with gets, which write nothing.
      const got = isFirst ? undefined : await client.get(key, { ...call, fresh: true });
      if (got?.status !== "found") return await this.#create(call);
      const holder = got.value.text();
      return this.#uncertain.has(holder) ? await this.#adopt(holder, got.etag, call) : undefined;
    } catch (error) {
      if (isConflict(error)) return undefined;
      if (suggestsWrongKind(error)) await checkKind(client, "atomic", "a lock", call);
      throw error;
    }
  }

  /** Adds a random number to a missing key. Unlike a put, that is refused by every other kind of namespace. */
  async #create(call: CallOptions): Promise<Lock | undefined> {
    const { client, key, leaseMs } = this.#claim;
    const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
    const id = (high >>> 12) * 2 ** 32 + low + 1;
    const holder = String(id);
    const sentMs = this.clock.nowMs();
    this.#uncertain.add(holder);
    try {
      const added = await client.add(key, id, { ...call, ifNoneMatch: "*", ttl: leaseMs / 1000 });
      return await this.#hold(holder, { ...added, sentMs } as Grant, call);
    } catch (error) {
      if (error instanceof GyreError && !error.indeterminate && isConflict(error))
        this.#uncertain.delete(holder);
      throw error;
    }
  }

  /** Begins a new lease on a key that this caller has created. */
  async #adopt(holder: string, ifMatch: string, call: CallOptions): Promise<Lock | undefined> {
    const { client, key, leaseMs } = this.#claim;
    const sentMs = this.clock.nowMs();
    const touched = await client.touch(key, { ...call, ifMatch, ttl: leaseMs / 1000 });
    return touched && (await this.#hold(holder, { ...touched, sentMs }));
  }

  /** A response may arrive after its lease is over. With `call`, one more request then tries to extend it. */
  async #hold(holder: string, grant: Grant, call?: CallOptions): Promise<Lock | undefined> {
    const claim = { ...this.#claim, holder };
    if (this.clock.nowMs() < endOfLease(claim, grant))
      return new Lease(claim, grant, this.#options.renew ?? true);
    return call && (await this.#adopt(holder, grant.etag, call));
  }
}

function isOutage(error: unknown): boolean {
  if (error instanceof GyreConnectionError) return true;
  return (
    error instanceof GyreError &&
    (error.status >= 500 || error.status === 429 || error.indeterminate)
  );
}

async function sleep(
  clock: LockClock,
  delayMs: number,
  signal: AbortSignal | undefined,
): Promise<void> {
  let cancel = (): void => undefined;
  const elapsed = new Promise<void>((resolve) => {
    cancel = clock.after(delayMs, resolve);
  });
  await unlessAborted(elapsed, signal).finally(cancel);
}

/** The monotonic clock stops while a machine is suspended, and the wall clock can be set back. The faster counts. */
function systemClock(): LockClock {
  let [steadyMs, wallMs, totalMs] = [performance.now(), Date.now(), 0];
  return {
    nowMs: () => {
      const [steadyNowMs, wallNowMs] = [performance.now(), Date.now()];
      const [steadyStepMs, wallStepMs] = [steadyNowMs - steadyMs, wallNowMs - wallMs];
      // The wall clock counts whole milliseconds, so a small lead is only rounding.
      totalMs += wallStepMs > steadyStepMs + 2 ? wallStepMs : steadyStepMs;
      [steadyMs, wallMs] = [steadyNowMs, wallNowMs];
      return totalMs;
    },
    after: (delayMs, act) => {
      const timer = setTimeout(act, Math.max(0, delayMs));
      return () => clearTimeout(timer);
    },
  };
}
