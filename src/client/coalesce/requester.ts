/**
 * A requester that coalesces. Above the ordinary retry loop it orders calls by key, and below it, it gathers their
 * attempts into batches. Each call therefore retries and fails over as it would alone.
 */

import { checkCall } from "../contract/checks.ts";
import { GyreConnectionError } from "../contract/errors.ts";
import type { HttpResponse } from "../contract/http.ts";
import { type Attempt, exchange } from "../transport/attempt.ts";
import { createEndpoints } from "../transport/endpoints.ts";
import {
  createRequester,
  type Pacer,
  type Requester,
  type RequesterOptions,
} from "../transport/request.ts";
import { onAbort } from "../transport/signals.ts";
import { sharedTimers } from "../transport/system-world.ts";
import { type Outgoing, Upload } from "../transport/upload.ts";
import { type Batch, batchesOf, type Member } from "./batch.ts";
import { KeyOrder } from "./key-order.ts";
import { type OnTimeout, watchMember } from "./member.ts";
import { altersRequests, type Operation, operationOf } from "./operation.ts";
import { BatchSizes } from "./sizes.ts";
import type { TickEnd } from "./tick.ts";

/** All that calls share. Nothing here outlives the tick, so a Worker's request never waits for another's I/O. */
interface Tick {
  readonly order: KeyOrder;
  readonly members: Set<Member>;
  /** By deadline. A timer for each call would cost as much as the rest of it. */
  readonly timeouts: ReturnType<typeof sharedTimers>;
  readonly ended: Promise<void>;
  activity: number;
}

interface Call extends Outgoing {
  readonly operation?: Operation | null;
  body?: NonNullable<Outgoing["body"]>;
  timeoutMs?: number | undefined;
  /** The batch that carried the latest attempt. */
  batch?: Batch | undefined;
}

export class CoalescingRequester implements Requester, Pacer {
  readonly countdown: Pacer["countdown"];
  readonly pause: Pacer["pause"];
  readonly #options: RequesterOptions;
  readonly #tickEnd: TickEnd;
  readonly #retrying: Requester;
  readonly #send: typeof exchange;
  readonly #canBatch: boolean;
  readonly #sizes: BatchSizes;
  /** Named in the error of a call that times out before its turn. */
  readonly #firstEndpoint: string;
  #tick: Tick | undefined;

  constructor(options: RequesterOptions, tickEnd: TickEnd) {
    const attempt: typeof exchange = (_world, call, each) => this.#attempt(call, each);
    const retrying = createRequester(options, attempt);
    this.countdown = retrying.countdown;
    this.pause = retrying.pause;
    this.#options = options;
    this.#tickEnd = tickEnd;
    this.#retrying = retrying;
    this.#send = options.sender?.send ?? exchange;
    this.#sizes = new BatchSizes(retrying.countdown);
    this.#canBatch = !Object.keys(options.headers).some(altersRequests);
    this.#firstEndpoint = createEndpoints(options.endpoints, () => 0).order(true)[0] as string;
  }

  async send(request: Outgoing): Promise<HttpResponse> {
    const { subject, method, body } = request;
    if (subject === undefined) return await this.#retrying.send(request);
    checkCall(request);
    const tick = this.#currentTick();
    const keys = subject.keys.map((key) => `${subject.namespace}/${key}`);
    // The read of an update counts as a write, so that its put cannot overtake the reads before it.
    const isRead = !subject.forUpdate && (method === "GET" || request.isGet === true);
    const operation = this.#canBatch ? operationOf(request) : null;
    const call: Call = { ...request, operation };
    const start = (ahead: Promise<unknown> | undefined): Promise<HttpResponse> => {
      // The source of a stream may read the key. In this tick, that read would wait for the put that waits for it.
      const turn = body instanceof Upload ? Promise.all([ahead, tick.ended]) : ahead;
      // The caller may reuse its buffer as soon as the call returns, as it may with fetch.
      if (ArrayBuffer.isView(body) && (turn !== undefined || operation !== null))
        call.body = body.slice();
      return turn === undefined ? this.#retrying.send(call) : this.#sendAfter(turn, call);
    };
    return await tick.order.add(keys, isRead, start, () => call.batch?.ended);
  }

