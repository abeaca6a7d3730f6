/** Reads this node's rows in key order for a full backup, and counts them (pass-counts.ts). */
import { keyAfter } from "../../core/base/bytes.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import { BACKUP_NODE_ROWS_MIN, SHARD_RESPONSE_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PlacedRow, ScanRequest } from "../../storage/contract/record-store.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import { shardsOf } from "../replica/shard-set.ts";
import { BEFORE_ALL, compareKeys, type RunRequest, type RunResponse } from "./backup-messages.ts";
import { type PassCount, PassCounts } from "./pass-counts.ts";
import { type RowScan, readWindow, type WindowDeps } from "./read-window.ts";

/** REQUIRES and @throws as `readWindow` */
export type RunReader = (layout: ActiveLayout, request: RunRequest) => Promise<RunResponse>;

export function runReader(r: WindowDeps, trees: Trees): RunReader {
  let counts: PassCounts | undefined;
  return async (layout, request) => {
    const { owned, after, senders } = request;
    counts ??= new PassCounts(r.store);
    // The owned rows are read last, so their count covers the others too.
    const count = owned ? counts.get(request.pass, after) : undefined;
    if (count !== undefined) await countUpTo(r, count, after);
    // While the pages hold only other members' keys, the same rows would be read for each of them.
    const isAhead = count?.first !== undefined && compareKeys(after, count.first) < 0;
    let isBehind = false;
    // Hints are read in ring order, so each page needs all of them.
    const ring = { ...request, after: BEFORE_ALL, to: RING_POSITIONS };
    const response = await readWindow(r, layout, ring, {
      after,
      rowsMax: r.runRows ?? (isAhead ? BACKUP_NODE_ROWS_MIN : request.rowsMax),
      isNeeded: () => owned || mayHoldOthers(r, trees, layout),
      rangeAfter,
      scan: (from, limit) => {
        const found = scan(r, from, limit, senders[0] === r.self);
        if (count?.add(from, found, r.store.usage().rows) === false) isBehind = true;
        return found;
      },
    });
    if (count !== undefined) count.first = response.rows[0];
    const proof = {
      // A damaged key could lead the pages in a circle.
      hasFailed: count?.hasFailed || response.hasMoreHints || isAtOrBefore(response.end, after),
      counted: count === undefined ? null : Math.max(0, count.rows),
      stored: r.store.usage().rows,
    };
    // An empty page makes the backup repeat its cursor, until the count has caught up.
    if (isBehind) return { ...response, rows: [], end: after, proof };
    return { ...response, rows: response.rows.filter((row) => !isAtOrBefore(row, after)), proof };
  };
}

function isAtOrBefore(row: PositionCursor | null, key: PositionCursor): boolean {
  return row !== null && compareKeys(row, key) <= 0;
}

/** After a restart or a missed page, counts the earlier rows for as long as a response may take. */
async function countUpTo(r: WindowDeps, count: PassCount, after: PositionCursor): Promise<void> {
  const endMs = r.env.clock.monotonicMs() + SHARD_RESPONSE_MS;
  const ahead = r.store.readAhead.window();
  const slice = (rows: number): void => {
    const found = scan(r, count.through, ahead.take(r.runRows ?? rows), false);
    count.add(count.through, found, r.store.usage().rows);
  };
  for (count.begin(after); compareKeys(count.through, after) < 0; count.begin(after)) {
    if (count.hasFailed || r.env.clock.monotonicMs() > endMs) return;
    await ahead.fill(rangeAfter(count.through));
    await r.scheduler.run("backup", slice, "heads");
  }
}

/** Whether this node may have rows of shards for which it is not read. */
function mayHoldOthers({ self }: WindowDeps, trees: Trees, layout: ActiveLayout): boolean {
  const others = [...shardsOf(layout)].filter((one) => !layout.owners(...one).reads.includes(self));
  return trees.coverAllRows ? others.some((one) => trees.rowsIn(...one) !== 0) : others.length > 0;
}

/** Includes deleted namespaces, as the stored count does. */
function scan({ store }: WindowDeps, at: PositionCursor, limit: number, sends: boolean): RowScan {
  const rows: PlacedRow[] = [];
  for (let from = at; ; ) {
    rows.push(...store.scanHeads({ ...rangeAfter(from), limit: limit - rows.length }, sends).rows);
    const namespace = rows.length < limit ? store.namespaceAfter(from.namespace) : null;
    if (namespace === null) return { rows, next: rows[limit - 1] ?? null };
    from = { ...BEFORE_ALL, namespace };
  }
}

function rangeAfter({ namespace, keyBytes }: PositionCursor): Omit<ScanRequest, "limit"> {
  return { namespace, start: keyAfter(keyBytes), end: null, reverse: false };
}
