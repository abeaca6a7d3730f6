/** A namespace's rate limit, for a sender that does not read the namespace's settings anyway. */

import type { CallOptions } from "../contract/call-options.ts";
import type { GyreError } from "../contract/errors.ts";
import type { Requester } from "../transport/request.ts";
import { type Scope, untilReset } from "../transport/scope.ts";
import { fetchNamespace } from "./namespaces.ts";
import { isForeign } from "./own-errors.ts";
import { Pace, type Time } from "./pace.ts";

/** How long a changed limit may go unnoticed. */
const AGE_MS_MAX = 10_000;
/** So few operations are not worth a request for the limit. Even the lowest limit pays for them within the timeout. */
const FEW_OPERATIONS = 8;

export class RateLimitCache {
  readonly #sender: Pick<Requester, "send">;
  readonly #namespace: string;
  readonly #time: Time;
  readonly #known: () => { perSecond: number | null; readMs?: number };

  constructor(sender: Pick<Requester, "send">, namespace: string, time: Time & Scope) {
    this.#sender = sender;
    this.#namespace = namespace;
    this.#time = time;
    this.#known = untilReset(time, () => ({ perSecond: null }));
  }

  /** A new pace for one job, which takes this share of the limit. */
  pace(share: number): Pace {
    return new Pace(this.#time, share, () => this.#known().perSecond);
  }

  /** Call before sending this many operations. Any token for the namespace may ask. Rejects in an outage. */
  async refresh(operations: number, options: CallOptions = {}): Promise<void> {
    if (operations <= FEW_OPERATIONS) return;
    const known = this.#known();
    const nowMs = this.#time.nowMs();
    if (known.readMs !== undefined) {
      if (nowMs - known.readMs < AGE_MS_MAX) return;
      // Concurrent calls use the old limit. They share no promise: a Worker must not wait for another request's I/O.
      known.readMs = nowMs;
    }
    const found = await fetchNamespace(this.#sender, this.#namespace, options).catch(
      ignoreRefusal(options),
    );
    known.perSecond = found?.requestsPerSecondPerNode ?? null;
    known.readMs = nowMs;
  }
}

/** A proxy may pass only the routes of keys. Any other refusal is repeated for the batch itself. */
function ignoreRefusal(call: CallOptions): (error: Partial<GyreError> | undefined) => undefined {
  return (error) => {
    if (isForeign(error, call) || (error?.status ?? 500) >= 500) throw error;
  };
}
