/** What each step of a transaction does to one key (docs/internals/transactions.md). */
import { DECISIONS_BYTES_MAX, DECISIONS_MAX, MARKS_MAX } from "../base/limits.ts";
import type { Attempt, Decision } from "../intents/attempt.ts";
import { isAborted, withMark } from "../intents/traces.ts";
import { decisionsBytes } from "../intents/traces-codec.ts";
import type { Ledger } from "./ledger.ts";
import type { Effect } from "./ledger-codec.ts";
import type { Register } from "./register.ts";
import type {
  Abort,
  Aborted,
  Commit,
  CommitRefusal,
  CommitResult,
  Finish,
  Forget,
  Lock,
  Locked,
  Reject,
  Step,
  StepResult,
} from "./steps.ts";

/** A key while a batch is applied. */
interface KeyState {
  readonly register: Register;
  readonly ledger: Ledger;
}

const DONE = { status: "done" } as const;

export function applyStep(key: KeyState, step: Step): StepResult {
  switch (step.step) {
    case "lock":
      return lock(key, step);
    case "commit":
    case "reject":
      return decide(key, step);
    case "finish":
      return finish(key, step);
    case "forget":
      return forget(key, step);
    case "abort":
      return abort(key, step);
  }
}

/** The result for a write without a receipt. Null if the key has no intent. */
export function lockedBy({ traces: { intent } }: Ledger): Locked | null {
  return intent === null ? null : { status: "locked", holder: intent.holder };
}

/**
 * The value cannot change under the intent, so the revision that a lock returns is still above the key's at the finish.
 * It is also above the ballot, and so above every revision that the key had before it was reaped.
 */
function lock({ register, ledger }: KeyState, step: Lock): StepResult<Lock> {
  const { attempt, operation, progress } = step;
  const { intent } = ledger.traces;
  if (intent === null) {
    const staged = register.stage(operation);
    if ("status" in staged) return { status: "failed", failure: staged };
    ledger.update({ intent: { holder: { ...attempt, progress }, staged } });
  } else if (intent.holder.id !== attempt.id) {
    return { status: "locked", holder: intent.holder };
  } else if (progress > intent.holder.progress) {
    ledger.update({ intent: { ...intent, holder: { ...intent.holder, progress } } });
  }
  return { status: "held", revision: register.nextRevision };
}

/**
 * The coordinator drops its intents after every result but `locked` and its own decision. A late copy of the commit
 * would then store the primary alone. A new receipt shuts that copy out for longer than it can travel. Whatever else
 * has stopped the commit may be gone a moment later: an old receipt expires, and a full key gets space. So in all those
 * cases the attempt is marked.
 */
function decide(key: KeyState, step: Commit | Reject): CommitResult {
  const { ledger } = key;
  const { attempt } = step;
  // A decision outlives its receipt, and the fence may have passed its attempt.
  const own = decisionOf(ledger, attempt.id);
  if (own !== undefined) return { status: "committed", revision: own.revision, decision: own };
  let isNew = false;
  const apply = (): Effect => {
    isNew = true;
    if (step.step === "commit") return commit(key, step);
    return { status: "rejected", index: step.index, failure: step.failure };
  };
  const obstacle = step.step === "commit" ? obstacleTo(key, step) : null;
  const effect = ledger.once(step.retry, apply, obstacle);
  switch (effect.status) {
    case "locked":
      return effect;
    case "aborted":
      return mark(ledger, attempt);
    case "written":
    case "rejected":
      if (!isNew) mark(ledger, attempt);
      return effect.status === "written" ? committed(ledger, effect.revision) : effect;
    default:
      mark(ledger, attempt);
      return { status: "refused", refusal: refusalOf(effect, ledger) };
  }
}

type Obstacle = Locked | { readonly status: "aborted" } | { readonly status: "too-many-decisions" };

/** Why a commit without a receipt cannot be applied. Null if it can. */
function obstacleTo(key: KeyState, step: Commit): Obstacle | null {
  const { ledger } = key;
  if (isAborted(ledger.traces, step.attempt)) return { status: "aborted" };
  return lockedBy(ledger) ?? (hasSpaceFor(key, step) ? null : { status: "too-many-decisions" });
}

function hasSpaceFor({ register, ledger }: KeyState, step: Commit): boolean {
  if (step.keys.length === 0) return true;
  const decisions = [...ledger.traces.decisions, decisionFor(register, step)];
  const { decisionsMax = DECISIONS_MAX } = ledger.limits;
  return decisions.length <= decisionsMax && decisionsBytes(decisions) <= DECISIONS_BYTES_MAX;
}

function decisionFor(register: Register, { attempt, keys, revision }: Commit): Decision {
  const { nextRevision, startMs } = register;
  return { id: attempt.id, revision: Math.max(nextRevision, revision), startMs, keys };
}

function commit({ register, ledger }: KeyState, step: Commit): Effect {
  const staged = register.stage(step.operation);
  if ("status" in staged) return { status: "rejected", index: step.index, failure: staged };
  const decision = decisionFor(register, step);
  register.store(staged, decision);
  if (step.keys.length > 0) ledger.update({ decisions: [...ledger.traces.decisions, decision] });
  return { status: "written", revision: decision.revision };
}

/** No two changes of a key have the same revision, so a receipt's revision names its decision. */
function committed({ traces }: Ledger, revision: number): CommitResult {
  const decision = traces.decisions.find((one) => one.revision === revision) ?? null;
  return { status: "committed", revision, decision };
}

function refusalOf(effect: Effect | CommitRefusal, ledger: Ledger): CommitRefusal {
  switch (effect.status) {
    case "receipt-dropped":
    case "sequence-outdated":
    case "too-many-lanes":
    case "too-many-decisions":
      return effect;
    case "taken-and-dropped":
      return { status: "receipt-dropped", horizonMs: ledger.newestIssuedMs };
    default:
      // Or the receipt is that of another kind of operation, although the digests are equal.
      return { status: "idempotency-mismatch" };
  }
}

function finish({ register, ledger }: KeyState, { id, verdict }: Finish): StepResult<Finish> {
  const { intent } = ledger.traces;
  if (intent === null || intent.holder.id !== id) return DONE;
  ledger.update({ intent: null });
  // A late copy of the lock may have made a second intent, after the first was finished.
  if (verdict !== null && register.value.stamp < verdict.revision) {
    register.store(intent.staged, verdict);
  }
  return DONE;
}

function forget({ ledger }: KeyState, { id }: Forget): StepResult<Forget> {
  if (decisionOf(ledger, id) === undefined) return DONE;
  ledger.update({ decisions: ledger.traces.decisions.filter((one) => one.id !== id) });
  return DONE;
}

function abort({ ledger }: KeyState, { attempt }: Abort): StepResult<Abort> {
  const decision = decisionOf(ledger, attempt.id);
  return decision === undefined ? mark(ledger, attempt) : { status: "too-late", decision };
}

/** Writes even if the attempt was aborted before: the reaper must not find the ledger quiet while the attempt lives. */
function mark(ledger: Ledger, attempt: Attempt): Aborted {
  const { marksMax = MARKS_MAX } = ledger.limits;
  ledger.update(withMark(ledger.traces, attempt, marksMax));
  return { status: "aborted", fence: ledger.traces.fence };
}

function decisionOf({ traces }: Ledger, id: string): Decision | undefined {
  return traces.decisions.find((one) => one.id === id);
}
