/**
 * An exact sliding window: the log of one key. A call reads the log, which decides a peek or a refusal without a write.
 * Other calls then have the node change it, or change it by compare-and-swap where the node cannot.
 */
import { type Decision, WindowLog } from "../../core/atomic/window-log.ts";
import { type GyreError, ownError } from "../contract/errors.ts";
import type { GyreClient } from "../contract/types.ts";
import { reserveMs } from "../operations/attempts.ts";
import { onAbort } from "../transport/signals.ts";
import { after } from "../transport/system-world.ts";
import { type Algorithm, type Call, worldOf } from "./algorithm.ts";
import { TIMER_MS_MAX } from "./numbers.ts";
import { originOf } from "./shared.ts";
import { decideByAdds, needsSwap, refuseIfLate, type Waiter } from "./sliding-adds.ts";
import { type Stored, type Window, WindowKeys } from "./window-keys.ts";

interface Queued extends Waiter {
  /** Makes the call time out by itself, because the update that takes it up may have the deadline of a later one. */
  startTimer(): void;
}

type Queues = Map<string, Queued[]>;

/**
 * By client and then by clock, so that limiters which are made for each request share their writes too. Not by cluster:
 * one limiter's client sends for all, and that of another `createClient` may have another token.
 */
const queuesByWorld = new WeakMap<object, WeakMap<object, Queues>>();

export class SlidingWindow implements Algorithm {
  readonly #client: GyreClient;
  readonly #window: Window;
  readonly #keys: WindowKeys;
  readonly #combines: boolean;
  /** For each key with an update under way, the calls that it has not taken up yet. */
  readonly #queues: Queues;

  /** `combines`: concurrent calls share a write. Those of a Worker must not wait for another request's I/O. */
  constructor(client: GyreClient, window: Window, combines: boolean) {
    this.#client = client;
    this.#window = window;
    this.#keys = new WindowKeys(client, window);
    this.#combines = combines;
    const { world } = originOf(client);
    this.#queues = queuesByWorld
      .getOrInsertComputed(world, () => new WeakMap())
      .getOrInsertComputed(window.clock ?? world, () => new Map());
  }

  limit(key: string, cost: number, call: Call): Promise<Decision> {
    return this.#enqueue(key, "limit", cost, call);
  }

  peek(key: string, cost: number, call: Call): Promise<Decision> {
    return this.#enqueue(key, "peek", cost, call);
  }

  async refund(key: string, cost: number, call: Call): Promise<void> {
    await this.#enqueue(key, "refund", cost, call);
  }

  reset(key: string, _cost: number, call: Call): Promise<void> {
    return this.refund(key, Number.POSITIVE_INFINITY, call);
  }

