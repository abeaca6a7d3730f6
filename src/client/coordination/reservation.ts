/**
 * The next turn at a lock (docs/internals/locks.md#locks). A waiter reserves it in a side key, and others leave the
 * lock alone. Only fairness depends on this, never mutual exclusion.
 */
import { isRateLimited } from "../contract/errors.ts";
import type { CallOptions } from "../contract/types.ts";
import { type Found, isTransient, read, sideKeyOf, unlessConflict } from "./keys.ts";
import type { Claim } from "./lease.ts";
import { urgently } from "./urgency.ts";

/** A shorter wait writes nothing. */
const PATIENCE_MS = 100;
const REFRESH_MS = 1_000;
/** How long a waiter that has crashed keeps others from the lock. */
const TTL_SECONDS = 3;
/** The waiter's id, and how many ms it had waited. Durations need no agreement between clocks. */
const FORMAT = /^waiter (\d+) (\d+)$/;

export class Reservation {
  readonly #claim: Claim;
  readonly #key: string | undefined;
  readonly #id: string;
  readonly #startMs: number;
  #seen: Found | undefined;
  #writtenMs: number | undefined;
  #isOurs = false;
  #writing: Promise<unknown> | undefined;
  #withdrawn: Promise<void> | undefined;

  constructor(claim: Claim, id: number) {
    this.#claim = claim;
    this.#key = sideKeyOf(claim.client, claim.key, "next");
    this.#id = String(id);
    this.#startMs = claim.clock.nowMs();
  }

  get isOurs(): boolean {
    return this.#isOurs;
  }

  /** Whether the next turn is somebody else's. */
  async isTaken(call: CallOptions): Promise<boolean> {
    this.#seen = await read(this.#claim.client, this.#key, call);
    const id = this.#parse()?.[1];
    this.#isOurs = id === this.#id;
    return id !== undefined && !this.#isOurs;
  }

  /** Reserves the turn, unless another waiter has waited about as long. REQUIRES: `isTaken` has just resolved. */
  async request(call: CallOptions): Promise<void> {
    const { client, clock } = this.#claim;
    const waitedMs = Math.round(clock.nowMs() - this.#startMs);
    if (this.#key === undefined || waitedMs < this.#dueMs()) return;
    this.#writtenMs = waitedMs;
    const condition = this.#seen ? { ifMatch: this.#seen.etag } : { ifNoneMatch: "*" };
    // Without the signal, so that `withdraw` can wait for the outcome.
    const options = { ...call, ...condition, signal: undefined, ttl: TTL_SECONDS };
    const written = client.put(this.#key, `waiter ${this.#id} ${waitedMs}`, options);
    this.#writing = written.catch(() => undefined);
    this.#isOurs = (await unlessConflict(written).catch(ignoreTransient)) !== undefined;
  }

  /** Undefined if there is nothing to withdraw. Never rejects: the reservation expires instead. */
  withdraw(): Promise<void> | undefined {
    if (this.#writing !== undefined) this.#withdrawn ??= this.#withdraw().catch(() => undefined);
    return this.#withdrawn;
  }

  async #withdraw(): Promise<void> {
    const { client, namespace } = this.#claim;
    await this.#writing;
    await urgently(async (urgency) => {
      const call = { namespace, timeoutMs: TTL_SECONDS * 1000, ...urgency };
      await this.isTaken(call);
      if (this.#isOurs && this.#key !== undefined && this.#seen)
        await client.delete(this.#key, { ...call, ifMatch: this.#seen.etag });
    });
  }

  /** How long this waiter must have waited for its next write. */
  #dueMs(): number {
    if (this.#seen === undefined) return PATIENCE_MS;
    if (this.#isOurs) return (this.#writtenMs ?? 0) + REFRESH_MS;
    // The other's figure is up to a refresh old. A key with any other value is the application's.
    return Number(this.#parse()?.[2] ?? Number.POSITIVE_INFINITY) + REFRESH_MS;
  }

  #parse(): RegExpExecArray | null {
    const value = this.#seen?.value;
    return value?.expires ? FORMAT.exec(value.text()) : null;
  }
}

/** The node has just shown that the lock is taken. A reservation that fails must not turn that into an outage. */
function ignoreTransient(error: unknown): undefined {
  if (!isTransient(error) || isRateLimited(error)) throw error;
}
