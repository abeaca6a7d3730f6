/**
 * The steps of a transaction. Each is one operation on one atomic key, and may be lost, repeated or late. So a step
 * without a result may have taken effect, or still do so, and it is always safe to send it again.
 */
import type { Attempt, Decision, Holder, Verdict } from "../intents/attempt.ts";
import type { LedgerRefusal } from "./ledger.ts";
import type { Change, OperationFailure, RetryId } from "./operations.ts";
import type { AtomicPut, AtomicWrite } from "./writes.ts";

/** What a transaction does with one of its keys. */
export interface KeyOperation extends Omit<AtomicWrite, "change" | "retry"> {
  readonly change:
    | AtomicPut
    | Extract<Change, { readonly op: "add" }>
    | { readonly op: "delete" }
    | { readonly op: "check" };
}

/** Evaluates the operation, and keeps what it would store as an intent. For every key but the primary. */
export interface Lock {
  readonly step: "lock";
  readonly attempt: Attempt;
  readonly operation: KeyOperation;
  /** Locking again with a higher number shows those who wait that the attempt is alive. */
  readonly progress: number;
}

/** Decides the attempt, at its primary. REQUIRES: all of `keys` are held, and the operation is not a check. */
export interface Commit {
  readonly step: "commit";
  readonly attempt: Attempt;
  /** The same for all attempts of the request. */
  readonly retry: RetryId;
  readonly operation: KeyOperation;
  /** The position of `operation` in the request. */
  readonly index: number;
  /** The other keys. Without any, no decision is kept. */
  readonly keys: readonly string[];
  /** The highest revision that their locks have returned, or 0. */
  readonly revision: number;
}

/** Sent to the primary instead of a commit, to make a failure at another key the request's result. */
export interface Reject {
  readonly step: "reject";
  readonly attempt: Attempt;
  readonly retry: RetryId;
  readonly index: number;
  readonly failure: OperationFailure;
}

/** Removes the attempt's intent, if the key has it. With a verdict, it also stores the intent's value. */
export interface Finish {
  readonly step: "finish";
  readonly id: string;
  readonly verdict: Verdict | null;
}

/** Removes a decision from its primary. REQUIRES: the finish of each of its keys has returned. */
export interface Forget {
  readonly step: "forget";
  readonly id: string;
}

/** Makes sure, at its primary, that an attempt does not commit from now on. */
export interface Abort {
  readonly step: "abort";
  readonly attempt: Attempt;
}

export type Step = Lock | Commit | Reject | Finish | Forget | Abort;

/** Another attempt has an intent on the key. Nothing was changed, and no receipt was left. */
export interface Locked {
  readonly status: "locked";
  readonly holder: Holder;
}

/**
 * The attempt will not commit from now on, so its intents may be dropped. It may have committed earlier, and have been
 * finished and forgotten. A new attempt needs a stamp above `fence`.
 */
export interface Aborted {
  readonly status: "aborted";
  readonly fence: number;
}

/**
 * After any of these but `locked`, the attempt's intents may be dropped, unless `decision` is the attempt's own. Only
 * `committed` and `rejected` are results of the request: the others say nothing about its other commits.
 */
export type CommitResult =
  /** `decision` may be that of an earlier attempt. It is null if no key is left to finish. */
  | { readonly status: "committed"; readonly revision: number; readonly decision: Decision | null }
  | { readonly status: "rejected"; readonly index: number; readonly failure: OperationFailure }
  | { readonly status: "refused"; readonly refusal: CommitRefusal }
  | Aborted
  | Locked;

export type CommitRefusal = LedgerRefusal | { readonly status: "too-many-decisions" };

export interface StepResults {
  readonly lock:
    | { readonly status: "held"; readonly revision: number }
    | { readonly status: "failed"; readonly failure: OperationFailure }
    | Locked;
  readonly commit: CommitResult;
  /** Never `aborted` or `locked`. */
  readonly reject: CommitResult;
  readonly finish: { readonly status: "done" };
  readonly forget: { readonly status: "done" };
  readonly abort: Aborted | { readonly status: "too-late"; readonly decision: Decision };
}

export type StepResult<S extends Step = Step> = StepResults[S["step"]];
