/** Wires up tombstone garbage collection: this node's reaper and the handlers for the reapers of its peers. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { CONTEXT_ENTRIES_COMPACT } from "../../core/base/limits.ts";
import type { MachineClock } from "../../env/clock.ts";
import type { Worker } from "../../env/worker.ts";
import { QUARANTINE_SIDE_TABLE, RESTORED_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { Guard } from "../messages/declaration.ts";
import type { Needs, RowJudge, SyncHorizons } from "../replica/context.ts";
import { GoneNamespaces } from "./gone-namespaces.ts";
import { syncHorizons } from "./horizon-exchange.ts";
import { Horizons } from "./horizons.ts";
import { QuietTracker } from "./quiet-tracker.ts";
import type { Reaping } from "./reap-acts.ts";
import { reapHandlers } from "./reap-service.ts";
import { Reaper, type ReaperStatus } from "./reaper.ts";
import { RestoredWorker, restoredHandlers } from "./restored.ts";
import { Retention } from "./retention.ts";

type Deps = RowJudge &
  Needs<"actors" | "adoptRefusal" | "channel" | "lifeMs" | "rebuild" | "replica" | "time">;

/** For operators: the reaper's status and the remaining rows of a restored backup. */
export interface ReapingView extends ReaperStatus {
  /** Restored rows that wait for reports from other owners. Incomplete until all are in their side table. */
  readonly restoredRows: number;
  readonly quarantinedRows: number;
}

export interface ReapingParts {
  readonly view: () => ReapingView;
  readonly reaping: Reaping;
  readonly reaper: Reaper;
  readonly workers: readonly Worker[];
  readonly handlers: (guard: Guard) => MessageHandlers;
  /** For recovery: a lost database loses its horizons along with its rows. */
  readonly syncHorizons: SyncHorizons;
}

/** REQUIRES: the store has not been written since it was opened. `clock` must never overestimate a duration. */
export function createReaping(
  r: Deps,
  clock: MachineClock,
  graceMs: number,
  contextEntriesMax = CONTEXT_ENTRIES_COMPACT,
): ReapingParts {
  const quiet = new QuietTracker(r.store, r.env.hasher, clock, r.lifeMs);
  const horizons = new Horizons(r.store.meta);
  const retention = new Retention(r, graceMs);
  const reaping: Reaping = { r, quiet, retention, graceMs, horizons, contextEntriesMax };
  const handlers = (guard: Guard) => [
    ...reapHandlers(reaping, guard),
    ...restoredHandlers(r, horizons, guard),
  ];
  const gone = new GoneNamespaces(reaping);
  const reaper = new Reaper(reaping, () => gone.checkAgain());
  const view = (): ReapingView => {
    const usage = r.store.sideTableUsage();
    return {
      ...reaper.status(),
      restoredRows: usage.get(RESTORED_SIDE_TABLE)?.rows ?? 0,
      quarantinedRows: usage.get(QUARANTINE_SIDE_TABLE)?.rows ?? 0,
    };
  };
  const workers = [reaper, gone, new RestoredWorker(r)];
  const sync: SyncHorizons = (layout, peer) => syncHorizons(reaping, layout, peer);
  return { reaping, reaper, workers, handlers, view, syncHorizons: sync };
}
