/** The decisions of a transaction's coordinator (docs/internals/transactions.md). */
import type { OperationFailure } from "../atomic/operations.ts";
import type { KeyOperation, StepResults } from "../atomic/steps.ts";
import { assert } from "../base/assert.ts";
import type { Attempt, Holder } from "../intents/attempt.ts";

/** When a request arrived. It decides who waits, and all attempts of the request have the same. */
export type Age = Pick<Attempt, "arrivedMs" | "rank">;

/**
 * Rule 2: the index of the operation whose key decides the transaction. That key takes no lock, so an add is
 * preferred: it is the likeliest to be shared. REQUIRES: one operation is not a check.
 */
export function primaryOf(operations: readonly Pick<KeyOperation, "change">[]): number {
  const add = operations.findIndex(({ change }) => change.op === "add");
  const index = add >= 0 ? add : operations.findIndex(({ change }) => change.op !== "check");
  assert(index >= 0, "a transaction must write a key");
  return index;
}

/** Rule 9, wait-die (Rosenkrantz, Stearns and Lewis 1978): only the older request waits, so waits form no cycle. */
export function mayWait(own: Age, holder: Age): boolean {
  if (own.arrivedMs !== holder.arrivedMs) return own.arrivedMs < holder.arrivedMs;
  return own.rank < holder.rank;
}

/** What a key has responded. `index` is that of its operation. */
export interface LockResponse {
  readonly index: number;
  readonly result: StepResults["lock"];
}

export type LockJudgement =
  | { readonly next: "commit" }
  | { readonly next: "reject"; readonly index: number; readonly failure: OperationFailure }
  | { readonly next: "give-way"; readonly index: number; readonly holder: Holder }
  | { readonly next: "wait"; readonly index: number; readonly holder: Holder };

/** Rules 3 and 9: what an attempt does after a round of locks. A failed check ends it, whoever holds the other keys. */
export function judgeLocks(own: Age, responses: readonly LockResponse[]): LockJudgement {
  const blockers: { readonly index: number; readonly holder: Holder }[] = [];
  for (const { index, result } of responses) {
    if (result.status === "failed") return { next: "reject", index, failure: result.failure };
    if (result.status === "locked") blockers.push({ index, holder: result.holder });
  }
  const older = blockers.find(({ holder }) => !mayWait(own, holder));
  if (older !== undefined) return { next: "give-way", ...older };
  const [younger] = blockers;
  return younger === undefined ? { next: "commit" } : { next: "wait", ...younger };
}
