/** One caller's attempts to acquire a lock. */

import { GyreError } from "../contract/errors.ts";
import type { CallOptions } from "../contract/types.ts";
import { isOwnError } from "../operations/own-errors.ts";
import { unlessAborted } from "../transport/signals.ts";
import { type Found, isConflict, msOf, read, unlessConflict } from "./keys.ts";
import { checkKind, explain } from "./kinds.ts";
import {
  type Claim,
  endOfLease,
  type Grant,
  type Held,
  type LockHolder,
  leaseOf,
} from "./lease.ts";
import { Reservation } from "./reservation.ts";

/** Each further attempt needs a write of this caller to have arrived late. */
const FREE_ATTEMPTS_MAX = 3;

export class Contender {
  readonly claim: Claim;
  readonly reservation: Reservation;
  /** Who had the lock when it was last read. */
  holder: LockHolder | undefined;
  readonly #signal: AbortSignal | undefined;
  /** The values of attempts that may have taken effect unnoticed. */
  readonly #uncertain = new Set<string>();
  #creating: Promise<unknown> | undefined;
  #isFirst = true;
  #isAtomic = false;

  constructor(claim: Claim, signal: AbortSignal | undefined) {
    this.claim = claim;
    this.reservation = new Reservation(claim, randomNumber());
    this.#signal = signal;
  }

  /** Undefined if somebody else holds the lock, or is next. With `waits`, it then asks for the next turn. */
  async attempt(timeoutMs: number | undefined, waits: boolean): Promise<Held | undefined> {
    const { client, key, namespace } = this.claim;
    const call = { namespace, timeoutMs, signal: this.#signal };
    const isFirst = this.#isFirst;
    this.#isFirst = false;
    try {
      // A waiter polls with gets. The first attempt expects the lock to be free.
      const reads = [
        isFirst ? undefined : read(client, key, call),
        this.reservation.isTaken(call),
      ] as const;
      // If one fails, the other must not be left to retry after the call has ended.
      await Promise.allSettled(reads);
      const [got, mustYield] = await Promise.all(reads);
      this.holder = got && holderOf(got);
      if (got === undefined && !mustYield) return await this.#create(call);
      if (got && this.#uncertain.has(got.value.text()))
        return await this.#adopt(got.value.text(), got.etag, call);
      // Only an atomic key has a revision.
      if (waits && (mustYield || got?.revision !== undefined))
        await unlessAborted(this.reservation.request(call), call.signal);
      return undefined;
    } catch (error) {
      if (isOwnError(error, call) && isConflict(error)) return undefined;
      return await explain(error, client, "atomic", "a lock", call);
    }
  }

  /** Removes what the attempts may have left behind. Undefined if they left nothing. Never rejects. */
  giveUp(): Promise<unknown> | undefined {
    const withdrawn = this.reservation.withdraw();
    if (this.#uncertain.size === 0) return withdrawn;
    return Promise.all([withdrawn, this.#undo().catch(() => undefined)]);
  }

  /** A write that is under way may have lost its response, or may not have arrived yet. */
  async #undo(): Promise<void> {
    const creating = this.#creating;
    if ((await this.#free().catch(() => false)) || creating === undefined) return;
    await creating;
    await this.#free();
  }

  /** True if the key was this caller's, and is deleted. */
  async #free(): Promise<boolean> {
    const { client, key, namespace } = this.claim;
    for (let attempt = 0; attempt < FREE_ATTEMPTS_MAX; attempt++) {
      const got = await read(client, key, { namespace });
      if (got === undefined || !this.#uncertain.has(got.value.text())) break;
      if (await unlessConflict(client.delete(key, { namespace, ifMatch: got.etag }))) return true;
    }
    return false;
  }

  /** Adds a random number to a missing key, which other kinds of namespace refuse. Only a put can store an owner. */
  async #create(call: CallOptions): Promise<Held | undefined> {
    const { client, clock, key, leaseMs, owner } = this.claim;
    if (owner !== undefined && !this.#isAtomic) await checkKind(client, "atomic", "a lock", call);
    this.#isAtomic = true;
    if (call.signal?.aborted) throw call.signal.reason;
    const id = String(randomNumber());
    const sentMs = clock.nowMs();
    // Without the signal, so that `giveUp` can wait for the outcome.
    const options = { ...call, signal: undefined, ifNoneMatch: "*", ttl: leaseMs / 1000 };
    const written =
      owner === undefined
        ? client.add(key, Number(id), options)
        : client.put(key, id, { ...options, contentType: "text/plain", metadata: { owner } });
    this.#uncertain.add(id);
    this.#creating = written
      .catch((error) => {
        if (error instanceof GyreError && !error.indeterminate && error.status < 500)
          this.#uncertain.delete(id);
      })
      .finally(() => {
        this.#creating = undefined;
      });
    const grant = { ...(await unlessAborted<object>(written, call.signal)), sentMs } as Grant;
    // A response may arrive after its lease is over. One more request then tries to extend it.
    return this.#hold(id, grant) ?? (await this.#adopt(id, grant.etag, call));
  }

  /** Begins a new lease on a key that this caller has created. */
  async #adopt(id: string, ifMatch: string, call: CallOptions): Promise<Held | undefined> {
    const { client, clock, key, leaseMs } = this.claim;
    const sentMs = clock.nowMs();
    const touched = await client.touch(key, { ...call, ifMatch, ttl: leaseMs / 1000 });
    return touched && this.#hold(id, { ...touched, sentMs });
  }

  #hold(id: string, grant: Grant): Held | undefined {
    if (this.claim.clock.nowMs() >= endOfLease(this.claim, grant)) return undefined;
    return leaseOf(this.claim, id, grant, this.reservation.withdraw());
  }
}

export function holderOf({ value }: Found): LockHolder {
  const owner = (value.metadata as { readonly owner?: unknown } | undefined)?.owner;
  return {
    id: value.text(),
    owner: typeof owner === "string" ? owner : undefined,
    expiresMs: msOf(value.expires),
  };
}

/** From 1 to 2^52. */
function randomNumber(): number {
  const [high = 0, low = 0] = crypto.getRandomValues(new Uint32Array(2));
  return (high >>> 12) * 2 ** 32 + low + 1;
}
