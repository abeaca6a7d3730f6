/**
 * Finds the receipt of a write without leaving one (docs/internals/atomic.md#a-receipt-comes-before-a-refusal): for a
 * write that is invalid now, or that full disks have refused. Its first attempt may have been stored all the same.
 */
import type { AtomicWrite } from "../../core/atomic/apply.ts";
import type { RetryId } from "../../core/atomic/operations.ts";
import { etagOfRevision } from "../../core/atomic/revision.ts";
import type { Key } from "../../core/base/key.ts";
import { RECEIPT_LIFE_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";
import type { Committed } from "../replica/transaction-requests.ts";
import { indeterminate } from "./intent-wait.ts";
import type { Budget, Intents, Read, Registers } from "./intents.ts";
import { type Decided, type JobFailure, type JobOutcome, lacksReceipt } from "./job.ts";
import { NEVER_WRITTEN } from "./read.ts";

type Deps = Needs<"clock" | "env">;

interface Keys extends Pick<Registers, "run"> {
  readonly intents: Intents;
}

interface Write {
  readonly key: Key;
  readonly retry: RetryId;
}

/** What a lookup tells the service if it finds nothing. */
export const NO_RECEIPT = { status: "receipt-dropped", horizonMs: 0 } as const;

/** A key that has not changed for this long has no receipt of a change. Half of it is the margin for clocks. */
const CHANGED_WITHIN_MS = 2 * RECEIPT_LIFE_MS;

/** Dates a write behind every horizon, so that it is refused unless it finds its receipt. */
export function backdated(retry: RetryId): RetryId {
  return { ...retry, issuedMs: 0 };
}

/** Null if there is none. It gives no key a row. */
export async function keptReceipt(
  r: Deps,
  keys: Keys,
  write: Write,
  budget: Budget,
): Promise<JobOutcome | null> {
  const outcome = await lookUp(r, keys, write, budget, (read) => read !== NEVER_WRITTEN);
  // An earlier attempt may be stored at owners that did not respond.
  return outcome?.status === "quorum-not-reached" ? { ...outcome, indeterminate: true } : outcome;
}

/**
 * The same on full disks, and null also if the owners cannot tell. It asks only at a key that has changed recently.
 * Otherwise each refused key would take a ledger from the reserve.
 */
export async function keptInReserve(
  r: Deps,
  keys: Keys,
  write: Write,
  budget: Budget,
): Promise<Decided | null> {
  const hasChanged = ({ value: { stamp } }: Read): boolean =>
    stamp > 0 && stamp / 1000 >= r.clock.nowForExpiryMs() - CHANGED_WITHIN_MS;
  const outcome = await lookUp(r, keys, write, budget, hasChanged);
  return outcome?.status === "decided" ? outcome : null;
}

/** It sends a delete that cannot apply, because a delete may use the reserve of full owners (reserve.ts). */
async function lookUp(
  r: Deps,
  keys: Keys,
  { key, retry }: Write,
  budget: Budget,
  mayHaveReceipt: (read: Read) => boolean,
): Promise<JobOutcome | null> {
  const read = await keys.intents.read(key, budget);
  if (read.status !== "decided") return read;
  if (!mayHaveReceipt(read.result)) return null;
  const operation: AtomicWrite = {
    change: { op: "delete" },
    ifMatch: { tags: [] },
    ifNoneMatch: null,
    seenRevision: null,
    retry: backdated(retry),
    ttlMs: 0,
  };
  const timeoutMs = budget.dueMs - r.env.clock.monotonicMs();
  const isBulk = budget.isBulk === true;
  const outcome = await keys.run({ key, operation, timeoutMs, isBulk, hops: 0 });
  return outcome.status === "decided" && lacksReceipt(outcome.result) ? null : outcome;
}

/** Null unless the receipt is that of a commit. As after any commit, success waits until all keys are finished. */
export async function finishedCommit(
  intents: Intents,
  primary: Key,
  { result, acks }: Decided,
  budget: Budget,
): Promise<Committed | JobFailure | null> {
  if (result.status !== "written") return null;
  const { revision } = result;
  const read = await intents.read(primary, budget);
  if (read.status !== "decided") return indeterminate(intents.r, primary, read);
  const decision = read.result.pending?.decisions.find((one) => one.revision === revision);
  const unfinished = decision && (await intents.complete(primary, decision, budget));
  if (unfinished) return indeterminate(intents.r, primary, unfinished);
  return { status: "committed", revision, etag: etagOfRevision(revision), acks };
}
