/** Wires up tombstone garbage collection: this node's reaper and the handlers for the reapers of its peers. */
import type { MessageHandlers } from "../../cluster/peers/wire/peer-channel.ts";
import { CONTEXT_ENTRIES_COMPACT, REAP_ROUND_KEYS } from "../../core/base/limits.ts";
import type { MachineClock } from "../../env/clock.ts";
import type { Worker } from "../../env/worker.ts";
import { QUARANTINE_SIDE_TABLE, RESTORED_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { Guard } from "../messages/declaration.ts";
import type { SyncHorizons } from "../replica/context.ts";
import { GoneNamespaces } from "./gone-namespaces.ts";
import { syncHorizons } from "./horizon-exchange.ts";
import { Horizons } from "./horizons.ts";
import { QuietTracker } from "./quiet-tracker.ts";
import { type Reaping, Removals } from "./reap-acts.ts";
import { reapHandlers } from "./reap-service.ts";
import { Reaper, type ReaperStatus } from "./reaper.ts";
import { RestoredWorker, restoredHandlers } from "./restored.ts";
import { Retention } from "./retention.ts";
import { TakenValues } from "./taken-values.ts";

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
  r: Reaping["r"],
  clock: MachineClock,
  graceMs: number,
  contextEntriesMax = CONTEXT_ENTRIES_COMPACT,
  roundKeys = REAP_ROUND_KEYS,
): ReapingParts {
  const quiet = new QuietTracker(r.store, r.env.hasher, clock, r.lifeMs);
  const horizons = new Horizons(r.store.meta);
  const retention = new Retention(r, graceMs);
  const reaping: Reaping = { r, quiet, retention, graceMs, horizons, contextEntriesMax, roundKeys };
  const removals = new Removals(reaping);
  const handlers = (guard: Guard) => [
    ...reapHandlers(reaping, removals, guard),
    ...restoredHandlers(r, horizons, guard),
  ];
  const gone = new GoneNamespaces(reaping);
  const reaper = new Reaper(reaping, removals, () => gone.checkAgain());
  const view = (): ReapingView => ({
    ...reaper.status(),
    restoredRows: r.store.sideTableUsage().get(RESTORED_SIDE_TABLE)?.rows ?? 0,
    quarantinedRows: r.store.sideTableUsage().get(QUARANTINE_SIDE_TABLE)?.rows ?? 0,
  });
  const workers = [
    reaper,
    ...reaper.runners,
    gone,
    new RestoredWorker(r),
    new TakenValues(reaping),
  ];
  const sync: SyncHorizons = (layout, peer) => syncHorizons(reaping, layout, peer);
  return { reaping, reaper, workers, handlers, view, syncHorizons: sync };
}
