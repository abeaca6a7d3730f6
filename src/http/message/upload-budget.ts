import { type Caller, FairShares, QueueingTenant } from "../../core/access/fair-shares.ts";
import { counted } from "../../core/base/counted.ts";
import { UPLOADS_WAITING_MAX } from "../../core/base/limits.ts";
import type { Clock } from "../../env/clock.ts";
import { overloaded } from "../../service/refusal.ts";

interface Waiter {
  readonly bytes: number;
  readonly admit: () => void;
}

/** The signal aborts when the client disconnects. It is read only when there is a queue, as creating it is costly. */
interface Client {
  readonly signal: AbortSignal;
}

export interface UploadLease {
  /** Resizes the lease. Never blocks: going over the budget only delays the waiters. */
  hold(bytes: number): void;
  /** Idempotent. */
  release(): void;
}

type Tenant = QueueingTenant<Waiter>;

/**
 * Memory budget for large uploads. Uploads that do not fit wait for their turn. A slow upload keeps its memory for
 * minutes, so tenants within their share do not wait for it, and may use as much memory again.
 */
export class UploadBudget {
  readonly #clock: Clock;
  readonly #bytesMax: number;
  readonly #shares = new FairShares(QueueingTenant<Waiter>);
  #takenBytes = 0;
  #waiters = 0;

  constructor(clock: Clock, bytesMax: number) {
    this.#clock = clock;
    this.#bytesMax = bytesMax;
  }

  /**
   * Resolves when the memory is available. An upload that exceeds the whole budget waits until it is alone.
   * Without a timeout, the wait still ends, because each holder makes progress or is ended.
   * @throws Refusal 503 if too many wait, on timeout, or when the client disconnects.
   */
  async enter(
    caller: Caller,
    bytes: number,
    timeoutMs: number | null,
    client: Client,
  ): Promise<UploadLease> {
    const tenant = this.#shares.tenantOf(caller);
    const isFree = this.#shares.next() === null && this.#fits(bytes);
    if (isFree || (tenant.queue.size === 0 && this.#isLight(tenant, bytes))) {
      this.#take(tenant, bytes);
    } else if (this.#isQueueFull(tenant)) {
      this.#shares.forgetIfIdle(tenant);
      throw overloaded(
        `${counted(this.#waiters, "large upload already waits", "large uploads already wait")} at this node. Nothing was done; retry after the time in Retry-After, or use another node`,
      );
    } else await this.#wait(tenant, bytes, timeoutMs, client.signal);
    let heldBytes = bytes;
    let isHeld = true;
    const hold = (wantedBytes: number): void => {
      if (!isHeld) return;
      const isLess = wantedBytes < heldBytes;
      this.#take(tenant, wantedBytes - heldBytes);
      heldBytes = wantedBytes;
      if (isLess) this.#admitWaiters();
    };
    const release = (): void => {
      hold(0);
      isHeld = false;
    };
    return { hold, release };
  }

  #take(tenant: Tenant, bytes: number): void {
    this.#takenBytes += bytes;
    tenant.hold(bytes);
    this.#shares.forgetIfIdle(tenant);
  }

  #fits(bytes: number): boolean {
    return this.#takenBytes === 0 || this.#takenBytes + bytes <= this.#bytesMax;
  }

  /** A first upload is within the share whatever its size. */
  #isLight(tenant: Tenant, bytes: number): boolean {
    const { ofNamespace, ofTenant } = this.#shares.amongAll(tenant, this.#bytesMax);
    const isWithinShare = tenant.held === 0 || tenant.held + bytes <= ofTenant;
    // The many tokens of one namespace must leave some memory to the others.
    const isNamespaceLight = tenant.namespace.held < 1.5 * ofNamespace;
    return isWithinShare && isNamespaceLight && this.#takenBytes + bytes <= 2 * this.#bytesMax;
  }

  #isQueueFull(tenant: Tenant): boolean {
    if (this.#waiters < UPLOADS_WAITING_MAX) return false;
    const { ofTenant } = this.#shares.amongAll(tenant, UPLOADS_WAITING_MAX);
    return tenant.queue.size >= ofTenant || this.#waiters >= 2 * UPLOADS_WAITING_MAX;
  }

  #wait(
    tenant: Tenant,
    bytes: number,
    timeoutMs: number | null,
    signal: AbortSignal,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      const settle = (wasServed: boolean): void => {
        timer?.cancel();
        this.#waiters--;
        signal.removeEventListener("abort", giveUp);
        tenant.queue.delete(waiter);
        this.#shares.requeue(tenant, tenant.queue.size > 0, wasServed);
        this.#shares.forgetIfIdle(tenant);
      };
      const waiter: Waiter = {
        bytes,
        admit: () => {
          settle(true);
          resolve();
        },
      };
      const giveUp = (): void => {
        settle(false);
        reject(
          overloaded(
            "The node has no memory left for large uploads, and none ended in time. Nothing was done; retry after the time in Retry-After, or use another node",
          ),
        );
        // Later waiters may fit although this one did not.
        this.#admitWaiters();
      };
      const timer = timeoutMs === null ? null : this.#clock.after(timeoutMs, giveUp);
      this.#waiters++;
      tenant.queue.add(waiter);
      this.#shares.wait(tenant);
      signal.addEventListener("abort", giveUp);
      if (signal.aborted) giveUp();
      else this.#admitWaiters();
    });
  }

  #admitWaiters(): void {
    for (let tenant = this.#shares.next(); tenant !== null; tenant = this.#shares.next()) {
      const first = tenant.queue.values().next().value as Waiter;
      if (!this.#fits(first.bytes) && !this.#isLight(tenant, first.bytes)) return;
      this.#take(tenant, first.bytes);
      first.admit();
    }
  }
}
