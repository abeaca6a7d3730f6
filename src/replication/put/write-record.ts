/** Writes a finished record, which needs no new dot, to the key's owners. Any node can, and may repeat it. */
import type { Key } from "../../core/base/key.ts";
import type { Consistency } from "../../core/layout/consistency.ts";
import type { AckCounts } from "../../core/layout/quorum.ts";
import { encodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import type { Replication } from "../replica/context.ts";
import type { Failure } from "../replica/requests.ts";
import { LATE } from "../replica/sweeper.ts";
import { type PutPlan, putPlanOf } from "../routing/plan.ts";
import { diskFull, noAcks } from "./put-outcomes.ts";
import { spread } from "./spread.ts";

/** REQUIRES: the record has siblings, and all their values. */
export async function writeRecord(
  r: Replication,
  request: { readonly key: Key; readonly consistency: Consistency; readonly sloppy: boolean },
  record: CausalRecord,
  deadlineMs: number,
): Promise<{ readonly status: "ok"; readonly acks: AckCounts } | Failure> {
  const { key } = request;
  const planNow = (): PutPlan | Failure =>
    r.membership.refusesWrites() ? { status: "not-formed" } : putPlanOf(r, request);
  const plan = planNow();
  if ("status" in plan) return plan;
  r.underWay.keep(record, deadlineMs);
  const head = encodeHead(record);
  if (plan.route.owners.all.includes(r.self)) {
    try {
      const durable = r.store.whenDurable(r.replica.merge(key, record, head).sequence);
      if ((await r.sweeper.until(deadlineMs, durable)) === LATE) return noAcks(plan, true);
    } catch (error) {
      return diskFull(r.self, error);
    }
  }
  // Only the request's quorum applies, not that of the put which made the sibling.
  const sibling = { ...(record.siblings[0] as Sibling), writeQuorum: 1, sloppy: true };
  const written = { record, head, sibling };
  const spreading = { keptFor: null, deadlineMs, durable: null };
  const { isWon, acks, needed } = await spread(r, key, written, plan, planNow, spreading);
  if (isWon) return { status: "ok", acks };
  return { status: "quorum-not-reached", acks, needed, indeterminate: true };
}
