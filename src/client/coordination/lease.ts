/** A lock that is held: renews its lease, notices its loss, and releases it. */
import { GyreError } from "../errors.ts";
import type { GyreClient } from "../types.ts";

/** The lease has ended, or may have, so somebody else may hold the lock. */
export class LockLostError extends Error {
  override readonly name = "LockLostError";
}

export interface Lock {
  /** Higher than that of every earlier holder. Send it with each write, and have the receiver refuse lower ones. */
  readonly token: number;
  /** Aborts with LockLostError before anybody else can acquire the lock, and also when it is released. */
  readonly signal: AbortSignal;
  /**
   * Stops the renewal and frees the lock, unless somebody else has it by now. Resolves with false if the lease was lost
   * before this call. Never rejects: if the cluster cannot be reached, the lease runs out instead.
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

/** The key of a lock, as one holder writes it. */
export interface Claim {
  readonly client: GyreClient;
  readonly clock: LockClock;
  readonly namespace: string | undefined;
  readonly key: string;
  readonly leaseMs: number;
  /** The key's value while this holder has it. */
  readonly holder: string;
}

/** A write that began a lease. */
export interface Grant {
  /** When the request was first sent. The node counts the lease from some later moment. */
  readonly sentMs: number;
  readonly etag: string;
  readonly revision: number;
}

/** The holder gives up this share of the lease, because the clock of the node that ends it may be ahead. */
const MARGIN = 0.1;
/** Leaves more than half of the lease for failover and retries. */
const RENEW_AFTER = 1 / 3;
const RETRY_AFTER = 1 / 20;
/** Each further attempt needs another renewal to have arrived late. */
const RELEASE_ATTEMPTS_MAX = 3;

export function endOfLease({ leaseMs }: Claim, { sentMs }: Grant): number {
  return sentMs + leaseMs * (1 - MARGIN);
}

export function isConflict(error: unknown): boolean {
  return error instanceof GyreError && error.status === 412;
}

export class Lease implements Lock {
  readonly token: number;
  readonly #claim: Claim;
  readonly #controller = new AbortController();
  #etag = "";
  #endMs = 0;
  /** Why the last renewal failed. */
  #failure: unknown;
  #cancelEnd = (): void => undefined;
  #cancelRenewal = (): void => undefined;
  #released: Promise<boolean> | undefined;

  constructor(claim: Claim, grant: Grant, renews: boolean) {
    this.token = grant.revision;
    this.#claim = claim;
    this.#extend(grant);
    if (renews) this.#renewAt(grant.sentMs + claim.leaseMs * RENEW_AFTER);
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

  #extend(grant: Grant): void {
    const { clock } = this.#claim;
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
    const message = `The lock ${JSON.stringify(this.#claim.key)} is no longer held: ${why}`;
    this.#controller.abort(new LockLostError(message, { cause: this.#failure }));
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
    const call = { namespace, signal: this.signal, timeoutMs: this.#endMs - sentMs };
    try {
      const touched = await client
        .touch(key, { ...call, ttl: leaseMs / 1000, ifMatch: this.#etag })
        .catch((error) => (isConflict(error) ? undefined : Promise.reject(error)));
      if (touched !== undefined) {
        if (!this.signal.aborted) this.#extend({ ...touched, sentMs });
        this.#renewAt(sentMs + leaseMs * RENEW_AFTER);
      } else if (await this.#isStillOurs(call)) this.#renewAt(clock.nowMs());
      else this.#end("its key has expired, or was changed by somebody else");
    } catch (error) {
      this.#failure = error;
      this.#renewAt(clock.nowMs() + leaseMs * RETRY_AFTER);
    }
  }

  /** A renewal whose response was lost has changed the ETag, but not the value. Learns the new ETag. */
  async #isStillOurs(call: object): Promise<boolean> {
    const { client, key, holder } = this.#claim;
    const got = await client.get(key, { ...call, fresh: true });
    if (got.status !== "found" || got.value.text() !== holder) return false;
    this.#etag = got.etag;
    return true;
  }

  async #release(): Promise<boolean> {
    const { client, namespace, key } = this.#claim;
    const wasHeld = !this.signal.aborted;
    this.#end("it was released");
    try {
      for (let attempt = 0; attempt < RELEASE_ATTEMPTS_MAX; attempt++) {
        const isDeleted = await client.delete(key, { namespace, ifMatch: this.#etag }).then(
          () => true,
          (error) => (isConflict(error) ? false : Promise.reject(error)),
        );
        if (isDeleted || !(await this.#isStillOurs({ namespace }))) break;
      }
    } catch {
      // The lease is no longer renewed, so the lock frees itself.
    }
    return wasHeld;
  }
}
