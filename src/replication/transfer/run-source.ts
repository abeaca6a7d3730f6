/** The source side of a pass: reads pages of rows in key order (row-run.ts). */
import { LRUCache } from "lru-cache";
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { SHARD_RESPONSE_MS } from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Work } from "../../env/scheduler.ts";
import { isDamage } from "../../env/sqlite.ts";
import type { RowName, Run, RunRow, RunScan } from "../../storage/contract/record-store.ts";
import { notReady } from "../messages/refusals.ts";
import { committedScan, fetchBodies } from "../replica/rows.ts";
import { shardsOf } from "../replica/shard-set.ts";
import { FIRST_ROW, type RunPage, type RunRequest } from "./row-run.ts";
import { refuseIfStopping, type TransferParts } from "./transfer-parts.ts";

/** A stream that was evicted begins again where its requester says. */
const STREAMS_MAX = 64;
const COLD_SLICE_ROWS = 128;

type Wanted = Omit<RunRequest, "layoutVersion" | "stream">;

/** Returns the handler of `rowRun`, which remembers where each stream's next page begins. */
export function runSource(): (
  parts: TransferParts,
  request: RunRequest,
  layout: ActiveLayout,
) => Promise<RunPage> {
  const cursors = new LRUCache<number, Promise<RowName | null>>({ max: STREAMS_MAX });
  return (parts, request, layout) => {
    const cursor = cursors.get(request.stream) ?? Promise.resolve(request.start);
    const page = cursor.then((start) => readPage(parts, layout, request, start));
    const next = page.then(({ next }) => next).catch(() => cursor);
    if (request.stream !== 0) cursors.set(request.stream, next);
    return page;
  };
}

async function readPage(
  parts: TransferParts,
  layout: ActiveLayout,
  wanted: Wanted,
  start: RowName | null,
): Promise<RunPage> {
  const { self, may, store } = parts.r;
  const { rows: rowsInTable, bytes: bytesInTable } = store.usage();
  const shards = [...shardsOf(layout)].filter((shard) => wanted.shards.has(...shard));
  let rowsInShards = 0;
  for (const [policy, partition] of shards) {
    if (!layout.owners(policy, partition).all.includes(self))
      throw new PeerError("refused", "not_home", `This node does not own partition ${partition}`);
    if (!may.countForAllShards && !may.countForShard({ layout, policy, partition }))
      throw notReady("this node may lack rows of a requested shard");
    rowsInShards += parts.trees.rowsIn(policy, partition) ?? rowsInTable / shards.length;
  }
  const isCounted = parts.trees.state === "built";
  const counts = { isCounted, rowsInTable, bytesInTable, rowsInShards: Math.round(rowsInShards) };
  const run = start && (await readRun(parts, layout, { ...wanted, start }));
  const source = { database: store.databaseId, sequence: store.lastSequence() };
  return { ...source, ...counts, start, rows: [], next: null, ...run };
}

/** One page of this node's durable rows, whether or not it owns them. @throws PeerError */
export function readRun(
  { r, isStopping }: TransferParts,
  layout: ActiveLayout,
  { start, shards, content, rowsMax, bytesMax, untilSequence }: Wanted,
  work: Work = "send-rows",
): Promise<{ readonly rows: readonly RunRow[]; readonly next: RowName | null }> {
  const endMs = r.env.clock.monotonicMs() + SHARD_RESPONSE_MS;
  const namespaces = layout.document.namespaces.filter(({ id }) => id >= start.namespace);
  const masks = shards.masks(layout.partitions);
  const ahead = r.store.readAhead.window();
  return committedScan(r, async (read) => {
    const rows: RunRow[] = [];
    let bytesLeft = bytesMax;
    let isLate = false;
    for (const { id: namespace, policy } of namespaces) {
      const mask = masks.get(policy);
      let at: Uint8Array | null = (namespace === start.namespace ? start : FIRST_ROW).bytes;
      while (at !== null && mask !== undefined) {
        if (rows.length >= rowsMax || bytesLeft <= 0 || isLate)
          return { rows, next: { namespace, bytes: at } };
        const limits = { rowsMax: rowsMax - rows.length, bytesMax: bytesLeft, untilSequence };
        const scan: Omit<RunScan, "limit"> = { namespace, start: at, mask, content, ...limits };
        await ahead.fill({ ...scan, end: null, reverse: false });
        const isCold = content === "bodies" && r.store.readAhead.isActive;
        const fetched = isCold ? ahead.take(COLD_SLICE_ROWS) : 0;
        const heads = (): Run => r.store.scanRun({ ...scan, limit: fetched, content: "heads" });
        if (isCold) await fetchBodies(r, r.scheduler.timed(work, heads).rows, bytesLeft);
        const slice = (fitting: number): Run | Promise<Run> => {
          refuseIfStopping({ isStopping });
          return read(() => r.store.scanRun({ ...scan, limit: fetched || ahead.take(fitting) }));
        };
        const run: Run = await r.scheduler.run(work, slice, content);
        rows.push(...run.rows);
        at = run.next;
        bytesLeft -= run.bytes;
        isLate = r.env.clock.monotonicMs() >= endMs;
      }
    }
    return { rows, next: null };
  }).catch((error: unknown) => {
    throw isDamage(error) ? notReady("a page of the database is damaged") : error;
  });
}
