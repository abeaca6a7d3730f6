/** What the service returns, besides a Refusal. A `session` is the request's session including this operation. */

import type { ChangeResult } from "../core/atomic/operations.ts";
import { etagOfRevision } from "../core/atomic/revision.ts";
import { CLOCK_AHEAD_MAX_MS } from "../core/base/limits.ts";
import type { AckCounts } from "../core/layout/quorum.ts";
import { afterRead, afterWrite, type Session } from "../core/records/session.ts";
import { isStillMissing } from "../core/records/still-missing.ts";
import type { Context } from "../core/records/version.ts";
import type {
  ChangeOutcome,
  ChangeRequest,
  Failure,
  GetFound,
  GetOutcome,
  PutDone,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import type { TransactOutcome } from "../replication/replica/transaction-requests.ts";
import type { AuditLog } from "./audit.ts";
import type { ServiceParts } from "./parts.ts";
import { atomicConditionsHold } from "./receipts.ts";
import { quotaWasExceeded, type Refusal, refusalOfFailure } from "./refusal.ts";
import type { Sealer } from "./sealer.ts";
import { holdersOfWrite, isRingStill } from "./session-holders.ts";
import { closedMeanwhile, type KeyTarget } from "./targets.ts";

/** The revision in the context of an atomic key that has no value, for whatever reason. */
const SEEN_ABSENT = 0;

/** The context of a read that found no record. A write with it replaces nothing. */
const SEEN_NOTHING = { entries: [], newestStamp: 0 } as const;

export interface Read {
  readonly kind: "read";
  readonly target: KeyTarget;
  /** `found.chosen` is empty when the key has no value. */
  readonly found: GetFound;
  readonly session: Session | null;
  /** Only for a get that allowed a stale result: what it allowed, and the age as in AgedOutcome. */
  readonly stale?: { readonly seconds: number; readonly ageMs: number | null };
}

export interface Written {
  readonly kind: "written";
  readonly target: KeyTarget;
  readonly deleted: boolean;
  readonly done: PutDone;
  readonly session: Session | null;
}

/** The result of an add, a touch or a take. */
export interface Changed {
  readonly kind: "changed";
  readonly target: KeyTarget;
  readonly done: ChangeResult & { readonly acks: AckCounts };
  readonly session: Session | null;
}

export interface ConditionFailed extends Pick<PutRequest, "ifMatch" | "ifNoneMatch"> {
  readonly kind: "condition-failed";
  /** The key's current tag; null when it has no value. */
  readonly etag: string | null;
  /** The key is atomic, and has changed since the request's context was issued. */
  readonly isContextOutdated?: boolean;
}

export type ReadOutcome = Read | Refusal;
export type WriteOutcome = Written | ConditionFailed | Refusal;
export type ChangedOutcome = Changed | ConditionFailed | Refusal;

export function readOutcome(
  parts: ServiceParts,
  target: KeyTarget,
  before: Session | null,
  found: GetOutcome,
): ReadOutcome {
  const closed = closedMeanwhile(parts.membership, target.entry, target.operation.permit, false);
  if (closed !== null) return closed;
  if (found.status !== "ok") return refusalOfFailure(found, target.entry.name);
  if (before === null || target.entry.kind === "atomic") {
    return { kind: "read", target, found, session: before };
  }
  const nowMs = parts.sealer.sessionNowMs();
  // Only a confirmed clock may record an expiry in the session. A clock that is hours ahead would make the session's
  // next writes win over all others for hours.
  const confirmedMs = parts.confirmedWallMs();
  const expiryNowMs =
    confirmedMs === null ? 0 : Math.min(parts.nowForExpiryMs(), confirmedMs + CLOCK_AHEAD_MAX_MS);
  const { record, holders } = found;
  const session = afterRead(before, target.key.hash, record, nowMs, expiryNowMs, holders);
  return { kind: "read", target, found, session };
}

/** Every put and delete must end here before its client gets a response: this evicts its key from the stale cache. */
export function writeOutcome(
  { audit, membership, sealer, staleCache }: ServiceParts,
  target: KeyTarget,
  before: Session | null,
  request: PutRequest,
  done: PutOutcome,
): WriteOutcome {
  // Also after a failure: the write may be stored all the same, or its condition has shown that the key has changed.
  staleCache.evict(target.key);
  if (target.settings.auditWrites) auditWrite(audit, target, done);
  const closed = closedMeanwhile(membership, target.entry, target.operation.permit, true);
  if (closed !== null) return closed;
  if (done.status !== "ok") return failedWrite(target, request, done);
  const { deleted, expiresAtMs } = request.content;
  if (before === null || target.entry.kind === "atomic" || done.stamp === 0) {
    return { kind: "written", target, deleted, done, session: before };
  }
  const context = done.context?.entries ?? null;
  const isStill = isRingStill(membership.layout()?.document, before);
  const holders = holdersOfWrite(request.consistency, done.acks, isStill);
  const written = { dot: done.dot, stamp: done.stamp, deleted, expiresAtMs, context, holders };
  const session = afterWrite(before, target.key.hash, written, sealer.sessionNowMs());
  return { kind: "written", target, deleted, done, session };
}

/** As `writeOutcome`, for an add, a touch or a take. */
export function changeOutcome(
  { audit, membership, sealer, staleCache }: ServiceParts,
  target: KeyTarget,
  before: Session | null,
  request: ChangeRequest,
  done: ChangeOutcome,
): ChangedOutcome {
  staleCache.evict(target.key);
  if (target.settings.auditWrites) auditWrite(audit, target, done);
  const closed = closedMeanwhile(membership, target.entry, target.operation.permit, true);
  if (closed !== null) return closed;
  if (before !== null && done.status === "added" && done.share !== undefined) {
    const isStill = isRingStill(membership.layout()?.document, before);
    const holders = holdersOfWrite(request.consistency, done.acks, isStill);
    const { share, expiresAtMs } = done;
    const written = { ...share, deleted: false, expiresAtMs, context: null, holders };
    const session = afterWrite(before, target.key.hash, written, sealer.sessionNowMs());
    return { kind: "changed", target, done, session };
  }
  switch (done.status) {
    case "added":
    case "touched":
    case "taken":
    case "absent":
      return { kind: "changed", target, done, session: before };
    default:
      return failedWrite(target, request, done);
  }
}

const DONE: ReadonlySet<string> = new Set([
  "ok",
  "added",
  "touched",
  "taken",
  "absent",
  "committed",
]);

export function auditWrite(
  audit: AuditLog,
  { entry, operation }: KeyTarget,
  done: PutOutcome | ChangeOutcome | TransactOutcome,
  more?: { readonly transaction: true },
): void {
  const { kind, key, permit, client } = operation;
  const isUnknown = done.status === "quorum-not-reached" && done.indeterminate;
  const failure = isUnknown ? "unknown" : "refused";
  const outcome = DONE.has(done.status) ? "ok" : failure;
  const event = { action: `key.${kind}`, target: entry.name, tokenId: permit.id, key };
  audit.record({ ...event, ...more, outcome, address: null, ...client.remote?.() });
}

export function failedWrite(
  { entry }: KeyTarget,
  request: Pick<PutRequest, "context" | "ifMatch" | "ifNoneMatch" | "retry">,
  failure: Failure,
): ConditionFailed | Refusal {
  if (failure.status !== "precondition-failed")
    return refusalOfFailure(failure, entry.name, entry.kind, request.retry?.issuedMs);
  const { etag } = failure;
  const { context, ifMatch, ifNoneMatch, retry } = request;
  const failed = { kind: "condition-failed", etag, ifMatch, ifNoneMatch } as const;
  // The tag of a missing key does not tell whether this condition holds.
  if (isStillMissing(ifMatch)) return failed;
  // The condition that failed was not the client's, but the one by which the quota refused an earlier attempt.
  if (retry !== undefined && atomicConditionsHold(request, etag))
    return quotaWasExceeded(entry.name);
  if (entry.kind !== "atomic" || context === null) return failed;
  const seen = context.newestStamp === SEEN_ABSENT ? null : etagOfRevision(context.newestStamp);
  return { ...failed, isContextOutdated: seen !== etag };
}

/**
 * The sealed causal context that goes with an outcome; null for none. For an atomic key it holds only the revision that
 * the client has seen, and acts as a condition. A counter has none.
 */
export function contextAfter(sealer: Sealer, outcome: Read | Written | Changed): string | null {
  const { key, entry } = outcome.target;
  if (entry.kind === "counters") return null;
  if (entry.kind === "atomic")
    return sealer.ofContext(key, {
      entries: tombstoneSeen(outcome),
      newestStamp: revisionSeen(outcome),
    });
  if (outcome.kind === "read") {
    const { record } = outcome.found;
    // A write without a context is blind, and would replace what was written since this read.
    return record === null ? sealer.ofContext(key, SEEN_NOTHING) : sealer.ofRecord(key, record);
  }
  if (outcome.kind === "changed" || outcome.done.context === null) return null;
  return sealer.ofContext(key, outcome.done.context, [outcome.done.dot]);
}

/** The revision of the tombstone that a get of an atomic key has found. Only `If-Match: "missing"` asks for it. */
function tombstoneSeen(outcome: Read | Written | Changed): Context {
  const found = outcome.kind === "read" ? outcome.found.record?.siblings[0] : undefined;
  return found?.deleted ? [{ ...found.dot, counter: found.stamp }] : [];
}

function revisionSeen(outcome: Read | Written | Changed): number {
  switch (outcome.kind) {
    case "read":
      return outcome.found.chosen[0]?.stamp ?? SEEN_ABSENT;
    case "written":
      return outcome.deleted ? SEEN_ABSENT : outcome.done.stamp;
    case "changed": {
      const { done } = outcome;
      return done.status === "added" || done.status === "touched" ? done.revision : SEEN_ABSENT;
    }
  }
}
