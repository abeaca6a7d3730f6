/**
 * Runs a put at its coordinator: plan, check (put-check.ts), write, commit, and send to the other owners (spread.ts).
 * One synchronous step reads the row, assigns the dot and writes the row.
 */
import { LogLimiter } from "../../cluster/peers/auth/log-limiter.ts";
import { assert } from "../../core/base/assert.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { SIBLINGS_WARN } from "../../core/base/limits.ts";
import { firstOwnerFor } from "../../core/layout/fallbacks.ts";
import type { Add } from "../../core/records/counter.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { Logger } from "../../env/logger.ts";
import type { PollDeps } from "../get/owner-poll.ts";
import type { Reader } from "../get/reader.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import type { CoordinatedOutcome } from "../replica/replica.ts";
import type { Failure, PutOutcome, PutRequest } from "../replica/requests.ts";
import { type PutPlan, putPlanOf } from "../routing/plan.ts";
import type { Route } from "../routing/route.ts";
import type { Sent } from "./fan-out.ts";
import { type CheckedPut, needsCheck, PutCheck } from "./put-check.ts";
import { type DiskFull, diskFull, noAcks, putDone } from "./put-outcomes.ts";
import { SharedWrites, type WrittenPut } from "./shared-writes.ts";
import { ALONE, isAlone, type Spreading, spread, type Written } from "./spread.ts";

type Deps = RecordMerge & PollDeps & Needs<"actors" | "clock" | "hints">;

interface Attempt {
  readonly request: PutRequest;
  readonly asFallback: boolean;
  readonly deadlineMs: number;
  /** The second try of a delete on a full disk. */
  readonly isRetry: boolean;
}

type WrittenAttempt = Attempt & WrittenPut & { readonly written: Written };

interface Step {
  readonly plan: PutPlan;
  /** Null while a read is needed to decide what may be written. */
  readonly put: CheckedPut | null;
}

function addOf({ addBy: by, namespace: { windowSeconds } }: PutRequest): Add | undefined {
  if (by === undefined) return undefined;
  assert(windowSeconds !== undefined, "only a counter takes an add as a put");
  return { by, windowMs: windowSeconds * 1000 };
}

export class PutPath {
  readonly #r: Deps;
  readonly #check: PutCheck;
  readonly #siblings: SiblingWarnings;
  readonly #shared: SharedWrites<WrittenAttempt, PutOutcome>;

  constructor(r: Deps, reader: Reader) {
    this.#r = r;
    this.#check = new PutCheck(r, reader);
    this.#siblings = new SiblingWarnings(r);
    this.#shared = new SharedWrites(r, { done: putDone, alone: this.#continueAlone.bind(this) });
  }

