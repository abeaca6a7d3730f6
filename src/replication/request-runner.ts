/** The steps that every client request shares, whatever it does: admission, read-ahead, and one retry. */

import type { Key } from "../core/base/key.ts";
import { COORDINATED_MAX } from "../core/base/limits.ts";
import type { RowUse } from "../env/disk.ts";
import { within } from "../env/worker.ts";
import { isMissedQuorum, type withGaps } from "./get/gap-failure.ts";
import { READ_AHEAD_SHARE } from "./messages/travel-time.ts";
import type { Needs } from "./replica/context.ts";
import type { Failure, GetRequest } from "./replica/requests.ts";
import { stillOwns } from "./routing/still-owns.ts";

type Deps = Needs<"counters" | "env" | "gaps" | "membership" | "refreshLayout" | "self" | "store">;
type Timed = Pick<GetRequest, "namespace" | "timeoutMs" | "isCached">;
type Outcome = { readonly status: string };

/** One kind of request. It is built once, so that a request allocates no closure. */
export interface Operation<Request, Done> {
  readonly metric: "gets" | "puts" | "lists";
  /** The keys whose local rows must be in memory before the request starts. */
  readonly keysOf: (request: Request) => readonly Key[];
  readonly use: RowUse;
  /** The outcome, if this node can give it synchronously. Otherwise null. */
  readonly atOnce?: (request: Request) => Done | null;
  /** REQUIRES: nothing was stored if the outcome is `namespace-not-found`. */
  readonly attempt: (request: Request) => Done | Failure | Promise<Done | Failure>;
  /** Set if `not-formed` can mean that the shard moved away during the attempt, and that nothing was stored. */
  readonly followsShard?: true;
  /** Adds the known causes to a missed quorum. */
  readonly explain: typeof withGaps;
}

export class RequestRunner {
  readonly #r: Deps;
  /** Requests that wait for the disk or for peers. */
  #running = 0;

  constructor(r: Deps) {
    this.#r = r;
  }

  /** Not async: a request whose rows are in memory costs one promise here, and none if it ends at once. */
  run<Request extends Timed, Done extends Outcome>(
    operation: Operation<Request, Done>,
    request: Request,
  ): Done | Failure | Promise<Done | Failure> {
    if (this.#running >= COORDINATED_MAX) return { status: "overloaded" };
    const { readAhead } = this.#r.store;
    if (!readAhead.isActive) return this.#start(operation, request);
    const keys = operation.keysOf(request);
    const cold = keys.filter(
      (key) => readAhead.isFetching(key) || (readAhead.isCold(key) && stillOwns(this.#r, key)),
    );
    if (cold.length > 0) return this.#startAfterFetching(cold, operation, request);
    const isCached = !keys.some((key) => readAhead.isCold(key));
    return this.#start(operation, isCached ? { ...request, isCached } : request);
  }

  #startAfterFetching<Request extends Timed, Done extends Outcome>(
    keys: readonly Key[],
    operation: Operation<Request, Done>,
    request: Request,
  ): Done | Failure | Promise<Done | Failure> {
    const { env, store } = this.#r;
    const deadlineMs = env.clock.monotonicMs() + request.timeoutMs;
    const wait = { queue: "clients", maxMs: request.timeoutMs * READ_AHEAD_SHARE } as const;
    this.#running++;
    return store.readAhead.before<Done | Failure>(keys, operation.use, wait, (late) => {
      this.#running--;
      const timeoutMs = deadlineMs - env.clock.monotonicMs();
      // After the deadline the client may write again, and this request would hide that write.
      if (late !== null || timeoutMs <= 0) return { status: "overloaded" };
      return this.#start(operation, { ...request, timeoutMs });
    });
  }

  #start<Request extends Timed, Done extends Outcome>(
    operation: Operation<Request, Done>,
    request: Request,
  ): Done | Promise<Done | Failure> {
    this.#r.counters[operation.metric]++;
    return operation.atOnce?.(request) ?? this.#coordinate(operation, request);
  }

  /** Makes the attempt, and a second one in the time that is left if a newer layout may change the outcome. */
  async #coordinate<Request extends Timed, Done extends Outcome>(
    operation: Operation<Request, Done>,
    request: Request,
  ): Promise<Done | Failure> {
    const { clock } = this.#r.env;
    const deadlineMs = clock.monotonicMs() + request.timeoutMs;
    this.#running++;
    try {
      const outcome = await operation.attempt(request);
      if (isMissedQuorum(outcome)) return operation.explain(this.#r, outcome, request);
      const isUnknown = outcome.status === "namespace-not-found";
      const hasMoved =
        outcome.status === "not-formed" && operation.followsShard && this.#takesWrites();
      if (!isUnknown && !hasMoved) return outcome;
      if (isUnknown) {
        // The namespace may have been created on another node a moment ago.
        await within(clock, deadlineMs - clock.monotonicMs(), this.#r.refreshLayout());
        // The request's context and session belong to the deleted namespace, so only the client can start over.
        if (this.#isRenewed(request)) return { status: "namespace-renewed" };
      }
      const timeoutMs = deadlineMs - clock.monotonicMs();
      if (timeoutMs > 0) return await operation.attempt({ ...request, timeoutMs });
      // Without the second attempt, it stays unknown whether the namespace exists.
      return isUnknown ? { status: "overloaded" } : outcome;
    } finally {
      this.#running--;
    }
  }

  /** The namespace was deleted, and another one was created under its name. */
  #isRenewed({ namespace }: Timed): boolean {
    const named = this.#r.membership.layout()?.namespaceByName(namespace.name);
    return named !== undefined && named.id !== namespace.id;
  }

  #takesWrites(): boolean {
    const { membership } = this.#r;
    return membership.layout()?.document.formed === true && !membership.refusesWrites();
  }
}
