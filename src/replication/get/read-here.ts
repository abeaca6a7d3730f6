/** The synchronous get of a key whose only owner is this node. Same result as Reader, at half the cost. */
import { resolve } from "../../core/records/conflict.ts";
import type { CausalRecord, Sibling } from "../../core/records/version.ts";
import type { Needs } from "../replica/context.ts";
import { sideRowsIfHints } from "../replica/hint-rows.ts";
import type { GetFound, GetRequest } from "../replica/requests.ts";
import { planOf } from "../routing/plan.ts";

type Deps = Needs<
  "clock" | "may" | "membership" | "peerTimes" | "region" | "replica" | "self" | "store"
>;

/** Null when Reader is needed: for other owners, a session, a rebuild, hints, or a row that is not durable yet. */
export function readHere(r: Deps, request: GetRequest): GetFound | null {
  if (request.session !== null || !r.may.showRows) return null;
  const plan = planOf(r, request);
  if ("status" in plan) return null;
  const { reads } = plan.route.owners;
  if (reads.length !== 1 || reads[0] !== r.self) return null;
  const stored = r.replica.read(request.key);
  if (stored.state === "unknown" || !r.store.isDurable(stored.sequence)) return null;
  if (
    !r.may.countForAllShards ||
    !r.may.countForRow(request.key) ||
    sideRowsIfHints(r.store, request.key).length > 0
  ) {
    return null;
  }
  const acks = { primary: 1, fallback: 0, of: 1 };
  if (stored.state !== "record") {
    const nothing = { record: null, chosen: [], liveSiblings: 0, deletedSiblings: 0 };
    return { status: "ok", ...nothing, acks };
  }
  const { record } = stored;
  const responses: readonly CausalRecord[] = [record];
  const nowMs = record.siblings.some(expires) ? r.clock.nowForExpiryMs() : 0;
  const resolved = resolve({ record, responses, owners: 1, policy: request.conflict, nowMs });
  return {
    status: "ok",
    record,
    chosen: resolved.chosen,
    liveSiblings: resolved.live,
    deletedSiblings: resolved.deletedOrExpired,
    acks,
  };
}

function expires(sibling: Sibling): boolean {
  return sibling.expiresAtMs !== 0;
}
