/** How wide a session's get must read, and which nodes hold what it finds (docs/internals/sessions.md). */
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { movedOf } from "../../core/layout/layout.ts";
import type { ShardOwners } from "../../core/layout/shard-owners.ts";
import { descends } from "../../core/records/context.ts";
import { minimumOf, type SessionDemand } from "../../core/records/session.ts";
import type { Holders } from "../../core/records/session-evictions.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { GetOutcome } from "../replica/requests.ts";
import type { Plan } from "../routing/plan.ts";
import type { Route } from "../routing/route.ts";

/** Where the writes that the session no longer names must be looked for. Null if its minimum says everything. */
export function searchOf(session: SessionDemand | null, { layout }: Route): Holders | null {
  if (session?.evicted === undefined) return session?.needsMajority === true ? "majority" : null;
  const { holders, moved } = session.evicted;
  return holders === "owner" && moved !== movedOf(layout.document) ? "any" : holders;
}

/** Raises the quorum until it includes one of the holders. Returns `plan` itself if it already does. */
export function widened(plan: Plan, search: Holders | null): Plan {
  if (search === null) return plan;
  const { requirement } = plan;
  const { length } = requirement.owners;
  const needed = search === "majority" ? majorityOf(length) : length;
  const wider = requirement.needed >= needed ? requirement : { ...requirement, needed };
  if (wider === requirement && !plan.sloppy) return plan;
  return { route: plan.route, requirement: wider, sloppy: false, isWidened: true };
}

/** What a get knows of the copies of its key. */
export interface Copies {
  /** Includes the responses that have arrived since the repair began, which may have newer siblings. */
  readonly heard: ReadonlyMap<NodeId, ReadResponse>;
  /** The record of the repair, and the nodes that have acknowledged it. */
  readonly sent: CausalRecord | null;
  readonly repaired: ReadonlySet<NodeId>;
}

/** Adds to a session's result which nodes hold all of its siblings. `copies` is null without a session. */
export function withHolders(found: GetOutcome, route: Route, copies: Copies | null): GetOutcome {
  if (copies === null || found.status !== "ok" || found.record === null) return found;
  const { dots } = minimumOf(found.record);
  const hasAll = (record: CausalRecord | null): boolean =>
    record !== null && descends(record.context, dots);
  const nodes = new Set(hasAll(copies.sent) ? copies.repaired : []);
  for (const [node, { record, counts }] of copies.heard) {
    if (counts && hasAll(record)) nodes.add(node);
  }
  return { ...found, holders: holdersAmong(route.owners, nodes) };
}

function holdersAmong({ reads, writes }: ShardOwners, nodes: ReadonlySet<NodeId>): Holders {
  const count = (set: readonly NodeId[]): number => set.filter((node) => nodes.has(node)).length;
  if (writes.every((set) => count(set) >= majorityOf(set.length))) return "majority";
  return count(reads) > 0 ? "owner" : "any";
}
