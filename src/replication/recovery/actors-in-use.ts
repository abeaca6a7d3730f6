/** Tracks the actors that members write as. Compaction may drop context entries of other actors and older epochs. */

import type { ActorId } from "../../core/base/ids.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Worker } from "../../env/worker.ts";
import type { Needs } from "../replica/context.ts";
import { membersOf } from "../routing/storage-members.ts";
import { introduce } from "./introduction.ts";

type Deps = Needs<"actors" | "channel" | "env" | "membership" | "rebuild" | "self" | "store">;

const AGAIN_MS = 1_000;

/**
 * Exchanges actors with every member, once per start and again for each new generation. Unreachable members are
 * retried. This is how a rolled-back node learns that its peers know it under a higher generation. They ignore its acks
 * until it raises its own generation above that.
 */
export function introductions(r: Deps): Worker {
  return {
    name: "introductions",
    step: async () => {
      const layout = r.membership.layout();
      if (layout?.member(r.self) === undefined) return AGAIN_MS;
      const unmet = membersOf(layout, r.self).filter(
        (node) => !r.actors.isKnownTo(node) && r.membership.liveness(node) !== "down",
      );
      await Promise.all(unmet.map((node) => introduce(r, layout, node)));
      return AGAIN_MS;
    },
  };
}

/** Null until every member has been met: it may have changed its actor, so no context entry may be dropped. */
export function actorsInUse(
  { actors, store, self }: Deps,
  layout: ActiveLayout,
): ReadonlySet<ActorId> | null {
  const book = new Map(actors.all());
  const inUse = new Set<ActorId>([store.actorId]);
  for (const node of membersOf(layout, self)) {
    const actor = book.get(node)?.actor;
    if (actor === undefined || !actors.isKnownTo(node)) return null;
    inUse.add(actor);
  }
  return inUse;
}
