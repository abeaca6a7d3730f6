/** Writes a finished record, which needs no new dot, to the key's owners. Any node can, and may repeat it. */
import type { Key } from "../../core/base/key.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { hasLargeValue } from "../../core/records/large-value.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import type { Replication } from "../replica/context.ts";
import { LATE } from "../replica/deadlines.ts";
import type { Failure } from "../replica/requests.ts";
import { type PutPlan, putPlanOf } from "../routing/plan.ts";
import type { Sent } from "./fan-out.ts";
import { diskFull, noAcks } from "./put-outcomes.ts";
import { SharedWrites, type WrittenPut } from "./shared-writes.ts";
import { isAlone, spread } from "./spread.ts";

type Outcome = { readonly status: "ok"; readonly acks: AckCounts } | Failure;

interface RecordWrite extends WrittenPut {
  readonly request: Readonly<{ key: Key; consistency: Consistency; sloppy: boolean }>;
}

/** Records that are written through it in one turn share their messages. */
export type RecordRuns = SharedWrites<RecordWrite, Outcome>;

export function recordRuns(r: Replication): RecordRuns {
  return new SharedWrites<RecordWrite, Outcome>(r, {
    done: (_r, _request, _written, acks) => ({ status: "ok", acks }),
    alone: (write, sent) => sendAlone(r, write, sent),
  });
}

/** REQUIRES: the record has siblings, and all their values. */
export async function writeRecord(
  r: Replication,
  request: RecordWrite["request"],
  record: CausalRecord,
  deadlineMs: number,
  runs?: RecordRuns,
): Promise<Outcome> {
  const plan = planNow(r, request);
  if ("status" in plan) return plan;
  if (!r.may.acknowledge(plan.route)) return noAcks(plan, false);
  r.underWay.keep(record, deadlineMs);
  const head = encodeHead(record);
  // Only the request's quorum applies, not that of the put which made the sibling.
  const sibling = { ...(record.siblings[0] as Sibling), writeQuorum: 1, sloppy: true };
  try {
    const isOwner = plan.route.owners.all.includes(r.self);
    const sequence = isOwner ? r.replica.merge(request.key, record, head).sequence : 0;
    const write = { request, plan, written: { record, head, sibling, sequence }, deadlineMs };
    // As for a put, a nearly full disk commits first, so that it can still refuse the record.
    const mayShare = runs !== undefined && !hasLargeValue(record) && !(isOwner && r.store.isTight);
    return await (mayShare ? runs.add(write) : sendAlone(r, write, null));
  } catch (error) {
    return diskFull(r.self, error);
  }
}

function planNow(r: Replication, request: RecordWrite["request"]): PutPlan | Failure {
  return r.membership.refusesWrites() ? { status: "not-formed" } : putPlanOf(r, request);
}

/** Once the record has left, a full disk only costs this owner's ack. @throws DiskFullError if it has not */
async function sendAlone(r: Replication, write: RecordWrite, sent: Sent | null): Promise<Outcome> {
  const { request, plan, written, deadlineMs } = write;
  const hasLeft = sent !== null && !isAlone(r, plan.route);
  if (!hasLeft && written.sequence > 0) {
    const synced = await r.deadlines.until(deadlineMs, r.store.whenDurable(written.sequence));
    if (synced === LATE) return noAcks(plan, true);
  }
  const durable = hasLeft ? sent.durable : null;
  const spreading = { keptFor: null, deadlineMs, durable, ...(sent && { sent }) };
  const again = (): PutPlan | Failure => planNow(r, request);
  const { isWon, acks, needed } = await spread(r, request.key, written, plan, again, spreading);
  if (isWon) return { status: "ok", acks };
  return { status: "quorum-not-reached", acks, needed, indeterminate: true };
}
