/** An exact sliding window: the log of one key, changed by compare-and-swap. */
import { unlessAborted } from "../signals.ts";
import type { CallOptions, GyreClient } from "../types.ts";
import { checkKind } from "./kinds.ts";
import { type Decision, WindowLog } from "./window-log.ts";

export interface SlidingOptions extends Omit<CallOptions, "signal"> {
  readonly limit: number;
  readonly windowMs: number;
  readonly nowMs: () => number;
  /** Whether concurrent calls may share a write. Those of a Worker must not wait for another request's I/O. */
  readonly combines: boolean;
}

interface Waiter {
  readonly cost: number;
  readonly signal: AbortSignal | undefined;
  resolve(decision: Decision): void;
  reject(error: unknown): void;
}

/** The key outlives its last entry by this much, in case a node's clock is ahead. */
const TTL_SLACK_SECONDS = 5;

export class SlidingWindow {
  readonly #client: GyreClient;
  readonly #options: SlidingOptions;
  /** For each key with an update under way, the calls that it has not taken up yet. */
  readonly #queues = new Map<string, Waiter[]>();
  #isAtomic = false;

  constructor(client: GyreClient, options: SlidingOptions) {
    this.#client = client;
    this.#options = options;
  }

  decide(key: string, cost: number, signal: AbortSignal | undefined): Promise<Decision> {
    const decided = new Promise<Decision>((resolve, reject) => {
      const waiter = { cost, signal, resolve, reject };
      const queue = this.#queues.get(key);
      if (queue === undefined) void this.#serve(key, [waiter]);
      else queue.push(waiter);
    });
    return unlessAborted(decided, signal);
  }

  /** One write decides for all calls that wait, so that they do not compete with each other. Never rejects. */
  async #serve(key: string, queue: Waiter[]): Promise<void> {
    if (this.#options.combines) this.#queues.set(key, queue);
    while (queue.length > 0) {
      const served = queue.splice(0);
      try {
        for (const [waiter, decision] of await this.#update(key, served, queue))
          waiter.resolve(decision);
      } catch (error) {
        for (const waiter of served) waiter.reject(error);
      }
    }
    this.#queues.delete(key);
  }

  /** Moves the calls that arrive meanwhile from `queue` to `served`. */
  async #update(
    key: string,
    served: Waiter[],
    queue: Waiter[],
  ): Promise<ReadonlyMap<Waiter, Decision>> {
    const { namespace, timeoutMs, limit, windowMs, nowMs } = this.#options;
    const call = { namespace, timeoutMs };
    // A plain namespace would take the writes, and let too many requests pass.
    if (!this.#isAtomic) await checkKind(this.#client, "atomic", "a sliding window", call);
    this.#isAtomic = true;
    const decisions = new Map<Waiter, Decision>();
    const change = (stored: unknown): WindowLog | undefined => {
      for (const waiter of queue.splice(0)) served.push(waiter);
      const log = new WindowLog(stored, windowMs, Math.floor(nowMs()));
      decisions.clear();
      for (const waiter of served) {
        if (!waiter.signal?.aborted) decisions.set(waiter, log.decide(waiter.cost, limit));
      }
      // A refusal needs no write: other writers can only fill the window further.
      return [...decisions.values()].some(({ allowed }) => allowed) ? log : undefined;
    };
    const ttl = windowMs / 1000 + TTL_SLACK_SECONDS;
    await this.#client.updateJson(key, change, { ...call, ttl, ifUnchanged: true });
    return decisions;
  }
}