  /** A call must not reach a namespace through another client that its own would refuse. */
  #queueId(key: string): string {
    return `${originOf(this.#client).confinedTo} ${this.#window.limit} ${this.#keys.idOf(key)}`;
  }

  #enqueue(key: string, method: Waiter["method"], cost: number, call: Call): Promise<Decision> {
    let stopTimer: (() => void) | undefined;
    let stop = (): void => undefined;
    return new Promise<Decision>((resolve, reject) => {
      const waiter: Queued = {
        method,
        cost,
        call,
        isWaiting: true,
        isInWrite: false,
        startTimer: () => {
          if (!waiter.isWaiting) return;
          stopTimer ??= after(worldOf(this.#client), call().timeoutMs ?? TIMER_MS_MAX, () =>
            waiter.reject(timedOut(waiter)),
          );
        },
        resolve: (decision) => {
          waiter.isWaiting = false;
          resolve(decision);
        },
        reject: (error) => {
          waiter.isWaiting = false;
          reject(error);
        },
      };
      stop = onAbort(call().signal, waiter.reject);
      const queue = this.#queues.get(this.#queueId(key));
      if (queue === undefined) return void this.#serve(key, [waiter]);
      queue.push(waiter);
      waiter.startTimer();
    }).finally(() => {
      stop();
      stopTimer?.();
    });
  }

  /** One write decides for all calls that wait, so that they do not compete with each other. Never rejects. */
  async #serve(key: string, queue: Queued[]): Promise<void> {
    if (this.#combines) this.#queues.set(this.#queueId(key), queue);
    let served: Queued[] = [];
    let swapsFirst = false;
    for (;;) {
      // Calls that the last update has left undecided keep their place.
      served = served.concat(queue.splice(0)).filter(({ isWaiting }) => isWaiting);
      const latest = served.at(-1);
      if (latest === undefined) break;
      try {
        // The calls that the update takes up later have more time left.
        const call: Call = (purpose) => ({
          ...(served.at(-1) ?? latest).call(purpose),
          signal: undefined,
        });
        swapsFirst = !(await this.#update(key, served, queue, call, swapsFirst));
        for (const waiter of served) waiter.startTimer();
      } catch (error) {
        for (const waiter of served) waiter.reject(error);
      }
    }
    this.#queues.delete(this.#queueId(key));
  }

  /**
   * Moves the calls that arrive meanwhile from `queue` to `served`. Returns false if the node has refused an add.
   * `swapsFirst`: it has just done so, and the first attempt is a compare-and-swap, whatever the key holds.
   */
  async #update(
    key: string,
    served: Queued[],
    queue: Queued[],
    call: Call,
    swapsFirst: boolean,
  ): Promise<boolean> {
    const { limit, windowMs, nowMs } = this.#window;
    const latest = served.at(-1) as Queued;
    let attempts = 0;
    let finish: (at: string) => unknown = () => undefined;
    const change = (stored: Stored | undefined): string | null | undefined => {
      const log = new WindowLog(stored?.json(), windowMs, Math.floor(nowMs()));
      const isFirst = attempts++ === 0;
      // The node takes only a log that bears this window's name, which a swap gives it.
      const isUnnamed = stored !== undefined && !this.#keys.owns(stored);
      const swaps = isUnnamed || (isFirst && swapsFirst);
      // An add gets a new timeout. A swap keeps that of its read, and would cut off a call that came much later.
      const count = swaps
        ? queue.filter((waiter) => endsWith(waiter, latest)).length
        : queue.length;
      takeUp(served, queue.splice(0, count));
      if (!swaps) {
        const client = this.#client;
        finish = (at) => decideByAdds({ client, key: at, limit, windowMs, log, call }, served);
        return undefined;
      }
      const resolvers = served
        .filter(({ isWaiting }) => isWaiting)
        .map((waiter) => {
          const decision = apply(log, waiter, limit);
          const { method } = waiter;
          waiter.isInWrite =
            method === "limit" ? decision.allowed : method === "refund" && log.isChanged;
          return () => waiter.resolve(decision);
        });
      finish = () => {
        for (const resolve of resolvers) resolve();
      };
      // A refusal needs no write: it takes effect when the log was read.
      if (!log.isChanged) return undefined;
      return log.isEmpty ? null : JSON.stringify(log);
    };
    const found = swapsFirst ? undefined : await this.#keys.find(key, call);
    // Only an atomic namespace accepts the add of a `limit`.
    if (found && !found.value && !served.some(({ method }) => method === "limit"))
      await this.#keys.checkKind(call);
    if (found) change(found.value);
    const at = found ? key : await this.#keys.update(key, change, call);
    if (at === key) this.#keys.remember(key, nowMs() + windowMs);
    try {
      await finish(at);
      return true;
    } catch (error) {
      if (!needsSwap(error)) throw error;
      return false;
    }
  }
}

/** Precedes each attempt. If there was an earlier one, its swap has been refused, or not sent. */
function takeUp(served: Queued[], arrived: readonly Queued[]): void {
  for (const waiter of arrived) served.push(waiter);
  for (const waiter of served) {
    waiter.isInWrite = false;
    refuseIfLate(waiter);
    if (served.length > 1) waiter.startTimer();
  }
}

/** Whether a call has about the same deadline as an earlier one. */
function endsWith({ call }: Queued, earlier: Queued): boolean {
  const { timeoutMs: leftMs = 0 } = call();
  return leftMs - (earlier.call().timeoutMs ?? 0) <= reserveMs(leftMs);
}

function apply(log: WindowLog, { method, cost }: Waiter, limit: number): Decision {
  if (method === "limit") return log.decide(cost, limit);
  if (method === "refund") log.refund(cost);
  return log.peek(cost, limit);
}

/** The request that is under way has a later deadline, so this is no sign of an outage. */
function timedOut({ isInWrite }: Waiter): GyreError {
  const outcome = isInWrite
    ? "the write that it shares with other calls has no response yet. It may still take effect"
    : "it has waited for other calls on its key. Nothing was written";
  return ownError(503, "the cluster", {
    code: "quorum_not_reached",
    detail: `The rate limiter's call timed out: ${outcome}`,
    indeterminate: isInWrite,
    contended: !isInWrite,
  });
}
