/** A lock that is held: renews its lease, notices its loss, and releases it. */
import { brand } from "../contract/copies.ts";
import { type Disposes, disposable } from "../contract/disposal.ts";
import type { CallOptions, GyreClient } from "../contract/types.ts";
import { wallMsOf } from "../transport/system-world.ts";
import { worldOf } from "./algorithm.ts";
import { isConflict, msOf, read, unlessConflict } from "./keys.ts";
import { urgently } from "./urgency.ts";

/** The lease has ended, or may have, so somebody else may hold the lock. */
export class LockLostError extends Error {
  override readonly name = "LockLostError";
}
brand(LockLostError, "LockLostError");

export interface LockHolder {
  /** Random, and different for each acquisition. */
  readonly id: string;
  /** The holder's option `owner`. */
  readonly owner: string | undefined;
  /** When the lease ends unless it is renewed, in ms since 1970. */
  readonly expiresMs: number;
}

/** At the end of an `await using` block it is released, and throws LockLostError if it was lost. */
export interface Lock extends Disposes {
  /** This holder, as others see it. `expiresMs` rises with each renewal. */
  readonly holder: LockHolder;
  /** Higher than that of every earlier holder. Send it with each write, and have the receiver refuse lower ones. */
  readonly token: number;
  /** Aborts with LockLostError before anybody else can acquire the lock, and also when it is released. */
  readonly signal: AbortSignal;
  /**
   * Stops the renewal and frees the lock, unless somebody else has it by now. Resolves with false if the lock was lost
   * or taken away before this call. Never rejects: if the cluster cannot be reached, the lease runs out instead.
   */
  release(): Promise<boolean>;
}

/** Tests can substitute their own. */
export interface LockClock {
  /** Milliseconds that never run backwards. */
  nowMs(): number;
  /** The result cancels the timer. */
  after(delayMs: number, act: () => void): () => void;
}

/** The key of a lock, as one caller writes it. */
export interface Claim {
  readonly client: GyreClient;
  readonly clock: LockClock;
  readonly namespace: string | undefined;
  readonly key: string;
  readonly leaseMs: number;
  readonly renews: boolean;
  readonly owner: string | undefined;
}

/** A write that began a lease. */
export interface Grant {
  /** When the request was first sent. The node counts the lease from some later moment. */
  readonly sentMs: number;
  readonly etag: string;
  readonly revision: number;
  /** Unix seconds. The response to a put does not have it. */
  readonly expires?: number | null;
}

/** The holder gives up this share of the lease, because the clock of the node that ends it may be ahead. */
const MARGIN = 0.1;
/** Leaves more than half of the lease for failover and retries. */
const RENEW_AFTER = 1 / 3;
const RETRY_AFTER = 1 / 20;
/** Each further attempt needs another renewal to have arrived late. */
const RELEASE_ATTEMPTS_MAX = 3;
const TAKEN_AWAY = "its key has expired, or was changed by somebody else";

export function endOfLease({ leaseMs }: Claim, { sentMs }: Grant): number {
  return sentMs + leaseMs * (1 - MARGIN);
}

export type Held = Lease & Lock;

export function leaseOf(...args: ConstructorParameters<typeof Lease>): Held {
  const lease = new Lease(...args);
  // A caller that has released the lock itself has been told the outcome.
  return disposable(lease, () => (lease.isReleased ? lease.release() : lease.finish()));
}

class Lease {
  readonly token: number;
  readonly #claim: Claim;
  /** The key's value. */
  readonly #id: string;
  readonly #withdrawn: Promise<void> | undefined;
  readonly #controller = new AbortController();
  #etag = "";
  #endMs = 0;
  #expiresMs = 0;
  /** Whether a renewal may have changed the ETag unnoticed. */
  #isEtagUncertain = false;
  /** Why the lock was lost, if it was. */
  #loss: LockLostError | undefined;
  /** Why the last renewal failed. */
  #failure: unknown;
  #cancelEnd = (): void => undefined;
  #cancelRenewal = (): void => undefined;
  #released: Promise<boolean> | undefined;

  /** A release waits for `withdrawn`, so that the holder's own reservation does not block the free lock. */
  constructor(claim: Claim, id: string, grant: Grant, withdrawn: Promise<void> | undefined) {
    this.token = grant.revision;
    this.#claim = claim;
    this.#id = id;
    this.#withdrawn = withdrawn;
    this.#extend(grant);
    if (claim.renews) this.#renewAt(grant.sentMs + claim.leaseMs * RENEW_AFTER);
  }

  get isReleased(): boolean {
    return this.#released !== undefined;
  }

