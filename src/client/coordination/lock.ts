/** The entry point of gyre-client/lock: locks with a lease and a fencing token (docs/internals/locks.md#locks). */

import { checkCall, checkFunction, checkType } from "../contract/checks.ts";
import { brand } from "../contract/copies.ts";
import { GyreError, retryAfterMs } from "../contract/errors.ts";
import { type Known, refuseUnknown } from "../contract/known-options.ts";
import { CALL_OPTIONS } from "../contract/option-names.ts";
import type { CallOptions, GyreClient } from "../contract/types.ts";
import { ignoreOwn, isOwnError } from "../operations/own-errors.ts";
import { unlessAborted } from "../transport/signals.ts";
import { worldOf } from "./algorithm.ts";
import { Contender, holderOf } from "./contender.ts";
import { isTransient, read } from "./keys.ts";
import { checkKind, explain } from "./kinds.ts";
import type { Held, Lock, LockClock, LockHolder } from "./lease.ts";
import { checkWhole, TIMER_MS_MAX } from "./numbers.ts";

// biome-ignore lint/performance/noBarrelFile: an entry point, whose users can import no other file.
export { WrongKindError } from "./kinds.ts";
export { type Lock, type LockClock, type LockHolder, LockLostError } from "./lease.ts";

export interface TryLockOptions {
  /** An atomic namespace. Default: the client's. */
  readonly namespace?: string | undefined;
  /** How long the lock outlives a holder that has crashed. Default: 15 s. At least 100 ms. */
  readonly leaseMs?: number | undefined;
  /** The lease in seconds, unless `leaseMs` is given. */
  readonly ttl?: number | undefined;
  /** Tells others who holds the lock, such as a host name. Up to 150 characters. */
  readonly owner?: string | undefined;
  /** Whether the lease is renewed until the lock is released. Default: true. */
  readonly renew?: boolean | undefined;
  /** Ends the attempt to acquire, and undoes it. It does not release a lock that was acquired. */
  readonly signal?: AbortSignal | undefined;
  readonly clock?: LockClock | undefined;
}

export interface LockOptions extends TryLockOptions {
  /** How long to wait for the lock. Default: 30 s. May be Infinity. */
  readonly waitMs?: number | undefined;
}

/** The lock was held, or reserved for a longer wait, at each attempt within `waitMs`. */
export class LockTimeoutError extends Error {
  override readonly name = "LockTimeoutError";
  /** Who had it last. Undefined if it was just changing hands. */
  declare readonly holder: LockHolder | undefined;

  constructor(
    message?: string,
    options?: { readonly cause?: unknown; readonly holder?: LockHolder | undefined },
  ) {
    super(message, options);
    this.holder = options?.holder;
  }
}
brand(LockTimeoutError, "LockTimeoutError");

const TRY_OPTIONS: Known<TryLockOptions> = {
  leaseMs: true,
  ttl: true,
  renew: true,
  owner: true,
  namespace: true,
  signal: true,
  clock: true,
};
const WAIT_OPTIONS: Known<LockOptions> = { waitMs: true, ...TRY_OPTIONS };
/** Fits into metadata, even if each character needs an escape. */
const OWNER_LENGTH_MAX = 150;
const DEFAULT_LEASE_MS = 15_000;
const LEASE_MS_MIN = 100;
const DEFAULT_WAIT_MS = 30_000;
/** A waiter polls with exponential backoff and jitter. */
const POLL_BASE_MS = 20;
const POLL_CAP_MS = 500;
/** For the waiter that is next, because a free lock is idle until it polls. */
const NEXT_POLL_CAP_MS = 100;
/** How long a failed call waits for its writes to be undone. After that this goes on in the background. */
const GIVE_UP_MS = 1_000;
/** However little of the wait is left, a request gets this long. */
const REQUEST_MS_MIN = 2_000;
const REQUEST_MS_MAX = 10_000;

/**
 * Undefined if somebody else holds the lock, or a waiter is about to take it.
 * @throws WrongKindError, and what the client throws.
 */
