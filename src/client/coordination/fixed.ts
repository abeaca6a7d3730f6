/** An exact fixed window: a number that expires with the window, changed by bounded adds. */
import { GyreError } from "../errors.ts";
import type { GyreClient, GyreValue } from "../types.ts";
import type { Algorithm, Call, Decision } from "./algorithm.ts";
import { isConflict, msOf } from "./keys.ts";
import { type Window, WindowKeys } from "./window-keys.ts";

interface Count {
  /** The key that holds it. */
  readonly at: string;
  readonly used: number;
  /** Undefined if there is no window, or it has just begun. */
  readonly resetMs: number | undefined;
}

/** A window that is shorter than a round trip ends before each add. The last attempt lets the add begin one. */
const ATTEMPTS_MAX = 4;

export class FixedWindow implements Algorithm {
  readonly #client: GyreClient;
  readonly #window: Window;
  readonly #keys: WindowKeys;

  constructor(client: GyreClient, window: Window) {
    this.#client = client;
    this.#window = window;
    this.#keys = new WindowKeys(client, window);
  }

  async limit(key: string, cost: number, call: Call): Promise<Decision> {
    const recalledMs = this.#keys.recall(key);
    let count: Omit<Count, "used"> | undefined =
      recalledMs === undefined ? undefined : { at: key, resetMs: recalledMs };
    for (let attempt = 1; ; attempt++) {
      const isLast = attempt === ATTEMPTS_MAX;
      const { at, resetMs } = count ?? (await this.#open(key, call, true));
      const decision = await this.#add(at, cost, call, isLast);
      count = undefined;
      if (decision === undefined) continue;
      const ends = Number.isFinite(decision.resetMs);
      const isExpected = ends && (resetMs ?? decision.resetMs) === decision.resetMs;
      this.#keys.remember(key, isExpected && at === key ? decision.resetMs : 0);
      if (isExpected || isLast) return decision;
      // The add met a new window, which may be another limiter's, or a key that has lost its expiry.
      count = await this.#open(key, call, true);
      if (count.at === at) {
        const endMs = count.resetMs ?? this.#window.nowMs() + this.#window.windowMs;
        return ends ? decision : { ...decision, resetMs: endMs };
      }
      if (decision.allowed) await this.#subtract(at, cost, call);
    }
  }

  async peek(key: string, cost: number, call: Call): Promise<Decision> {
    const { limit, nowMs, windowMs } = this.#window;
    const { used, resetMs = nowMs() + (used > 0 ? windowMs : 0) } = await this.#open(key, call);
    return { allowed: used + cost <= limit, remaining: Math.max(0, limit - used), resetMs };
  }

  async refund(key: string, cost: number, call: Call): Promise<void> {
    const { at, used } = await this.#open(key, call);
    await this.#subtract(at, Math.min(cost, used), call);
  }

  async reset(key: string, _cost: number, call: Call): Promise<void> {
    this.#keys.remember(key, 0);
    const remove = (value: GyreValue | undefined): null | undefined => {
      if (value === undefined) return undefined;
      if (Number.isNaN(numberIn(value))) throw notACount();
      return null;
    };
    await this.#keys.update(key, remove, call);
  }

  /** Reads the count, and gives it an expiry if it has none. With `begins`, a missing one is created. */
  async #open(key: string, call: Call, begins = false): Promise<Count> {
    let [used, expires] = [0, null as number | null];
    const mend = (value: GyreValue | undefined): string | undefined => {
      [used, expires] = value === undefined ? [0, null] : [numberIn(value), value.expires];
      if (value === undefined) return begins ? "0" : undefined;
      // The add then fails with the node's error.
      if (Number.isNaN(used) && begins) return undefined;
      if (Number.isNaN(used)) throw notACount();
      if (expires !== null) return undefined;
      used = Math.max(0, used);
      return String(used);
    };
    const at = await this.#keys.update(key, mend, call);
    return { at, used, resetMs: expires === null ? undefined : msOf(expires) };
  }

  /** Undefined if the count is gone, unless `isLast`. */
  async #add(at: string, cost: number, call: Call, isLast: boolean): Promise<Decision | undefined> {
    const { limit: max, windowMs } = this.#window;
    const options = { ...call(), max, ttl: windowMs / 1000, ifMatch: isLast ? undefined : "*" };
    try {
      const { value, expires } = await this.#client.add(at, cost, options);
      return { allowed: true, remaining: max - value, resetMs: msOf(expires) };
    } catch (error) {
      if (!(error instanceof GyreError)) throw error;
      const { reason, value, expiresAtMs = Number.POSITIVE_INFINITY } = error.problem;
      if (reason === "out_of_range") {
        const remaining = Math.max(0, max - Number(value));
        return { allowed: false, remaining, resetMs: Number(expiresAtMs) };
      }
      const isGone = error.status === 412 || error.code === "not_a_number";
      if (isGone && !isLast && !error.indeterminate) return undefined;
      throw error;
    }
  }

  /** Stops at zero, and never creates the key. */
  async #subtract(at: string, cost: number, call: Call): Promise<void> {
    for (let left = cost; left > 0; ) {
      try {
        await this.#client.add(at, -left, { ...call(), min: 0, ifMatch: "*" });
        return;
      } catch (error) {
        if (!isConflict(error)) throw error;
        left = Number(error.problem["value"] ?? 0);
      }
    }
  }
}

/** NaN for any other value. */
function numberIn(value: GyreValue): number {
  return /^-?\d{1,16}$/.test(value.text()) ? Number(value.text()) : Number.NaN;
}

function notACount(): TypeError {
  return new TypeError(
    "Cannot use the key for a fixed window: it holds another value. Give the limiter a prefix",
  );
}