  get holder(): LockHolder {
    return { id: this.#id, owner: this.#claim.owner, expiresMs: this.#expiresMs };
  }

  get signal(): AbortSignal {
    // After a pause of the process, code may run before the overdue timer does.
    if (this.#claim.clock.nowMs() >= this.#endMs) this.#expire();
    return this.#controller.signal;
  }

  release(): Promise<boolean> {
    this.#released ??= this.#release();
    return this.#released;
  }

  /** Releases the lock. @throws LockLostError if it was lost. */
  async finish(): Promise<void> {
    if (!(await this.release())) throw this.#loss;
  }

  #extend(grant: Grant): void {
    const { client, clock, leaseMs } = this.#claim;
    this.#expiresMs = grant.expires
      ? msOf(grant.expires)
      : Math.floor(wallMsOf(worldOf(client)) - (clock.nowMs() - grant.sentMs) + leaseMs);
    this.#isEtagUncertain = false;
    this.#etag = grant.etag;
    this.#endMs = endOfLease(this.#claim, grant);
    this.#failure = undefined;
    this.#cancelEnd();
    this.#cancelEnd = clock.after(this.#endMs - clock.nowMs(), () => this.#expire());
  }

  #expire(): void {
    this.#end("its lease has run out");
  }

  #end(why: string): void {
    if (this.#controller.signal.aborted) return;
    this.#cancelEnd();
    this.#cancelRenewal();
    this.#controller.abort(this.#lose(why));
  }

  #lose(why: string): LockLostError {
    const message = `The lock ${JSON.stringify(this.#claim.key)} is no longer held: ${why}`;
    this.#loss = new LockLostError(message, { cause: this.#failure });
    return this.#loss;
  }

  #renewAt(atMs: number): void {
    const { clock } = this.#claim;
    if (this.signal.aborted) return;
    this.#cancelRenewal = clock.after(atMs - clock.nowMs(), () => void this.#renew());
  }

  /** Never rejects. */
  async #renew(): Promise<void> {
    const { client, clock, namespace, key, leaseMs } = this.#claim;
    const sentMs = clock.nowMs();
    const call = { namespace, signal: this.signal, timeoutMs: this.#endMs - sentMs, urgent: true };
    this.#isEtagUncertain = true;
    try {
      const touched = await unlessConflict(
        client.touch(key, { ...call, ttl: leaseMs / 1000, ifMatch: this.#etag }),
      );
      if (touched !== undefined) {
        if (!this.signal.aborted) this.#extend({ ...touched, sentMs });
        this.#renewAt(sentMs + leaseMs * RENEW_AFTER);
      } else if (await this.#isStillOurs(call)) this.#renewAt(clock.nowMs());
      else this.#end(TAKEN_AWAY);
    } catch (error) {
      this.#failure = error;
      this.#renewAt(clock.nowMs() + leaseMs * RETRY_AFTER);
    }
  }

  /** A renewal whose response was lost has changed the ETag, but not the value. Learns the new ETag. */
  async #isStillOurs(call: CallOptions): Promise<boolean> {
    const got = await read(this.#claim.client, this.#claim.key, call);
    if (got?.value.text() !== this.#id) return false;
    this.#etag = got.etag;
    return true;
  }

  async #release(): Promise<boolean> {
    const wasHeld = !this.signal.aborted;
    this.#end("it was released");
    const { namespace } = this.#claim;
    const freed = urgently((urgency) => this.#free({ namespace, ...urgency }));
    const [isTakenAway] = await Promise.all([freed, this.#withdrawn]);
    if (wasHeld && isTakenAway) this.#lose(TAKEN_AWAY);
    return wasHeld && !isTakenAway;
  }

  /** Deletes the key if it is this holder's. True if somebody else has changed it during the lease. Never rejects. */
  async #free(call: CallOptions): Promise<boolean> {
    const { client, clock, key } = this.#claim;
    for (let attempt = 0; attempt < RELEASE_ATTEMPTS_MAX; attempt++) {
      try {
        await client.delete(key, { ...call, ifMatch: this.#etag });
        break;
      } catch (error) {
        // The lease is no longer renewed, so the lock frees itself.
        if (!isConflict(error)) break;
        // An earlier copy of the delete, or the lease's end while it was under way, also fails the condition.
        const isUnexplained = !error.indeterminate && clock.nowMs() < this.#endMs;
        const isOurs = await this.#isStillOurs(call).catch(() => undefined);
        if (!isOurs) return isUnexplained && (isOurs === false || !this.#isEtagUncertain);
      }
    }
    return false;
  }
}
