/** Builds the steps of transactions. */
import type { AtomicWrite } from "../../src/core/atomic/apply.ts";
import type {
  Abort,
  Commit,
  Finish,
  Forget,
  KeyOperation,
  Lock,
} from "../../src/core/atomic/steps.ts";
import { ATTEMPT_ID_BYTES, type Attempt } from "../../src/core/intents/attempt.ts";
import { retryOf, START_MS } from "./atomic-key.ts";

export function attemptOf(name: string, fields: Partial<Attempt> = {}): Attempt {
  const id = name.padEnd(ATTEMPT_ID_BYTES);
  return { id, stamp: START_MS, arrivedMs: START_MS, rank: 7, primary: "primary", ...fields };
}

/** REQUIRES: a transaction can make this change. */
export function operationOf(
  change: AtomicWrite["change"] | KeyOperation["change"],
  fields: Partial<KeyOperation> = {},
): KeyOperation {
  const plain = { ifMatch: null, ifNoneMatch: null, seenRevision: null, ttlMs: 0 };
  return { change: change as KeyOperation["change"], ...plain, ...fields };
}

export function lockOf(attempt: Attempt, operation: KeyOperation, progress = 0): Lock {
  return { step: "lock", attempt, operation, progress };
}

/** Without a `retry`, in a lane of its own. */
export function commitOf(
  attempt: Attempt,
  operation: KeyOperation,
  fields: Partial<Commit> = {},
): Commit {
  const rest = { retry: retryOf(), index: 0, keys: ["other"], revision: 0, ...fields };
  return { step: "commit", attempt, operation, ...rest };
}

/** Without a revision, it drops the intent. */
export function finishOf({ id }: Attempt, revision?: number, startMs = START_MS): Finish {
  return { step: "finish", id, verdict: revision === undefined ? null : { revision, startMs } };
}

export function forgetOf({ id }: Attempt): Forget {
  return { step: "forget", id };
}

export function abortOf(attempt: Attempt): Abort {
  return { step: "abort", attempt };
}