export async function tryLock(
  client: GyreClient,
  key: string,
  options: TryLockOptions = {},
): Promise<Lock | undefined> {
  refuseUnknown("tryLock", options, TRY_OPTIONS);
  const contender = contenderOf(client, key, options);
  return await orGiveUp(contender, contender.attempt(undefined, false));
}

/**
 * Waits for the lock, also through an outage. Waiters are served roughly in the order of their arrival.
 * @throws LockTimeoutError, WrongKindError, or the client's error if the last attempt failed.
 */
export async function acquireLock(
  client: GyreClient,
  key: string,
  options: LockOptions = {},
): Promise<Lock> {
  refuseUnknown("acquireLock", options, WAIT_OPTIONS);
  return await acquire(client, key, options);
}

/**
 * Runs `work` under the lock, and releases it however `work` ends. `work` must stop when `lock.signal` aborts.
 * @throws LockLostError if the lock was lost before `work` ended; also what `acquireLock` or `work` throws.
 */
export async function withLock<T>(
  client: GyreClient,
  key: string,
  work: (lock: Lock) => T | Promise<T>,
  options: LockOptions = {},
): Promise<T> {
  checkFunction("the work", work);
  refuseUnknown("withLock", options, WAIT_OPTIONS);
  const lease = await acquire(client, key, options);
  try {
    const result = await work(lease);
    await lease.finish();
    return result;
  } finally {
    await lease.release();
  }
}

/** Who holds the lock now. Undefined if nobody does. @throws WrongKindError, and what the client throws. */
export async function getLockHolder(
  client: GyreClient,
  key: string,
  options: CallOptions = {},
): Promise<LockHolder | undefined> {
  refuseUnknown("getLockHolder", options, CALL_OPTIONS);
  const { namespace, timeoutMs, signal } = options;
  const call = { namespace, timeoutMs, signal };
  const got = await read(client, key, call).catch((error) =>
    explain(error, client, "atomic", "a lock", call),
  );
  if (got?.revision === undefined) await checkKind(client, "atomic", "a lock", call);
  return got && holderOf(got);
}

function contenderOf(client: GyreClient, key: string, options: TryLockOptions): Contender {
  const ttlMs = leaseMsOf(options.ttl);
  const { namespace, owner, leaseMs = ttlMs, clock = clockOf(client) } = options;
  checkWhole("leaseMs", leaseMs, LEASE_MS_MIN, TIMER_MS_MAX);
  checkCall(options);
  checkOwner(owner);
  const renews = options.renew ?? true;
  return new Contender({ client, clock, namespace, key, leaseMs, renews, owner }, options.signal);
}

function leaseMsOf(ttl: number | undefined): number {
  if (ttl === undefined) return DEFAULT_LEASE_MS;
  checkType("ttl", ttl, "number");
  const leaseMs = Math.round(ttl * 1000);
  if (leaseMs >= LEASE_MS_MIN && leaseMs <= TIMER_MS_MAX) return leaseMs;
  throw new RangeError(`Cannot use ${ttl} as ttl: want a number of seconds from 0.1 to 2147483`);
}

function checkOwner(owner: string | undefined): void {
  checkType("owner", owner, "string");
  if (owner !== undefined && owner.length > OWNER_LENGTH_MAX)
    throw new RangeError(
      `Cannot use an owner of ${owner.length} characters: want up to ${OWNER_LENGTH_MAX}`,
    );
}

function acquire(client: GyreClient, key: string, options: LockOptions): Promise<Held> {
  const { waitMs = DEFAULT_WAIT_MS, signal } = options;
  if (waitMs !== Number.POSITIVE_INFINITY) checkWhole("waitMs", waitMs, 0, Number.MAX_SAFE_INTEGER);
  const contender = contenderOf(client, key, options);
  return orGiveUp(contender, poll(contender, waitMs, signal));
}

