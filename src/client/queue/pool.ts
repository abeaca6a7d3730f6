/**
 * Bounds the requests in flight, and so the connections, over all clients of a scope
 * (docs/internals/client.md#connections-are-bounded). It sits below the retry loop. The clients with the same
 * `connections` share a queue for each endpoint. Probes and the renewals of leases pass it by.
 */

import type { Attempt } from "../transport/attempt.ts";
import { sendAtOnce } from "../transport/exchange.ts";
import type { Link } from "../transport/request.ts";
import { isFakeTimer } from "../transport/runtime.ts";
import { type Scope, untilReset } from "../transport/scope.ts";
import { Queue, type QueueHost } from "./queue.ts";
import { RuntimeLimit } from "./runtime-limit.ts";

/** For each endpoint. With it, 2,000 requests of 600 ms each take half of the default timeout. */
const CONNECTIONS_DEFAULT = 240;
/** For an endpoint that is behind. Two more endpoints can then come into use within 1,024 open files. */
const CONNECTIONS_RAISED = 480;
/** The endpoints in use share this many by default, which leaves a process with 1,024 open files some of its own. */
const CONNECTIONS_SHARED = 640;
/** A queue gets this many whatever the others take, so that an endpoint that hangs cannot block the rest. */
const CONNECTIONS_LEAST = 8;
/** An endpoint counts as in use for this long, because its idle connections stay open. */
const IDLE_MS = 60_000;

/** Captured, so that a test's fake timers do not stop the queue. */
const { setImmediate } = globalThis as { setImmediate?: (act: () => void) => unknown };

/** A pool outlives a reset, because it counts the requests that are still open. Its queues do not. */
const pools = new WeakMap<Scope, Pool>();

/** REQUIRES: isServerRuntime. `isRealTime`: the clients have not been given a clock. */
export function poolOf({ scope, world }: Link, isRealTime: boolean): Pool {
  return pools.getOrInsertComputed(scope, () => new Pool(world.nowMs, isRealTime, scope));
}

export class Pool implements QueueHost {
  readonly runtimeLimit: RuntimeLimit = new RuntimeLimit(() => this.#drain());
  readonly #nowMs: () => number;
  readonly #isRealTime: boolean;
  /** By the option `connections`, which is undefined for the default, and by endpoint. */
  readonly #queues: () => Map<number | undefined, Map<string, Queue>>;
  /** The queues in which something waits. */
  readonly #waiting = new Set<Queue>();
  #prunedMs: number;

  constructor(nowMs: () => number, isRealTime: boolean, scope: Scope = {}) {
    this.#queues = untilReset(scope, () => new Map());
    this.#nowMs = nowMs;
    this.#isRealTime = isRealTime;
    this.#prunedMs = nowMs();
  }

  /** An attempt that ends in the queue fails with an `unsentError`. */
  send(attempt: Attempt, connections: number | undefined): void {
    const { request, endpoint } = attempt.plan;
    if (request.urgent || connections === Number.POSITIVE_INFINITY) sendAtOnce(attempt);
    else this.queueOf(endpoint, connections).send(attempt);
  }

  queueOf(endpoint: string, connections: number | undefined): Queue {
    this.#prune();
    return this.#queues()
      .getOrInsertComputed(connections, () => new Map())
      .getOrInsertComputed(endpoint, () => new Queue(this, this.#nowMs, connections));
  }

  hasRoom({ connections, inFlight, needsConnections }: Queue): boolean {
    if (connections === Number.POSITIVE_INFINITY) return true;
    const hasFew = inFlight < CONNECTIONS_LEAST;
    if (!this.runtimeLimit.hasRoom(inFlight, hasFew)) return false;
    if (connections !== undefined) return inFlight < connections;
    const wanted = needsConnections ? CONNECTIONS_RAISED : CONNECTIONS_DEFAULT;
    const endpoints = this.#queues().get(undefined)?.size ?? 1;
    return hasFew || inFlight < Math.min(wanted, CONNECTIONS_SHARED / endpoints);
  }

  count(change: 1 | -1): void {
    this.runtimeLimit.requests += change;
    if (change < 0) this.#drain();
  }

  noteWaiting(queue: Queue, isWaiting: boolean): void {
    if (isWaiting) this.#waiting.add(queue);
    else this.#waiting.delete(queue);
  }

  /** Node's fetch frees a connection one turn of the event loop after its response, and until then opens another. */
  afterReuse(act: () => void): void {
    if (this.#isRealTime && setImmediate && !isFakeTimer(setImmediate)) setImmediate(act);
    else void Promise.resolve().then(act);
  }

  /** The queue that was served first goes to the back, because on Bun they compete for the runtime's limit. */
  #drain(): void {
    const [first] = this.#waiting;
    if (!first) return;
    for (const queue of [...this.#waiting]) queue.drain();
    if (this.#waiting.delete(first)) this.#waiting.add(first);
  }

  #prune(): void {
    const nowMs = this.#nowMs();
    if (nowMs - this.#prunedMs < IDLE_MS) return;
    this.#prunedMs = nowMs;
    for (const [connections, byEndpoint] of this.#queues()) {
      for (const [endpoint, { inFlight, waiting, usedMs }] of byEndpoint)
        if (inFlight + waiting === 0 && nowMs - usedMs > IDLE_MS) byEndpoint.delete(endpoint);
      if (byEndpoint.size === 0) this.#queues().delete(connections);
    }
  }
}
