/** One operation on an atomic key, from its arrival at this node to its outcome. */
import type { AtomicOperation, AtomicResult } from "../../core/atomic/apply.ts";
import type { NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import { NO_POSITION } from "../../core/collections/roster.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import type { Needs } from "../replica/context.ts";
import type { Waiting } from "../replica/deadlines.ts";
import type { Failure } from "../replica/requests.ts";
import { type Route, routeOf } from "../routing/route.ts";
import { type EstimateDeps, seemsAvailable } from "./estimates.ts";

export interface JobDeps extends EstimateDeps, Needs<"env" | "deadlines"> {
  /** The node is stopping, and its store may be closed. */
  readonly isClosed: () => boolean;
}

/** After this many attempts that reached too few owners, a job fails without waiting for its deadline. */
const SETBACKS_MAX = 3;

export interface JobRequest {
  readonly key: Key;
  readonly operation: AtomicOperation;
  readonly timeoutMs: number;
  readonly isBulk: boolean;
  /** How often it was forwarded. */
  readonly hops: number;
  /** This node is about to write the key often, so it takes the term from another owner rather than forward. */
  readonly takesTerms?: boolean;
  /** Its request has already competed with others for a key. */
  readonly isContended?: boolean;
}

/** The result of a won round. */
export interface Decided<Result = AtomicResult> {
  readonly status: "decided";
  readonly result: Result;
  readonly acks: AckCounts;
  /**
   * The result is not a receipt, and another attempt of this job may have taken effect or still do so. The write may be
   * repeated only in the same lane, and is indeterminate until it gets a receipt.
   */
  readonly mayHaveApplied?: true | undefined;
  /** The job had to compete for its key. Only this node is told. */
  readonly wasContended?: true;
}

export type JobFailure =
  | Extract<Failure, { readonly status: "quorum-not-reached" }>
  | { readonly status: "disk-full"; readonly disk: string }
  | { readonly status: "not-formed" | "overloaded" | "namespace-not-found" };

export type JobOutcome<Result = AtomicResult> = Decided<Result> | JobFailure;

/** These results leave no receipt, so they say nothing about other attempts of the same write. */
export function lacksReceipt(result: AtomicResult): boolean {
  const { status } = result;
  return (
    status === "receipt-dropped" ||
    status === "too-many-lanes" ||
    status === "sequence-outdated" ||
    isInterim(result)
  );
}

/** The caller has more to do after these: it waits for an intent, or drops its own. */
function isInterim({ status }: AtomicResult): boolean {
  return status === "locked" || status === "aborted" || status === "refused";
}

export class Job implements Waiting {
  position = NO_POSITION;
  readonly request: JobRequest;
  /** The deadline, monotonic. */
  readonly dueMs: number;
  readonly outcome: Promise<JobOutcome>;
  /** Attempts whose effect is unknown: rounds that are running or were lost, and forwards without a clear response. */
  uncertainAttempts = 0;
  /** Attempts that reached too few owners. */
  setbacks = 0;
  /** The owners that it was forwarded to. Each is tried once before any is tried again. */
  tried: readonly NodeId[] = [];
  /** A forward has taken too long. */
  wasKeptWaiting = false;
  /** It has lost a round here to another owner. */
  wasOutvoted = false;
  /** It has waited for other operations on its key, or lost a round to them. */
  isContended: boolean;
  /** Full owners have refused it, and it has one more try, in their reserve. See reserve.ts. */
  needsReserve = false;
  /** Of the last lost round. */
  acks: AckCounts | null = null;
  isOver = false;
  readonly #r: JobDeps;
  readonly #settle: PromiseWithResolvers<JobOutcome> = Promise.withResolvers();

  constructor(r: JobDeps, request: JobRequest) {
    this.#r = r;
    this.request = request;
    this.isContended = request.isContended === true;
    this.dueMs = r.env.clock.monotonicMs() + request.timeoutMs;
    this.outcome = this.#settle.promise;
    r.deadlines.add(this);
  }

  /** It is in a lane. The other steps of a transaction tell no client anything, and may simply be repeated. */
  get isWrite(): boolean {
    return "retry" in this.request.operation;
  }

  /** It has lost no round here, and has not run out of owners to forward to. */
  get isUntroubled(): boolean {
    return this.acks === null && this.setbacks === 0;
  }

  tick(): void {
    this.giveUp();
  }

  /** Ends the job if its deadline has passed. A write that started later could undo what its client did next. */
  isLive(nowMs: number): boolean {
    if (nowMs >= this.dueMs || this.#r.isClosed()) this.giveUp();
    return !this.isOver;
  }

  /**
   * Ends the job if its next step, which takes at least `minMs`, cannot end by the deadline. Under contention a write
   * needs `likelyMs`, as long as it is certain that nothing was stored.
   */
  hasTimeFor(minMs: number, likelyMs: number): boolean {
    const isCautious = this.isContended && this.isWrite && !this.#mayHaveApplied;
    const leftMs = this.dueMs - this.#r.env.clock.monotonicMs();
    if (leftMs < (isCautious ? likelyMs : minMs)) this.giveUp();
    return !this.isOver;
  }

  /** The key's owners under the current layout. Ends the job and returns null if there are none, or it is over. */
  route(): Route | null {
    if (!this.isLive(this.#r.env.clock.monotonicMs())) return null;
    const layout = this.#r.membership.layout();
    const isFormed = layout?.document.formed === true;
    const route = isFormed ? routeOf(layout, this.request.key) : undefined;
    if (route === undefined) this.fail({ status: isFormed ? "namespace-not-found" : "not-formed" });
    return route ?? null;
  }

  /** REQUIRES: the attempt that has this result is no longer counted as uncertain. */
  decide(result: AtomicResult, acks: AckCounts): void {
    if (this.#mayHaveApplied && isInterim(result)) {
      this.#end({ status: "decided", result, acks, mayHaveApplied: true });
      return;
    }
    if (this.#mayHaveApplied && lacksReceipt(result)) this.giveUp();
    else if (this.isContended) this.#end({ status: "decided", result, acks, wasContended: true });
    else this.#end({ status: "decided", result, acks });
  }

  /** Every failure but a missed quorum tells the client that nothing was stored, so it must be certain. */
  fail(failure: JobFailure): void {
    if (this.#mayHaveApplied) this.giveUp();
    else this.#end(failure);
  }

  /** Counts an attempt that reached too few owners. A write that may have taken effect goes on, to find out. */
  noteSetback(): void {
    if (++this.setbacks >= SETBACKS_MAX && !this.#mayHaveApplied) this.giveUp();
  }

  /** Another owner has had this job's time, and lost it to contention. */
  noteContention(): void {
    this.isContended = true;
    if (!this.#mayHaveApplied) this.giveUp();
  }

  giveUp(): void {
    if (this.isOver) return;
    const layout = this.#r.membership.layout();
    const owners = layout === undefined ? undefined : routeOf(layout, this.request.key)?.owners;
    // Jobs also wait for each other where too few owners respond. Their clients should try another node.
    const isContended =
      this.isContended && this.setbacks === 0 && seemsAvailable(this.#r, this.request.key);
    this.#end({
      status: "quorum-not-reached",
      acks: this.acks ?? { primary: 0, fallback: 0, of: owners?.all.length ?? 0 },
      needed: majorityOf(owners?.reads.length ?? 0),
      indeterminate: this.#mayHaveApplied,
      ...(isContended && { isContended }),
    });
  }

  /** For a bug, or a failure of the disk. */
  abort(error: unknown): void {
    this.#leave();
    this.#settle.reject(error);
  }

  get #mayHaveApplied(): boolean {
    return this.uncertainAttempts > 0 && this.isWrite;
  }

  #end(outcome: JobOutcome): void {
    this.#leave();
    this.#settle.resolve(outcome);
  }

  #leave(): void {
    this.isOver = true;
    this.#r.deadlines.delete(this);
  }
}
