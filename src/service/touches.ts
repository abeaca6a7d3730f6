/** Touches that may be needless, and writes that ignore touches (docs/internals/atomic.md#touches). */
import { hasClusterVersion } from "../cluster/members/new-features.ts";
import { etagOfRevision } from "../core/atomic/revision.ts";
import { hasLifetimeLeft } from "../core/atomic/touches.ts";
import type { TouchTerms } from "../core/atomic/writes.ts";
import type { ChangeOutcome, ChangeRequest, GetFound } from "../replication/replica/requests.ts";
import type { TouchFields, WriteFields } from "./inputs.ts";
import type { ServiceParts } from "./parts.ts";
import { atomicConditionsHold, defer } from "./receipts.ts";
import { NOT_ADMITTED, Refusal } from "./refusal.ts";
import type { KeyTarget } from "./targets.ts";

export interface Sent {
  readonly done: ChangeOutcome;
  /** The read that made a write needless, if there was one. */
  readonly found?: GetFound;
}

/**
 * Runs a touch with `ifTtlBelow`. A read takes one round trip from any node, whereas a write must go to the key's
 * writer, and stores a receipt. So only a touch that the read shows to be needed is sent, and judged again there.
 * @throws Refusal
 */
export async function touchIfNeeded(
  parts: ServiceParts,
  request: ChangeRequest,
  ifTtlBelowMs: number,
  fields: WriteFields,
): Promise<Sent> {
  const { env, membership, store } = parts;
  const mayJudgeAtWriter = hasClusterVersion(membership, 9);
  // A caller's own idempotency key promises that a repeat gets the same result, which takes a receipt.
  const needsReceipt = (fields.idempotencyKey ?? null) !== null && !fields.writeId;
  if (needsReceipt && mayJudgeAtWriter)
    return { done: await parts.resentAdds.change(request, fields) };
  const dueMs = env.clock.monotonicMs() + request.timeoutMs;
  const found = await store.get(request);
  if (found.status !== "ok") return { done: found };
  const done = resultWithoutWrite(request, found, ifTtlBelowMs, parts.nowForStartMs());
  if (done !== null) return { done, found };
  const timeoutMs = Math.floor(dueMs - env.clock.monotonicMs());
  if (timeoutMs <= 0) throw NOT_ADMITTED;
  const change = mayJudgeAtWriter ? request.change : withoutThreshold(request.change);
  return { done: await parts.resentAdds.change({ ...request, change, timeoutMs }, fields) };
}

/** Null if the touch must be sent. That includes a failed condition, which its own earlier attempt may have caused. */
function resultWithoutWrite(
  request: ChangeRequest,
  { chosen: [value], acks }: GetFound,
  ifTtlBelowMs: number,
  nowMs: number,
): ChangeOutcome | null {
  if (value === undefined)
    return atomicConditionsHold(request, null) ? { status: "absent", acks } : null;
  const { stamp: revision, expiresAtMs } = value;
  const etag = etagOfRevision(revision);
  if (!atomicConditionsHold(request, etag) || !hasLifetimeLeft(value, ifTtlBelowMs, nowMs))
    return null;
  return { status: "touched", revision, etag, expiresAtMs, acks };
}

function withoutThreshold(change: ChangeRequest["change"]): ChangeRequest["change"] {
  return change.op === "touch" ? { op: "touch", expiresAtMs: change.expiresAtMs } : change;
}

/** Undefined for a write that has neither field. Defers a refusal while older nodes may have to apply it. */
export function touchTermsOf(
  { membership }: Pick<ServiceParts, "membership">,
  target: KeyTarget,
  { ignoreTouches, keepTtl }: TouchFields,
): TouchTerms | undefined {
  if (!(ignoreTouches || keepTtl)) return undefined;
  if (!hasClusterVersion(membership, 9)) {
    const detail =
      "ignoreTouches and keepTtl need cluster version 9, which comes once every member runs 0.9.0 or later. Nothing was stored";
    defer(target, new Refusal("members_too_old", detail));
  }
  return { areIgnored: ignoreTouches === true, keepsTtl: keepTtl === true };
}
