/**
 * A requester that coalesces. Above the ordinary retry loop it orders calls by key. Below it, it holds their attempts
 * until the tick ends, and then hands them to the queue, which forms the batches. Each call therefore retries and fails
 * over as it would alone.
 */

import { type Operation, operationOf } from "../batching/operation.ts";
import { createRequester, type RequesterOptions } from "../calls/requester.ts";
import { checkCall } from "../contract/checks.ts";
import type { HttpResponse } from "../contract/http.ts";
import { parseEndpoint } from "../endpoints/endpoint-list.ts";
import { Pool } from "../queue/pool.ts";
import type { Queue } from "../queue/queue.ts";
import type { Attempt } from "../transport/attempt.ts";
import { type Outgoing, type Pacer, policyOf, type Requester } from "../transport/request.ts";
import { unlessAborted } from "../transport/signals.ts";
import { sharedTimers, type Timers } from "../transport/system-world.ts";
import { unsentError } from "../transport/unsent.ts";
import { Upload } from "../transport/upload.ts";
import { KeyOrder } from "./key-order.ts";
import type { TickEnd } from "./tick.ts";

export interface CoalescingOptions extends RequesterOptions {
  /** Sends an attempt without coalescing. */
  readonly dispatch: (attempt: Attempt) => void;
  /** Undefined where calls must not wait for each other. */
  readonly pool: Pool | undefined;
  readonly connections: number | undefined;
}

/** All that calls share. Nothing here outlives the tick, so a Worker's request never waits for another's I/O. */
interface Tick {
  readonly order: KeyOrder;
  readonly attempts: Map<Attempt, Operation>;
  /** A timer for each call would cost as much as the rest of it. */
  readonly timers: Timers;
  readonly ended: Promise<void>;
  activity: number;
}

/** A copy of a request, which belongs to one call. */
interface Ordered extends Outgoing {
  timeoutMs?: number | undefined;
  lastAttempt?: Attempt;
}

export class CoalescingRequester implements Requester, Pacer {
  readonly countdown: Pacer["countdown"];
  readonly pause: Pacer["pause"];
  readonly #options: CoalescingOptions;
  readonly #tickEnd: TickEnd;
  readonly #retrying: Requester;
  #tick: Tick | undefined;

  constructor(options: CoalescingOptions, tickEnd: TickEnd) {
    const retrying = createRequester(options, (attempt) => this.#hold(attempt));
    this.countdown = retrying.countdown;
    this.pause = retrying.pause;
    this.#options = options;
    this.#tickEnd = tickEnd;
    this.#retrying = retrying;
  }

  async send(given: Outgoing): Promise<HttpResponse> {
    const { subject, body } = given;
    if (subject === undefined) return await this.#retrying.send(given);
    checkCall(given);
    const tick = this.#currentTick();
    const keys = subject.keys.map((key) => `${subject.namespace}/${key}`);
    // The read of an update counts as a write, so that its put cannot overtake the reads before it.
    const isRead = !subject.forUpdate && policyOf(given).isRead;
    const request: Ordered = { ...given };
    const start = (ahead: Promise<unknown> | undefined): Promise<HttpResponse> => {
      // The source of a stream may read the key. In this tick, that read would wait for the put that waits for it.
      const turn = body instanceof Upload ? Promise.all([ahead, tick.ended]) : ahead;
      if (turn === undefined) return this.#retrying.send(request);
      return this.#sendAfter(turn, request, tick.timers);
    };
    return await tick.order.add(keys, isRead, start, () => request.lastAttempt?.batchEnded);
  }

  /** The wait counts against the call's timeout. */
  async #sendAfter(
    turn: Promise<unknown>,
    request: Ordered,
    timers: Timers,
  ): Promise<HttpResponse> {
    const leftMs = this.countdown(request.timeoutMs);
    let stopTimer: (() => void) | undefined;
    const waited = new Promise((resolve, reject) => {
      const timeOut = (): void =>
        reject(unsentError(parseEndpoint(this.#options.endpoints[0] as string), "blocked"));
      stopTimer = timers(Math.max(1, Math.ceil(leftMs())), timeOut);
      void turn.then(resolve);
    });
    try {
      await unlessAborted(waited, request.signal);
    } finally {
      stopTimer?.();
    }
    request.timeoutMs = leftMs();
    return await this.#retrying.send(request);
  }

  #hold(attempt: Attempt): void {
    const operation = operationOf(attempt.plan);
    if (!operation) {
      this.#options.dispatch(attempt);
      return;
    }
    (attempt.plan.request as Ordered).lastAttempt = attempt;
    attempt.wait();
    this.#currentTick().attempts.set(attempt, operation);
  }

  #release(attempts: Tick["attempts"]): void {
    const { world, pool: shared, connections, retries } = this.#options;
    // Without a shared pool, the calls of this tick wait only for each other.
    const pool = shared ?? new Pool(world.nowMs, false);
    const bound = shared ? connections : Number.POSITIVE_INFINITY;
    const queues = new Set<Queue>();
    for (const [attempt, operation] of attempts) {
      const queue = pool.queueOf(attempt.plan.endpoint, bound);
      queue.addCoalesced(attempt, operation, retries > 0);
      queues.add(queue);
    }
    for (const queue of queues) queue.drain();
  }

  #currentTick(): Tick {
    this.#tick ??= this.#beginTick();
    this.#tick.activity++;
    return this.#tick;
  }

  #beginTick(): Tick {
    let resolve: () => void;
    const tick: Tick = {
      order: new KeyOrder(),
      attempts: new Map(),
      timers: sharedTimers(this.#options.world),
      ended: new Promise((resolveEnded) => {
        resolve = resolveEnded;
      }),
      activity: 0,
    };
    const end = (): void => {
      this.#tick = undefined;
      try {
        this.#release(tick.attempts);
      } catch (error) {
        // An attempt has no timer until it is in a queue.
        for (const attempt of tick.attempts.keys()) attempt.reject(error);
      }
      resolve();
    };
    this.#tickEnd(end, () => tick.activity);
    return tick;
  }
}
