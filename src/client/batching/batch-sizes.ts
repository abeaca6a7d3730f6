/**
 * How large the batches of one namespace may be at one endpoint (docs/internals/client.md#batches-are-the-last-resort).
 * A node admits a batch of any size, however far it overdraws a rate limit, and gets beyond the response's limit must
 * be sent again. So batches start small, and grow as responses tell the limit and the sizes of values. It is plain
 * data, which the requests of a Worker may share.
 */
import type { HttpResponse } from "../contract/http.ts";
import { jsonOf } from "../transport/failures.ts";
import type { Link } from "../transport/request.ts";
import { sharedWith } from "../transport/scope.ts";

/** All operations of a batch share one timeout on the node, which a larger batch could use up. */
const OPERATIONS_MAX = 256;
/** While nothing is known. Even the lowest rate limit pays for them within the default timeout. */
const OPERATIONS_FIRST = 8;
/** So many of these first batches may be in flight. */
const BATCHES_FIRST = 8;
/** A known rate limit, or its absence, holds this long. */
const LIMIT_KEPT_MS = 60_000;

/** The gets of a batch are expected to return at most this much. */
const RESPONSE_BYTES_TARGET = 1024 * 1024;
/** The mean size of results follows about this many of the latest. */
const RESULTS_AVERAGED = 32;

/** Operations in flight, of one flow. More would only wait on the node, where their time runs out less clearly. */
const WINDOW_FIRST = 2 * OPERATIONS_MAX;
const WINDOW_MAX = 32 * OPERATIONS_MAX;
/** The window is what the node serves in this time, which is well within the node's timeout. */
const WINDOW_TARGET_MS = 2_000;

const shared = sharedWith<BatchSizes>("batchSizes");

export function batchSizesOf({ scope, world }: Link, endpoint: string, namespace = ""): BatchSizes {
  return shared(scope, `${endpoint} ${namespace}`, () => new BatchSizes(world.nowMs));
}

export class BatchSizes {
  readonly #nowMs: () => number;
  /** Infinity if the namespace has no rate limit. */
  #perSecond = 0;
  #limitKnownUntilMs = Number.NEGATIVE_INFINITY;
  /** The single requests that the node has served in the second that began at `#servedFromMs`. */
  #served = 0;
  #servedFromMs = Number.NEGATIVE_INFINITY;
  /** Undefined before the first get. */
  #resultBytes: number | undefined;
  #window = WINDOW_FIRST;

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** One second's operations, but at least two: only the response to a batch can tell of a higher limit. */
  get operationsMax(): number {
    // In one second, a node serves what the limit has saved up, and as much again.
    const served = this.#nowMs() - this.#servedFromMs < 1_000 ? this.#served : 0;
    const perSecond = this.#knowsLimit ? this.#perSecond : Math.max(OPERATIONS_FIRST, served / 2);
    return Math.max(2, Math.min(OPERATIONS_MAX, Math.floor(perSecond)));
  }

  get getsMax(): number {
    if (this.#resultBytes === undefined) return OPERATIONS_FIRST;
    return Math.max(1, Math.floor(RESPONSE_BYTES_TARGET / this.#resultBytes));
  }

  /** How many operations of one flow may be in flight. The rest wait for larger batches than the first ones. */
  windowFor(isGet: boolean): number {
    if (isGet && this.#resultBytes === undefined) return BATCHES_FIRST * OPERATIONS_FIRST;
    if (this.#knowsLimit) return this.#window;
    return Math.min(this.#window, BATCHES_FIRST * this.operationsMax);
  }

  get #knowsLimit(): boolean {
    return this.#nowMs() < this.#limitKnownUntilMs;
  }

  /** Learns from the response to a single request. */
  onSingle(response: HttpResponse, isGet: boolean): void {
    if (response.status === 429) this.#onRefusal(response);
    if (response.status >= 400 && response.status !== 404) return;
    const nowMs = this.#nowMs();
    if (nowMs - this.#servedFromMs >= 1_000) {
      this.#servedFromMs = nowMs;
      this.#served = 0;
    }
    this.#served++;
    // A batch would return the value in base64.
    if (isGet) this.#onResults(1, (response.body.length * 4) / 3);
  }

  /** Learns from the response to a batch that had this many gets. */
  onBatch(response: HttpResponse, gets: number): void {
    if (response.status === 429) this.#onRefusal(response);
    if (response.status !== 200) return;
    const perSecond = Number(response.headers.get("gyre-rate-limit"));
    this.#setLimit(perSecond > 0 ? perSecond : Number.POSITIVE_INFINITY);
    if (gets > 0) this.#onResults(gets, response.body.length);
  }

  /** A batch has ended with `served` operations done, while its flow had `inFlight` operations in flight. */
  onEnd(served: number, inFlight: number, durationMs: number): void {
    // Little's law: the throughput is the number in flight over their duration.
    const fitting = (inFlight * WINDOW_TARGET_MS) / Math.max(1, durationMs);
    // The first batch to return has not waited behind the others, so the window grows by steps.
    const grown = Math.max(this.#window, Math.min(fitting, this.#window + 2 * served));
    const window = durationMs > WINDOW_TARGET_MS ? fitting : grown;
    this.#window = Math.max(OPERATIONS_MAX, Math.min(WINDOW_MAX, window));
  }

  #onRefusal(response: HttpResponse): void {
    const perSecond = Number(/limited to (\d+)/.exec(String(jsonOf(response)["detail"]))?.[1]);
    if (perSecond > 0) this.#setLimit(perSecond);
  }

  #setLimit(perSecond: number): void {
    // What the node could serve before a long pause says little about now.
    if (!this.#knowsLimit) this.#window = Math.min(this.#window, WINDOW_FIRST);
    this.#perSecond = perSecond;
    this.#limitKnownUntilMs = this.#nowMs() + LIMIT_KEPT_MS;
  }

  #onResults(count: number, bytes: number): void {
    const meanBytes = Math.max(1, bytes / count);
    const before = this.#resultBytes ?? meanBytes;
    this.#resultBytes = before + (meanBytes - before) * Math.min(1, count / RESULTS_AVERAGED);
  }
}
