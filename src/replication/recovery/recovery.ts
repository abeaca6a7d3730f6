/** Rebuilds a database that may have lost data by merging full scans of the other owners, one peer at a time. */

import { actorIdToHex, type NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import { type ActiveLayout, hasOwnersOf } from "../../core/layout/active-layout.ts";
import { completes } from "../../core/records/salvage.ts";
import type { Worker } from "../../env/worker.ts";
import type { ReadResponse } from "../messages/data-messages.ts";
import type { Needs, RecordMerge, SyncHorizons } from "../replica/context.ts";
import { othersOf, type Pulled } from "../replica/rebuild-state.ts";
import type { ShardSet } from "../replica/shard-set.ts";
import { type Route, routeOf } from "../routing/route.ts";
import { mergeShown } from "../values/merge-shown.ts";
import { introduce } from "./introduction.ts";
import { allOf, mergeRanges, readFrom } from "./recovery-scan.ts";

type Deps = RecordMerge & Needs<"actors" | "rebuild" | "refreshLayout" | "scheduler">;

const IDLE_MS = 1_000;
const AFTER_FAILURE_MS = 500;
/** Individual rows that one step recovers. */
const ROWS_AT_ONCE = 16;

/** The remainder of a peer's scan. The scan resumes there only if the other fields still apply. */
interface Unfinished {
  readonly left: readonly KeyRange[];
  readonly rebuilding: ShardSet;
  /** The generation under which the peer knew this node. */
  readonly generation: number;
  readonly layout: ActiveLayout;
}

interface ScanParts {
  readonly r: Deps;
  readonly unfinished: Map<NodeId, Unfinished>;
  readonly isStopping: () => boolean;
  readonly syncHorizons: SyncHorizons;
  readonly pullAll: PullAll;
}

/** Fetches the shards that this node shares with the peer in bulk. @throws DiskFullError */
type PullAll = (peer: NodeId) => Promise<Pulled>;

/** A step may last as long as full scans of all peers. Once `isStopping` is true, it ends at the next response. */
export function recoveryWorker(
  r: Deps,
  isStopping: () => boolean = () => false,
  syncHorizons: SyncHorizons = async () => true,
  pullAll: PullAll = async () => "pulled",
): Worker {
  let firstRow = 0;
  /** The losses that the current generation accounts for. -1 at first, since rows may have been lost before startup. */
  let losses = -1;
  const unfinished = new Map<NodeId, Unfinished>();
  return {
    name: "recovery",
    step: async () => {
      const layout = r.membership.layout();
      if (layout?.member(r.self) === undefined) return AFTER_FAILURE_MS;
      if (!r.rebuild.any && !r.rebuild.anyRow) return IDLE_MS;
      // Acks from before a loss must no longer count. Each peer learns the new generation before it is scanned.
      if (losses !== r.rebuild.losses) {
        r.actors.raise();
        losses = r.rebuild.losses;
      }
      const { rows } = r.rebuild;
      // Rotate through the rows, because the owners of some may be down for a long time.
      if (firstRow >= rows.length) firstRow = 0;
      for (const { key, lossNumber } of rows.slice(firstRow, firstRow + ROWS_AT_ONCE)) {
        if (isStopping()) return IDLE_MS;
        await recoverRow(r, layout, key, lossNumber);
      }
      firstRow += ROWS_AT_ONCE;
      if (!r.rebuild.any) return IDLE_MS;
      r.rebuild.endIfPossible(layout);
      for (const peer of r.rebuild.any ? r.rebuild.unheard(layout) : []) {
        await scanPeer({ r, unfinished, isStopping, syncHorizons, pullAll }, layout, peer);
        if (isStopping() || !r.rebuild.any) break;
      }
      if (r.rebuild.any) return AFTER_FAILURE_MS;
      r.counters.rebuildsEnded++;
      return IDLE_MS;
    },
  };
}

async function scanPeer(
  { r, unfinished, isStopping, syncHorizons, pullAll }: ScanParts,
  layout: ActiveLayout,
  peer: NodeId,
): Promise<void> {
  const rebuilding = await introduce(r, layout, peer);
  if (rebuilding === null || r.rebuild.isScanUseless(layout, peer, rebuilding)) return;
  const { generation } = r.actors.own;
  const before = unfinished.get(peer);
  const resumes =
    before?.generation === generation &&
    before.rebuilding.equals(rebuilding) &&
    hasOwnersOf(layout, before.layout);
  // A scan that resumes pulls in bulk only if it meets many missing rows.
  let pulled = null as Pulled | null;
  const pull = async (): Promise<void> => {
    pulled ??= await pullAll(peer);
  };
  if (!resumes) await pull();
  // Damage can end a scan in key order early, so it is no proof alone.
  if (pulled === "interrupted") return;
  // A scan reads each local row, and also covers shards that the peer only gains or rebuilds.
  const isProven = pulled === "proven" && rebuilding.isEmpty && !layout.document.change?.round;
  const unscanned = resumes ? before.left : allOf(layout);
  const ranges = isProven ? [] : unscanned;
  const left = await mergeRanges(r, layout, peer, ranges, rebuilding, isStopping, pull);
  unfinished.set(peer, { left, rebuilding, generation, layout });
  // The rows that held up the scan have held up the comparison too.
  if (left.length > 0 || (resumes && (await pullAll(peer)) === "interrupted")) return;
  // Without the peer's horizons, this node would report a restored row as never reaped.
  if (!(await syncHorizons(r.membership.layout() ?? layout, peer))) return;
  const now = r.membership.layout();
  if (now === undefined || !hasOwnersOf(now, layout)) return;
  // A third node may have made this one raise its generation, which the peer does not know yet.
  if (!r.actors.isKnownTo(peer)) return;
  r.env.logger.info("doubt-heard", {
    peer,
    state: rebuilding.isEmpty ? "trusted" : "in-doubt",
    actor: actorIdToHex(r.store.actorId),
  });
  unfinished.delete(peer);
  r.rebuild.heard(now, peer, rebuilding);
}

/** Merges one row from all its other owners. The row is rebuilt if enough of them are trusted. */
async function recoverRow(
  r: Deps,
  layout: ActiveLayout,
  key: Key,
  lossNumber: number,
): Promise<void> {
  const route = routeOf(layout, key);
  if (route === undefined || !route.owners.all.includes(r.self)) {
    r.rebuild.forgetRow(key);
    return;
  }
  const { others, needed } = othersOf(route.owners.writes[0], r.self, layout.lost);
  // During a rebalance, future owners may have writes that the current ones missed. They may also lack rows.
  const isOther = (owner: NodeId) =>
    !layout.lost.has(owner) && owner !== r.self && !others.includes(owner);
  const asked = [...others, ...route.owners.all.filter(isOther)];
  const diesMs = r.env.clock.monotonicMs() + r.lifeMs;
  const responses = await Promise.all(
    asked.map(async (node) => {
      if (!r.actors.isKnownTo(node) && (await introduce(r, layout, node)) === null) return null;
      return readFrom(r, key, node);
    }),
  );
  let answered = 0;
  let heard = 0;
  let trusted = 0;
  for (const [i, response] of inMergeOrder(r, key, responses)) {
    if (response === null) continue;
    if (response.record !== null) {
      // A response does not count unless its values arrive.
      const isMerged = await mergeShown(r, { key, record: response.record, diesMs });
      if (!isMerged) continue;
    }
    if (i >= others.length) continue;
    answered++;
    // Keep waiting for an owner that is holding back restored rows: it will show them once they are settled.
    if (response.holdsApart !== true) heard++;
    if (response.counts) trusted++;
  }
  if (r.membership.layout() !== layout) return;
  const hearing = { others: others.length, needed, answered, heard, trusted };
  const over = r.rebuild.heardRow(key, lossNumber, hearing);
  if (over !== "goes-on") r.counters.rowsRecovered++;
  // A sole owner's row is the last copy, and an unreadable page may become readable later.
  if (over === "goes-on" || others.length === 0) return;
  // No owner is trusted and all have lost the row. Keeping it would block other rebuilding owners forever, but a
  // fallback may still have a hint, so check those first.
  if (over === "all-heard" && !(await mergeFromFallbacks(r, layout, key, route))) return;
  // No trusted owner has the row, so the unreadable data was never acknowledged.
  await r.store.whenMayCommit(() => {
    if (r.replica.read(key).state === "unknown") r.store.discard(key);
  });
}

/**
 * The responses with their indexes. The first merge overwrites an unreadable row, and saves its intact siblings only if
 * it also has the lost ones. Such a response therefore goes first.
 */
function inMergeOrder(
  r: Deps,
  key: Key,
  responses: readonly (ReadResponse | null)[],
): (readonly [number, ReadResponse | null])[] {
  const stored = r.replica.read(key);
  const all = [...responses.entries()];
  if (stored.state === "record" || stored.remains === undefined) return all;
  const { remains } = stored;
  const rankOf = (response: ReadResponse | null): number =>
    response?.record && completes(response.record, remains) ? 0 : 1;
  return all.sort(([, a], [, b]) => rankOf(a) - rankOf(b));
}

/** Merges the key from all storage members that are neither owners nor lost. False if one does not respond. */
async function mergeFromFallbacks(
  r: Deps,
  layout: ActiveLayout,
  key: Key,
  { owners }: Route,
): Promise<boolean> {
  const others = layout.document.members.filter(
    ({ id, role }) => role === "storage" && !owners.all.includes(id) && !layout.lost.has(id),
  );
  const diesMs = r.env.clock.monotonicMs() + r.lifeMs;
  const responses = await Promise.all(others.map(({ id }) => readFrom(r, key, id)));
  for (const response of responses) {
    if (response === null) return false;
    if (response.record === null) continue;
    if (!(await mergeShown(r, { key, record: response.record, diesMs }))) return false;
  }
  return r.membership.layout() === layout;
}
