/**
 * Bounds the requests in flight, and so the connections, over all clients of a process (decision 110). It sits below
 * the retry loop. Watches and probes do not pass through it.
 */

import { isFakeTimer, isServerRuntime } from "../coalesce/tick.ts";
import type { ClientWorld, HttpResponse } from "../contract/http.ts";
import { type Attempt, exchange } from "../transport/attempt.ts";
import type { Sender } from "../transport/request.ts";
import type { Outgoing } from "../transport/upload.ts";
import { Queue, type QueueHost } from "./queue.ts";
import { captureContext } from "./waiter.ts";

/** For each endpoint. With it, 2,000 requests of 600 ms each take half of the default timeout. */
const CONNECTIONS_DEFAULT = 240;
/** For an endpoint that is behind. Two more endpoints can then come into use within 1,024 open files. */
const CONNECTIONS_RAISED = 480;
/** The endpoints in use share this many by default, which leaves a process with 1,024 open files some of its own. */
const CONNECTIONS_SHARED = 640;
/** An endpoint gets this many whatever the others take, so that one that hangs cannot block the rest. */
const CONNECTIONS_LEAST = 8;
/** Bun queues requests beyond its own limit of 256, where probes and renewals would wait too. */
const IN_FLIGHT_MAX = "Bun" in globalThis ? CONNECTIONS_DEFAULT : Number.POSITIVE_INFINITY;
/** An endpoint counts as in use for this long, because its idle connections stay open. */
const IDLE_MS = 60_000;
/** Stands for the default among the values of the option. */
const SHARE = 0;

/** Captured, so that a test's fake timers do not stop the queue. */
const { setImmediate } = globalThis as { setImmediate?: (act: () => void) => unknown };

const byFetch = new WeakMap<object, WeakMap<object, Pool>>();

/**
 * Undefined where requests are not bounded. In a Worker, one request must not wait for the I/O of another, and a
 * browser has a bound of its own. Clients share a pool if they have the same `fetch` and `nowMs`, as they share health.
 */
export function pooledSender(
  given: Partial<ClientWorld>,
  nowMs: () => number,
  connections = SHARE,
): Sender | undefined {
  if (connections === Number.POSITIVE_INFINITY || !isServerRuntime(globalThis)) return undefined;
  const fetch = given.fetch ?? globalThis.fetch ?? byFetch;
  const clock = given.nowMs ?? byFetch;
  const byClock = byFetch.get(fetch) ?? new WeakMap<object, Pool>();
  const pool = byClock.get(clock) ?? new Pool(nowMs, !given.nowMs);
  byFetch.set(fetch, byClock.set(clock, pool));
  return {
    send: (world, request, attempt) => pool.send(world, request, attempt, connections),
    hasRoom: (endpoint) => pool.hasRoom(pool.queueOf(endpoint), connections),
  };
}

class Pool implements QueueHost {
  readonly #nowMs: () => number;
  readonly #isRealTime: boolean;
  readonly #queues = new Map<string, Queue>();
  /** The requests that have waited, with a copy of their body, which later attempts send too. */
  readonly #copies = new WeakMap<Outgoing, Outgoing>();
  /** The calls that have spent some of their time in a queue. */
  readonly #delayed = new WeakSet<object>();
  #inFlight = 0;
  #prunedMs: number;

  constructor(nowMs: () => number, isRealTime: boolean) {
    this.#nowMs = nowMs;
    this.#isRealTime = isRealTime;
    this.#prunedMs = nowMs();
  }

  /** Like `exchange`. An attempt that ends in the queue fails with an `unsentError`. */
  send(
    world: ClientWorld,
    given: Outgoing,
    attempt: Attempt,
    connections: number,
  ): Promise<HttpResponse> {
    if (given.urgent) return exchange(world, given, attempt);
    const queue = this.queueOf(attempt.endpoint);
    let request = this.#copies.get(given) ?? given;
    const call = given.partOf ?? given;
    if (this.hasRoom(queue, connections))
      return queue.send(world, request, attempt, this.#delayed.has(call));
    this.#delayed.add(call);
    // The caller may reuse its buffer as soon as the call returns, as it may with fetch.
    if (request === given && ArrayBuffer.isView(given.body)) {
      request = { ...given, body: new Uint8Array(given.body) };
      this.#copies.set(given, request);
    }
    const deadlineMs = this.#nowMs() + attempt.leftMs;
    const resume = captureContext();
    return new Promise((resolve, reject) =>
      queue.add({ world, request, attempt, connections, deadlineMs, resolve, reject, resume }),
    );
  }

  queueOf(endpoint: string): Queue {
    this.#prune();
    const queue = this.#queues.get(endpoint) ?? new Queue(this, this.#nowMs);
    this.#queues.set(endpoint, queue);
    return queue;
  }

  hasRoom({ inFlight, isBehind }: Queue, connections: number): boolean {
    if (connections !== SHARE) return inFlight < connections;
    if (inFlight < CONNECTIONS_LEAST) return true;
    const wanted = isBehind ? CONNECTIONS_RAISED : CONNECTIONS_DEFAULT;
    const share = Math.min(wanted, CONNECTIONS_SHARED / this.#queues.size);
    return inFlight < share && this.#inFlight < IN_FLIGHT_MAX;
  }

  count(change: 1 | -1): void {
    this.#inFlight += change;
    if (change < 0) for (const queue of this.#queues.values()) if (queue.waiting > 0) queue.drain();
  }

  /** Node's fetch frees a connection one turn of the event loop after its response, and until then opens another. */
  afterReuse(act: () => void): void {
    if (this.#isRealTime && setImmediate && !isFakeTimer(setImmediate)) setImmediate(act);
    else void Promise.resolve().then(act);
  }

  #prune(): void {
    const nowMs = this.#nowMs();
    if (nowMs - this.#prunedMs < IDLE_MS) return;
    this.#prunedMs = nowMs;
    for (const [endpoint, { inFlight, waiting, usedMs }] of this.#queues)
      if (inFlight + waiting === 0 && nowMs - usedMs > IDLE_MS) this.#queues.delete(endpoint);
  }
}
