import type { OtherProcess } from "../../cluster/members/identity.ts";
import { RESTORED_MARK, RESTORED_META } from "../../storage/contract/meta-names.ts";
import type { Needs } from "../replica/context.ts";

type Deps = Needs<"actors" | "counters" | "rebuild" | "store">;

/**
 * Marks a database that lacks writes acknowledged in its name. It may predate a delete that has been reaped, and even a
 * rebuilding node's rows join every merge, so they could resurrect the value. The next open therefore holds them back
 * like a restored backup. The process must not show them until it exits. `also` stores whatever else must be durable
 * before the new actor hides the evidence. @throws DiskFullError
 */
export function setApart(r: Deps, also: () => void): void {
  const { store, actors, rebuild, counters } = r;
  store.meta.set(RESTORED_META, new Uint8Array([RESTORED_MARK]));
  rebuild.begin();
  also();
  store.renewActor();
  actors.renewed(store.actorId);
  counters.actorsRenewed++;
}

/** Sets the database apart because `other` runs, or ran, as this node. @throws DiskFullError */
export function giveWayTo(r: Deps & Needs<"gaps">, other: OtherProcess): void {
  setApart(r, () => {
    // A whole-cluster restore has given up all later states, of which a gateway that kept running may still tell.
    if (!r.gaps.isChecking) r.rebuild.outdated.set(other);
  });
}