async function poll(
  contender: Contender,
  waitMs: number,
  signal: AbortSignal | undefined,
): Promise<Held> {
  const { client, clock } = contender.claim;
  const { chance } = worldOf(client);
  const endMs = clock.nowMs() + waitMs;
  const leftMs = (): number => endMs - clock.nowMs();
  for (let attempt = 0; ; attempt++) {
    let askedMs = 0;
    try {
      const timeoutMs = Math.min(REQUEST_MS_MAX, Math.max(REQUEST_MS_MIN, leftMs()));
      const lease = await contender.attempt(timeoutMs, leftMs() > 0);
      if (lease !== undefined) return lease;
    } catch (error) {
      if (!(isOwnError(error, { signal }) && isTransient(error))) throw error;
      // A key that is busy with other waiters is no outage. The caller gives up as it would for a holder.
      const isBusy = error instanceof GyreError && error.contended && !error.indeterminate;
      if (leftMs() <= 0 && !isBusy) throw error;
      askedMs = retryAfterMs(error) * (1 + chance() / 2);
    }
    if (leftMs() <= 0) throw await timeoutOf(contender, waitMs, signal);
    const capMs = contender.reservation.isOurs ? NEXT_POLL_CAP_MS : POLL_CAP_MS;
    const backoffMs = Math.min(capMs, POLL_BASE_MS * 2 ** attempt) * (0.5 + chance() / 2);
    await sleep(clock, Math.min(Math.max(backoffMs, askedMs), leftMs()), signal);
  }
}

async function timeoutOf(
  contender: Contender,
  waitMs: number,
  signal: AbortSignal | undefined,
): Promise<LockTimeoutError> {
  const { client, key, namespace } = contender.claim;
  const call = { namespace, signal, timeoutMs: REQUEST_MS_MIN };
  // A refused write does not show the holder.
  const holder =
    contender.holder ??
    (await read(client, key, call).then((got) => got && holderOf(got), ignoreOwn(call)));
  let why = "others took it first";
  if (holder !== undefined) {
    const end = Number.isFinite(holder.expiresMs) ? new Date(holder.expiresMs) : undefined;
    const name = holder.owner === undefined ? "somebody else" : JSON.stringify(holder.owner);
    why = `${name} holds it ${end ? `until ${end.toISOString()}` : "without an expiry"}`;
  }
  const message = `Cannot acquire the lock ${JSON.stringify(key)} within ${waitMs} ms: ${why}`;
  return new LockTimeoutError(message, { holder });
}

/** Settles like `acquired`. Without a lease, it first undoes the attempts, so that the program may exit at once. */
async function orGiveUp<T>(contender: Contender, acquired: Promise<T>): Promise<T> {
  let lease: T | undefined;
  try {
    lease = await acquired;
    return lease;
  } finally {
    const undone = lease === undefined ? contender.giveUp() : undefined;
    if (undone !== undefined) {
      let cancel = (): void => undefined;
      await new Promise<void>((resolve) => {
        cancel = contender.claim.clock.after(GIVE_UP_MS, resolve);
        void undone.then(() => resolve());
      });
      cancel();
    }
  }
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

function clockOf(client: GyreClient): LockClock {
  const { nowMs, wallMs, after } = worldOf(client);
  return wallMs && after ? { nowMs, after } : systemClock();
}

/** The monotonic clock stops while a machine is suspended, and the wall clock can be set back. The faster counts. */
function systemClock(): LockClock {
  let steadyMs = performance.now();
  let wallMs = Date.now();
  let totalMs = 0;
  return {
    nowMs: () => {
      const steadyNowMs = performance.now();
      const wallNowMs = Date.now();
      const steadyStepMs = steadyNowMs - steadyMs;
      const wallStepMs = wallNowMs - wallMs;
      // The wall clock counts whole milliseconds, so a small lead is only rounding.
      totalMs += wallStepMs > steadyStepMs + 2 ? wallStepMs : steadyStepMs;
      steadyMs = steadyNowMs;
      wallMs = wallNowMs;
      return totalMs;
    },
    after: (delayMs, act) => {
      const timer = setTimeout(act, Math.max(0, delayMs));
      return () => clearTimeout(timer);
    },
  };
}