  /** The owners and the quorum of the put under the current layout. */
  plan(request: PutRequest): PutPlan | Failure {
    if (this.#r.membership.refusesWrites()) return { status: "not-formed" };
    return putPlanOf(this.#r, request);
  }

  /**
   * REQUIRES: this node owns the key under its layout, or it was asked to act as a fallback and may do so.
   * `planned`: given by a caller that has made it and has not awaited since.
   */
  coordinate(
    request: PutRequest,
    asFallback = false,
    planned: PutPlan | Failure = this.plan(request),
    isRetry = false,
  ): Promise<PutOutcome> {
    if ("status" in planned) return Promise.resolve(planned);
    const deadlineMs = this.#r.env.clock.monotonicMs() + request.timeoutMs;
    const attempt = { request, asFallback, deadlineMs, isRetry };
    if (needsCheck(this.#r, request, planned.route)) return this.#checkFirst(attempt, planned);
    try {
      return this.#writeAndSend(attempt, planned, request);
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async #checkFirst(attempt: Attempt, planned: PutPlan): Promise<PutOutcome> {
    const { store } = this.#r;
    const { request, deadlineMs } = attempt;
    let step: Step | Failure = { plan: planned, put: null };
    while (step.put === null) {
      const { sequence } = this.#check.local(request.key);
      // The read may miss a row that is not durable yet, because the other owners can respond before this one. While
      // they respond, it also misses the hints of a fallback.
      const before = store.isDurable(sequence) && !attempt.asFallback ? sequence : -1;
      const read = await this.#check.read(request, step.plan.route, deadlineMs);
      step = "status" in read ? read : this.#confirm(attempt, read, before);
      if ("status" in step) return step;
    }
    // There is no await between the last confirmation and the write.
    return await this.#writeAndSend(attempt, step.plan, step.put);
  }

  #writeAndSend(attempt: Attempt, plan: PutPlan, put: CheckedPut): Promise<PutOutcome> {
    const { request, asFallback, deadlineMs, isRetry } = attempt;
    const keptFor = this.#fallbackFor(plan, asFallback);
    if (keptFor === undefined) return Promise.resolve({ status: "not-formed" });
    if (keptFor !== null && this.#r.hints.isFull) return Promise.resolve({ status: "overloaded" });
    if (!this.#r.may.acknowledge(plan.route)) return Promise.resolve(noAcks(plan, false));
    const written = this.#write(put, plan, keptFor, deadlineMs);
    const isWritten = written.status === "written";
    if (isWritten && keptFor === null && this.#maySendBeforeSync(written, plan.route)) {
      const early = { request, asFallback, deadlineMs, isRetry, plan, written };
      return put.judged === undefined ? this.#shared.add(early) : this.#sendAfterCommit(early);
    }
    return this.#sendAfterSync(attempt, plan, written, keptFor);
  }

  /**
   * Only the local row makes the rivals of a conditional put fail, so its record stays here while a full disk can still
   * take that row back. It does not wait for the fsync: a crash that undoes the commit ends the rivals too.
   */
  async #sendAfterCommit(put: WrittenAttempt): Promise<PutOutcome> {
    const { store, deadlines } = this.#r;
    const ended = await deadlines.until(put.deadlineMs, store.afterCommit(put.written.sequence));
    if (ended === LATE) return this.#late(put.request, put.plan, true);
    return await this.#continueAlone(put, null);
  }

  /** For a put that was not sent together with others, or that SharedWrites cannot finish. */
  #continueAlone(put: WrittenAttempt, sent: Sent | null): Promise<PutOutcome> {
    const { store } = this.#r;
    const { request, plan, written, deadlineMs } = put;
    if (sent !== null) {
      const { durable } = sent;
      return this.#spread(request, plan, written, { keptFor: null, deadlineMs, durable, sent });
    }
    if (store.isDurable(written.sequence) || store.isRolledBack(written.sequence)) {
      return this.#sendAfterSync(put, plan, written, null);
    }
    const durable = store.whenDurable(written.sequence);
    return this.#spread(request, plan, written, { keptFor: null, deadlineMs, durable });
  }

  async #sendAfterSync(
    attempt: Attempt,
    plan: PutPlan,
    written: CoordinatedOutcome | Failure,
    keptFor: NodeId | null,
  ): Promise<PutOutcome> {
    const { store, self } = this.#r;
    const { request, deadlineMs } = attempt;
    const isWritten = written.status === "written";
    // A refusal waits for the commit too: it may depend on a row of the open commit batch.
    const sequence = isWritten ? written.sequence : store.lastSequence();
    try {
      if (!store.isDurable(sequence)) {
        const synced = await this.#r.deadlines.until(deadlineMs, store.whenDurable(sequence));
        if (synced === LATE) return this.#late(request, plan, isWritten);
      }
    } catch (error) {
      return this.#onDiskFull(attempt, diskFull(self, error));
    }
    if (written.status === "disk-full") return this.#onDiskFull(attempt, written);
    if (!isWritten) return written;
    // A sole owner skips #spread, which saves an asynchronous call.
    if (isAlone(this.#r, plan.route)) {
      this.#r.underWay.unpin(written.record, written);
      return putDone(this.#r, request, written, ALONE);
    }
    return this.#spread(request, plan, written, { keptFor, deadlineMs, durable: null });
  }

  /** Decides, without waiting, whether the result of a check's read still holds. */
  #confirm({ request, deadlineMs }: Attempt, read: CheckedPut, before: number): Step | Failure {
    // A new layout may have arrived during the read.
    const plan = this.plan(request);
    if ("status" in plan) return plan;
    // So may another put. Of two puts that have read the same state, only one may proceed.
    const put = this.#check.confirm(request, read, before, plan.route);
    if (put === null || this.#r.env.clock.monotonicMs() <= deadlineMs) return { plan, put };
    // The process was paused and the client has given up. The put would hide later writes, or revive a reaped key.
    return this.#late(request, plan, false);
  }

  /** Even a put that has written nothing may be the retry of one that has. */
  #late({ content }: PutRequest, plan: PutPlan, isWritten: boolean): Failure {
    if (isWritten) this.#r.counters.putsIndeterminate++;
    return noAcks(plan, isWritten || content.idempotencyKey !== "");
  }

  /** The owner whose fallback this node is. Null if it is an owner itself, undefined if it may not coordinate. */
  #fallbackFor({ route, sloppy }: PutPlan, asFallback: boolean): NodeId | null | undefined {
    if (route.owners.all.includes(this.#r.self)) return null;
    if (!sloppy || !asFallback) return undefined;
    return firstOwnerFor(route.layout, route, route.owners.all, this.#r.self) ?? undefined;
  }

  #write(
    request: CheckedPut,
    plan: PutPlan,
    keptFor: NodeId | null,
    deadlineMs: number,
  ): CoordinatedOutcome | Failure {
    if (keptFor !== null) this.#r.counters.fallbackCoordinations++;
    const { key, content, context, session, elsewhere } = request;
    const { needed: writeQuorum, sloppy } = plan;
    const add = addOf(request);
    const put = { key, content, context, session, elsewhere, writeQuorum, sloppy, add };
    try {
      const written = this.#r.replica.coordinate(put, keptFor);
      if (written.status !== "written") return written;
      this.#r.underWay.keep(written.record, deadlineMs, written);
      if (add === undefined) this.#siblings.check(request, written.record);
      else this.#countAdd(written);
      return written;
    } catch (error) {
      return diskFull(this.#r.self, error);
    }
  }

  #countAdd({ sibling }: Written): void {
    this.#r.counters.counterAdds++;
    if (sibling.dot.counter === 1) this.#r.counters.counterShares++;
  }

  /**
   * Sending the record while the local disk syncs makes a put take one fsync instead of two. If the disk then turns out
   * to be full, the put continues as if this owner were down. A delete waits, because it gets a second try. So does a
   * large value, whose pieces the others fetch from here.
   */
  #maySendBeforeSync(
    { record, sibling, sequence, restsOnDurable }: Written,
    route: Route,
  ): boolean {
    const { store } = this.#r;
    if (!restsOnDurable || sibling.deleted || isAlone(this.#r, route)) return false;
    return !hasLargeValue(record) && !store.isTight && !store.isDurable(sequence);
  }

  /** A delete may have shared its commit with puts. It gets a second try alone, in the space reserved for deletes. */
  #onDiskFull(attempt: Attempt, full: DiskFull): PutOutcome | Promise<PutOutcome> {
    const { request, asFallback, deadlineMs, isRetry } = attempt;
    if (request.content.deleted && !isRetry) {
      const timeoutMs = Math.max(1, deadlineMs - this.#r.env.clock.monotonicMs());
      return this.coordinate({ ...request, timeoutMs }, asFallback, undefined, true);
    }
    this.#r.counters.diskFull++;
    return full;
  }

  async #spread(
    request: PutRequest,
    plan: PutPlan,
    written: Written,
    spreading: Spreading,
  ): Promise<PutOutcome> {
    const r = this.#r;
    const again = (): PutPlan | Failure => this.plan(request);
    const { isWon, acks, needed } = await spread(r, request.key, written, plan, again, spreading);
    if (isWon) return putDone(r, request, written, acks);
    r.counters.putsIndeterminate++;
    return { status: "quorum-not-reached", acks, needed, indeterminate: true };
  }
}

/** Warns of keys whose siblings no client merges. */
class SiblingWarnings {
  readonly #logger: Logger;
  readonly #limiter: LogLimiter;

  constructor({ env }: Needs<"env">) {
    this.#logger = env.logger;
    this.#limiter = new LogLimiter(env.clock);
  }

  check(request: PutRequest, { siblings }: CausalRecord): void {
    if (siblings.length < SIBLINGS_WARN) return;
    const { name } = request.namespace;
    if (!this.#limiter.allow(name)) return;
    const { hash } = request.key;
    this.#logger.warn("many-siblings", {
      namespace: name,
      keyHash: hash.hi.toString(16).padStart(8, "0") + hash.lo.toString(16).padStart(8, "0"),
      siblings: siblings.length,
      advice:
        "get the key with conflict=siblings and put the merged value with that response's context",
    });
  }
}
