/** What the service returns, besides a Refusal. A `session` is the request's session including this operation. */
import { CLOCK_AHEAD_MAX_MS } from "../core/base/limits.ts";
import { afterRead, afterWrite, type Session } from "../core/records/session.ts";
import type {
  GetFound,
  GetOutcome,
  PutDone,
  PutOutcome,
  PutRequest,
} from "../replication/replica/requests.ts";
import type { ServiceParts } from "./deps.ts";
import { type Refusal, refusalOfFailure } from "./refusal.ts";
import type { KeyTarget } from "./targets.ts";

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

export interface ConditionFailed extends Pick<PutRequest, "ifMatch" | "ifNoneMatch"> {
  readonly kind: "condition-failed";
  /** The key's current tag; null when it has no value. */
  readonly etag: string | null;
}

export type ReadOutcome = Read | Refusal;
export type WriteOutcome = Written | ConditionFailed | Refusal;

export function readOutcome(
  parts: ServiceParts,
  target: KeyTarget,
  before: Session | null,
  found: GetOutcome,
): ReadOutcome {
  if (found.status !== "ok") return refusalOfFailure(found, target.entry.name);
  if (before === null) return { kind: "read", target, found, session: null };
  const nowMs = parts.sealer.sessionNowMs();
  // Only a confirmed clock may record an expiry in the session. A clock that is hours ahead would make the session's
  // next writes win over all others for hours.
  const confirmedMs = parts.confirmedWallMs();
  const expiryNowMs =
    confirmedMs === null ? 0 : Math.min(parts.nowForExpiryMs(), confirmedMs + CLOCK_AHEAD_MAX_MS);
  const session = afterRead(before, target.key.hash, found.record, nowMs, expiryNowMs);
  return { kind: "read", target, found, session };
}

/** Every write must end here before its client gets a response, because this evicts its key from the stale cache. */
export function writeOutcome(
  { sealer, staleCache }: ServiceParts,
  target: KeyTarget,
  before: Session | null,
  { content, ifMatch, ifNoneMatch }: PutRequest,
  done: PutOutcome,
): WriteOutcome {
  // Also after a failure: the write may be stored all the same, or its condition has shown that the key has changed.
  staleCache.evict(target.key);
  if (done.status === "precondition-failed") {
    return { kind: "condition-failed", etag: done.etag, ifMatch, ifNoneMatch };
  }
  if (done.status !== "ok") return refusalOfFailure(done, target.entry.name);
  const { deleted, expiresAtMs } = content;
  if (before === null) return { kind: "written", target, deleted, done, session: null };
  const context = done.context?.entries ?? null;
  const written = { dot: done.dot, stamp: done.stamp, deleted, expiresAtMs, context };
  const session = afterWrite(before, target.key.hash, written, sealer.sessionNowMs());
  return { kind: "written", target, deleted, done, session };
}
