/** An exact sliding window: the log of one key, changed by compare-and-swap. */
import { GyreConnectionError } from "../contract/errors.ts";
import type { GyreClient, GyreValue } from "../contract/types.ts";
import { onAbort } from "../transport/signals.ts";
import type { Algorithm, Call, Decision } from "./algorithm.ts";
import { TIMER_MS_MAX } from "./numbers.ts";
import { type Window, WindowKeys } from "./window-keys.ts";
import { WindowLog } from "./window-log.ts";

interface Waiter {
  readonly call: Call;
  /** Once it has been rejected, a call no longer counts. */
  isWaiting: boolean;
  /** Returns what resolves the call after the write. */
  apply(log: WindowLog): () => void;
  reject(error: unknown): void;
}

export class SlidingWindow implements Algorithm {
  readonly #window: Window;
  readonly #keys: WindowKeys;
  readonly #combines: boolean;
  /** For each key with an update under way, the calls that it has not taken up yet. */
  readonly #queues = new Map<string, Waiter[]>();

  /** `combines`: concurrent calls share a write. Those of a Worker must not wait for another request's I/O. */
  constructor(client: GyreClient, window: Window, combines: boolean) {
    this.#window = window;
    this.#keys = new WindowKeys(client, window);
    this.#combines = combines;
  }

  limit(key: string, cost: number, call: Call): Promise<Decision> {
    return this.#enqueue(key, call, (log) => log.decide(cost, this.#window.limit));
  }

  peek(key: string, cost: number, call: Call): Promise<Decision> {
    return this.#enqueue(key, call, (log) => log.peek(cost, this.#window.limit));
  }

  refund(key: string, cost: number, call: Call): Promise<void> {
    return this.#enqueue(key, call, (log) => log.refund(cost));
  }

  reset(key: string, _cost: number, call: Call): Promise<void> {
    return this.#enqueue(key, call, (log) => log.refund(Number.POSITIVE_INFINITY));
  }

  #enqueue<T>(key: string, call: Call, act: (log: WindowLog) => T): Promise<T> {
    const { signal, timeoutMs = TIMER_MS_MAX } = call();
    let timer: ReturnType<typeof setTimeout> | undefined;
    let stop = (): void => undefined;
    return new Promise<T>((resolve, reject) => {
      const waiter: Waiter = {
        call,
        isWaiting: true,
        apply: (log) => resolve.bind(undefined, act(log)),
        reject: (error) => {
          waiter.isWaiting = false;
          reject(error);
        },
      };
      stop = onAbort(signal, waiter.reject);
      const queue = this.#queues.get(key);
      if (queue === undefined) return void this.#serve(key, [waiter]);
      queue.push(waiter);
      // The update that takes this call up may have the deadline of a later one.
      timer = setTimeout(() => waiter.reject(timedOut()), Math.min(timeoutMs, TIMER_MS_MAX));
    }).finally(() => {
      stop();
      clearTimeout(timer);
    });
  }

  /** One write decides for all calls that wait, so that they do not compete with each other. Never rejects. */
  async #serve(key: string, queue: Waiter[]): Promise<void> {
    if (this.#combines) this.#queues.set(key, queue);
    while (queue.length > 0) {
      const served = queue.splice(0);
      const latest = served.findLast(({ isWaiting }) => isWaiting);
      if (latest === undefined) continue;
      try {
        const call = () => ({ ...latest.call(), signal: undefined });
        for (const resolve of await this.#update(key, served, queue, call)) resolve();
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
    call: Call,
  ): Promise<readonly (() => void)[]> {
    const { windowMs, nowMs } = this.#window;
    let resolvers: (() => void)[] = [];
    const change = (stored: GyreValue | undefined): string | null | undefined => {
      for (const waiter of queue.splice(0)) served.push(waiter);
      const log = new WindowLog(stored?.json(), windowMs, Math.floor(nowMs()));
      resolvers = served.filter(({ isWaiting }) => isWaiting).map(({ apply }) => apply(log));
      // A refusal needs no write: it takes effect when the log was read.
      if (!log.isChanged) return undefined;
      return log.isEmpty ? null : JSON.stringify(log);
    };
    const at = await this.#keys.update(key, change, call);
    if (at === key) this.#keys.remember(key, nowMs() + windowMs);
    return resolvers;
  }
}

/** As the client reports a timeout. */
function timedOut(): GyreConnectionError {
  const cause = Object.assign(new Error("timed out"), { name: "TimeoutError" });
  return new GyreConnectionError("the cluster", { cause });
}
