/** The steps of transactions and their results in the message pass (docs/internals/protocol/atomic-messages.md). */
import {
  count,
  exactBytes,
  int,
  list,
  nullable,
  struct,
  text,
  union,
} from "../../cluster/peers/wire/wire-struct.ts";
import type { OperationFailure } from "../../core/atomic/operations.ts";
import type { CommitRefusal, KeyOperation, Step } from "../../core/atomic/steps.ts";
import { DECISIONS_MAX, KEY_BYTES_MAX, TRANSACTION_KEYS_MAX } from "../../core/base/limits.ts";
import {
  ATTEMPT_ID_BYTES,
  type Attempt,
  type Decision,
  type Holder,
  type Pending,
  type Verdict,
} from "../../core/intents/attempt.ts";
import {
  ADD_REFUSALS,
  asByteString,
  CHANGES,
  CONDITIONS,
  LEDGER_REFUSALS,
  retry,
  touches,
} from "./forward-fields.ts";

const id = asByteString(exactBytes(ATTEMPT_ID_BYTES));
const index = int(0, TRANSACTION_KEYS_MAX - 1);
const keys = list(text(KEY_BYTES_MAX), TRANSACTION_KEYS_MAX - 1);
const ATTEMPT = { id, stamp: count, arrivedMs: count, rank: count, primary: text(KEY_BYTES_MAX) };
const VERDICT = { revision: count, startMs: count };

const attempt = struct<Attempt>(ATTEMPT);
const holder = struct<Holder>({ ...ATTEMPT, progress: count });
const decision = struct<Decision>({ id, ...VERDICT, keys });

export const operation = struct<KeyOperation>({
  change: union<"op", KeyOperation["change"]>("op", { ...CHANGES, check: {} }),
  ...CONDITIONS,
  ttlMs: count,
  touches,
});

const failure = union<"status", OperationFailure>("status", {
  "precondition-failed": { revision: count },
  ...ADD_REFUSALS,
});

export const step = union<"step", Step>("step", {
  lock: { attempt, operation, progress: count },
  commit: { attempt, retry, operation, index, keys, revision: count },
  reject: { attempt, retry, index, failure },
  finish: { id, verdict: nullable(struct<Verdict>(VERDICT)) },
  forget: { id },
  abort: { attempt },
});

export const pending = struct<Pending>({
  holder: nullable(holder),
  decisions: list(decision, DECISIONS_MAX),
});

export const STEP_RESULTS = {
  held: { revision: count },
  failed: { failure },
  locked: { holder },
  committed: { revision: count, decision: nullable(decision) },
  rejected: { index, failure },
  refused: {
    refusal: union<"status", CommitRefusal>("status", {
      ...LEDGER_REFUSALS,
      "too-many-decisions": {},
    }),
  },
  aborted: { fence: count },
  "too-late": { decision },
  done: {},
};