  /** The wait counts against the call's timeout. */
  async #sendAfter(turn: Promise<unknown>, call: Call): Promise<HttpResponse> {
    const leftMs = this.countdown(call.timeoutMs);
    const { promise, resolve, reject } = withResolvers<unknown>();
    const stops = [
      onAbort(call.signal, reject),
      this.#onTimeout(leftMs(), (cause) =>
        reject(new GyreConnectionError(this.#firstEndpoint, { cause })),
      ),
    ];
    void turn.then(resolve);
    try {
      await promise;
    } finally {
      for (const stop of stops) stop();
    }
    call.timeoutMs = leftMs();
    return await this.#retrying.send(call);
  }

  async #attempt(call: Call, attempt: Attempt): Promise<HttpResponse> {
    const { world } = this.#options;
    if (!call.operation) return await this.#send(world, call, attempt);
    const leftMs = this.countdown(attempt.leftMs);
    const response = await this.#inBatch(call, call.operation, attempt);
    if (response !== null) return response;
    call.batch = undefined;
    return await this.#send(world, call, { ...attempt, leftMs: leftMs() });
  }

  /** Fails like `exchange`. Null if the call must travel alone after all. */
  async #inBatch(call: Call, operation: Operation, attempt: Attempt): Promise<HttpResponse | null> {
    const { members } = this.#currentTick();
    const { promise, resolve, reject } = withResolvers<HttpResponse | null>();
    const hasRetries = this.#options.retries > 0;
    const member: Member = { request: call, operation, attempt, hasRetries, resolve, reject };
    members.add(member);
    let hasLost = false;
    const onTimeout: OnTimeout = (delayMs, act) => this.#onTimeout(delayMs, act);
    const stop = watchMember(member, onTimeout, (isLoser) => {
      hasLost = isLoser;
      members.delete(member);
    });
    try {
      return await promise;
    } finally {
      // The next call on the key need not wait for a get that has lost its race.
      if (!hasLost) call.batch = member.batch;
      stop();
    }
  }

  /** The result cancels it. */
  #onTimeout(delayMs: number, act: (reason: unknown) => void): () => void {
    const { world } = this.#options;
    const { timeouts } = this.#currentTick();
    const deadlineMs = Math.ceil(world.nowMs() + delayMs);
    return timeouts(deadlineMs, Math.max(1, Math.ceil(delayMs)), act);
  }

  /** A batch never waits for a connection, because its members would blame the node. They wait singly instead. */
  #sendBatch(batch: Batch): void {
    const { world, sender } = this.#options;
    if (sender?.hasRoom(batch.endpoint) === false) batch.disband();
    else batch.send(world, this.#send);
  }

  #currentTick(): Tick {
    this.#tick ??= this.#beginTick();
    this.#tick.activity++;
    return this.#tick;
  }

  #beginTick(): Tick {
    const { promise: ended, resolve } = withResolvers<void>();
    const order = new KeyOrder();
    const tick: Tick = {
      order,
      members: new Set(),
      timeouts: sharedTimers(this.#options.world),
      ended,
      activity: 0,
    };
    const end = (): void => {
      this.#tick = undefined;
      for (const batch of batchesOf(tick.members, this.#sizes)) this.#sendBatch(batch);
      resolve();
    };
    this.#tickEnd(end, () => tick.activity);
    return tick;
  }
}

/** Promise.withResolvers, which older browsers lack. */
function withResolvers<T>(): {
  readonly promise: Promise<T>;
  readonly resolve: (value: T) => void;
  readonly reject: (error: unknown) => void;
} {
  let resolve: (value: T) => void = () => undefined;
  let reject: (error: unknown) => void = resolve as () => void;
  const promise = new Promise<T>((resolvePromise, rejectPromise) => {
    resolve = resolvePromise;
    reject = rejectPromise;
  });
  return { promise, resolve, reject };
}
