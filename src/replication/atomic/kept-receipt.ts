/**
 * Finds the receipt of a write that full disks have refused. A retry needs a round like any write, so it is refused
 * too, although its first attempt may have been stored before the disks filled.
 */
import type { AtomicWrite } from "../../core/atomic/apply.ts";
import type { RetryId } from "../../core/atomic/operations.ts";
import { etagOfRevision } from "../../core/atomic/revision.ts";
import type { Key } from "../../core/base/key.ts";
import { RECEIPT_LIFE_MS } from "../../core/base/limits.ts";
import type { Needs } from "../replica/context.ts";
import type { Committed } from "../replica/transaction-requests.ts";
import { indeterminate } from "./intent-wait.ts";
import type { Budget, Intents, Registers } from "./intents.ts";
import { type Decided, type JobFailure, lacksReceipt } from "./job.ts";

type Deps = Needs<"clock" | "env">;

interface Keys extends Pick<Registers, "run"> {
  readonly intents: Intents;
}

/** A key that has not changed for this long has no receipt of a change. Half of it is the margin for clocks. */
const CHANGED_WITHIN_MS = 2 * RECEIPT_LIFE_MS;

/**
 * Null if there is none, or the owners cannot tell. It sends a delete, which may use their reserve (reserve.ts). That
 * adds nothing to the key: it is dated behind every horizon, so it is refused unless it finds the receipt.
 */
export async function keptReceipt(
  r: Deps,
  keys: Keys,
  write: { readonly key: Key; readonly retry: RetryId },
  budget: Budget,
): Promise<Decided | null> {
  const { key, retry } = write;
  // Otherwise each refused key would take a row or a ledger from the reserve.
  const read = await keys.intents.read(key, budget);
  if (read.status !== "decided") return null;
  const { stamp } = read.result.value;
  if (stamp === 0 || stamp / 1000 < r.clock.nowForExpiryMs() - CHANGED_WITHIN_MS) return null;
  const operation: AtomicWrite = {
    change: { op: "delete" },
    ifMatch: { tags: [] },
    ifNoneMatch: null,
    seenRevision: null,
    retry: { ...retry, issuedMs: 0 },
    ttlMs: 0,
  };
  const timeoutMs = budget.dueMs - r.env.clock.monotonicMs();
  const isBulk = budget.isBulk === true;
  const outcome = await keys.run({ key, operation, timeoutMs, isBulk, hops: 0 });
  return outcome.status === "decided" && !lacksReceipt(outcome.result) ? outcome : null;
}

/** The same at a transaction's primary. As after any commit, success waits until all keys are finished. */
export async function keptCommit(
  r: Deps,
  keys: Keys,
  write: { readonly key: Key; readonly retry: RetryId },
  budget: Budget,
): Promise<Committed | JobFailure | null> {
  const { intents } = keys;
  const receipt = await keptReceipt(r, keys, write, budget);
  if (receipt?.result.status !== "written") return null;
  const { revision } = receipt.result;
  const read = await intents.read(write.key, budget);
  if (read.status !== "decided") return indeterminate(intents.r, write.key, read);
  const decision = read.result.pending?.decisions.find((one) => one.revision === revision);
  const unfinished = decision && (await intents.complete(write.key, decision, budget));
  if (unfinished) return indeterminate(intents.r, write.key, unfinished);
  return { status: "committed", revision, etag: etagOfRevision(revision), acks: receipt.acks };
}
