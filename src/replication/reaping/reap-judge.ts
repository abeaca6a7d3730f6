/** Decides whether this node agrees to reap a record. The check is repeated right before the removal. */

import { equalBytes } from "../../core/base/bytes.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { isReapable, isSettled, mayReturn, type ReapResponse } from "../../core/records/reap.ts";
import { QUARANTINE_SIDE_TABLE } from "../../storage/contract/side-tables.ts";
import type { Needs, RowJudge } from "../replica/context.ts";
import { routeOf } from "../routing/route.ts";
import type { QuietTracker } from "./quiet-tracker.ts";
import type { ReapItem } from "./reap-messages.ts";
import type { Retention } from "./retention.ts";

type Deps = RowJudge &
  Needs<"actors" | "adoptRefusal" | "channel" | "lifeMs" | "rebuild" | "replica" | "time">;

export interface Judge {
  readonly r: Deps;
  readonly quiet: QuietTracker;
  readonly retention: Retention;
  readonly graceMs: number;
}

/** Synchronous. An owner checks its row, and every member checks its side tables. */
export function judge(j: Judge, layout: ActiveLayout, item: ReapItem): ReapResponse {
  const { r, quiet } = j;
  const { key } = item;
  const route = routeOf(layout, key);
  if (route === undefined) return "different";
  // Some rows of a restored backup are not in their side table yet, and one of them may have this key.
  if (!r.may.reportRestored) return "aside";
  for (const found of r.store.sideRowsOf(key)) {
    // A quarantined row is never served or merged, so it cannot resurrect a value.
    if (found.sideTable === QUARANTINE_SIDE_TABLE) continue;
    if (found.state === "unknown" || mayReturn(found.record, item.stamp)) return "aside";
  }
  if (!quiet.isQuietKey(key)) return "unquiet";
  if (!r.may.countForRow(key)) return "unknown";
  const isOwner = route.owners.all.includes(r.self);
  const stored = r.store.read(key);
  if (stored.state !== "record") {
    if (stored.state === "unknown") return "unknown";
    return isOwner ? "different" : "agreed";
  }
  if (!isOwner) return mayReturn(stored.record, item.stamp) ? "aside" : "agreed";
  if (!r.may.countForShard(route)) return "unknown";
  const digest = r.store.digestOf(key);
  if (digest === null || !equalBytes(digest, item.digest)) return "different";
  if (!quiet.isQuietRow(stored.sequence)) return "unquiet";
  if (item.act === "reap" && !j.retention.hasHeld(route, stored.sequence)) return "unquiet";
  const nowMs = r.clock.nowForReapingMs();
  const isDue = item.act === "reap" ? isReapable : isSettled;
  return isDue(stored.record, nowMs, j.graceMs) ? "agreed" : "early";
}
