/** Copies shards from one owner, and proves that every row it had at the time of the request is now durable here. */

import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { estimateWireBytes } from "../../cluster/peers/wire/peer-codec.ts";
import { type Obstacle, obstacle } from "../../cluster/rebalance/work.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import {
  ANTI_ENTROPY_MESSAGE_BYTES,
  SHARD_COPIES_AT_ONCE,
  SHARD_ROWS_PER_MESSAGE,
  SHARDS_PER_MESSAGE,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import type { Shard } from "../../core/layout/shard-owners.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Ask } from "../messages/read-whole.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import type { Needs } from "../replica/context.ts";
import { committed, keyOf } from "../replica/rows.ts";
import { scrubValues } from "../values/scrub-values.ts";
import { allEnded } from "./all-ended.ts";
import type { Peer } from "./exchange-records.ts";
import { messageSize } from "./message-size.ts";
import { peerObstacle } from "./peer-obstacle.ts";
import {
  decodeShardPages,
  encodeShardsRequest,
  SHARD_ROWS,
  type ShardPage,
  type ShardRequest,
  type ShardRow,
} from "./shard-rows.ts";
import { takeRows } from "./take-rows.ts";
import type { TransferParts } from "./transfer-parts.ts";

/**
 * True if this node will become the shard's sole owner. This is its last opportunity to replace silently corrupted rows
 * from the other owners, so it trusts neither its Merkle tree nor its cache.
 */
export function keepsLastCopy(
  { self }: Needs<"self">,
  layout: ActiveLayout,
  { policy, partition }: Shard,
): boolean {
  const [present, next] = layout.owners(policy, partition).writes;
  return next?.length === 1 && next[0] === self && present.includes(self);
}

/** A shard that the source has not listed completely yet. */
interface Asked<U extends Shard> {
  readonly shard: U;
  readonly after: PositionCursor | null;
}

interface Copied<U extends Shard> {
  /** The shards that were copied completely. */
  readonly whole: readonly U[];
  /** Why the others were not. */
  readonly obstacle: Obstacle | null;
  /** The source refused or did not respond, so stop asking it. */
  readonly isSilent: boolean;
  /** The records that have changed rows here. */
  readonly rows: number;
}

/** Passes the shards to `copy` in batches, several at once. No further batch begins once `copy` has returned false. */
export async function inParallelBatches<U>(
  shards: readonly U[],
  copy: (batch: readonly U[]) => Promise<boolean>,
): Promise<void> {
  const left = [...shards];
  const size = Math.min(SHARDS_PER_MESSAGE, Math.ceil(left.length / SHARD_COPIES_AT_ONCE));
  const task = async (): Promise<void> => {
    while (left.length > 0) if (!(await copy(left.splice(0, size)))) left.length = 0;
  };
  await allEnded(Array.from({ length: SHARD_COPIES_AT_ONCE }, task));
}

/**
 * Fetches the rows of these shards that `source` has and this node lacks, for a node that is rebuilding or catching up.
 * Returns how many arrived, whether a request failed, and the source's shards that were not copied completely.
 * @throws DiskFullError
 */
export async function pullShards(
  parts: TransferParts,
  layout: ActiveLayout,
  shards: readonly Shard[],
  source: NodeId,
): Promise<{ readonly rows: number; readonly isCutShort: boolean; readonly left: Shard[] }> {
  const held = shards.filter(({ policy, partition }) =>
    layout.owners(policy, partition).writes[0].includes(source),
  );
  let rows = 0;
  let isCutShort = false;
  const left = new Set(held);
  await inParallelBatches(held, async (batch) => {
    const copied = await copyShards(parts, layout, batch, source);
    rows += copied.rows;
    for (const shard of copied.whole) left.delete(shard);
    isCutShort ||= copied.isSilent;
    return !copied.isSilent;
  });
  return { rows, isCutShort, left: [...left] };
}

/** Calls `onProgress` with the share of a shard, from 0 to 1, that has arrived. @throws DiskFullError */
export async function copyShards<U extends Shard>(
  parts: TransferParts,
  layout: ActiveLayout,
  shards: readonly U[],
  source: NodeId,
  onProgress: (shard: U, share: number) => void = () => undefined,
): Promise<Copied<U>> {
  const peer = peerOf(parts, layout, source);
  const whole: U[] = [];
  let failure: Obstacle | null = null;
  let rows = 0;
  let width = SHARDS_PER_MESSAGE;
  let left: readonly Asked<U>[] = shards.map((shard) => ({ shard, after: null }));
  try {
    while (left.length > 0 && !parts.isStopping()) {
      const { pages, diesMs } = await askPages(parts, layout, peer, left.slice(0, width));
      // Large shards fill a response alone. Sending the sums of further shards would waste bandwidth.
      width = Math.min(SHARDS_PER_MESSAGE, 2 * pages.length);
      const last = pages.filter((_, i) =>
        keepsLastCopy(parts.r, layout, (left[i] as Asked<U>).shard),
      );
      for (const page of last) await checkRows(parts, page.rows);
      const listed = pages.flatMap((page) => page.rows);
      const { missing, changed } = await takeRows(parts, peer, listed, diesMs, (taken) => {
        for (const [i, { counts, next }] of pages.entries()) {
          const { shard, after } = left[i] as Asked<U>;
          const from = shareBefore(layout, shard, after) ?? 0;
          const to = shareBefore(layout, shard, next) ?? 1;
          if (counts) onProgress(shard, from + (to - from) * taken);
        }
      });
      rows += changed;
      const unfinished: Asked<U>[] = [];
      for (const [i, page] of pages.entries()) {
        const { shard } = left[i] as Asked<U>;
        if (!isComplete(layout, shard, page, missing)) {
          failure = obstacle(page.counts ? "rows-missing" : "rebuilding", source);
        } else if (page.next === null) whole.push(shard);
        else unfinished.push({ shard, after: page.next });
      }
      left = [...unfinished, ...left.slice(pages.length)];
    }
  } catch (error) {
    if (!(error instanceof PeerError)) throw error;
    if (error.code === "stale_layout") parts.r.adoptRefusal(error.detail);
    parts.r.env.logger.debug("unit-copy-failed", { node: source, code: error.code });
    return { whole, obstacle: peerObstacle(source, error), isSilent: true, rows };
  }
  return { whole, obstacle: failure, isSilent: false, rows };
}

/** The share of the shard that lies before the cursor. Keys are spread evenly over the ring positions. */
function shareBefore(
  { partitions }: ActiveLayout,
  { partition }: Shard,
  cursor: PositionCursor | null,
): number | null {
  if (cursor === null) return null;
  return Math.max(0, Math.min(1, (cursor.position / RING_POSITIONS) * partitions - partition));
}

/** False if the source may lack rows itself, or if a listed row or its large value did not arrive. */
function isComplete(
  layout: ActiveLayout,
  { policy, partition }: Shard,
  { counts, rows }: ShardPage,
  missing: ReadonlyMap<ShardRow, Key>,
): boolean {
  if (!counts) return false;
  // A row that its sole owner cannot read exists nowhere else, so waiting for it would never end.
  const isOnlyOwner = layout.owners(policy, partition).writes[0].length === 1;
  if (!isOnlyOwner && rows.some(({ head }) => head === null)) return false;
  return !rows.some((row) => missing.has(row));
}

/** Every request of a copy first waits for the rate limits. */
export function peerOf(parts: TransferParts, layout: ActiveLayout, node: NodeId): Peer {
  const { r, keyId, figures, bytesThrottle, rowsThrottle } = parts;
  const ask: Ask = async (kind, fields, fetchedBytes = 0) => {
    // `askPages` has already waited, so that the wait does not count against the lifetime of the records.
    if (kind !== SHARD_ROWS) {
      await bytesThrottle.wait();
      await rowsThrottle.wait();
    }
    // The other tasks may be pulling as much over the same link.
    const timeoutMs = timeoutForBytes(
      ANTI_ENTROPY_MESSAGE_BYTES + SHARD_COPIES_AT_ONCE * fetchedBytes,
    );
    const response = await r.channel.send(node, kind, fields, { timeoutMs, queue: "direct" });
    const bytes = estimateWireBytes(response);
    figures.bytesReceived += bytes;
    bytesThrottle.used(bytes);
    return response;
  };
  return { node, ask, head: { layoutVersion: layout.version, keyId } };
}

/** The bodies in the pages may be merged until `diesMs`. */
async function askPages(
  parts: TransferParts,
  layout: ActiveLayout,
  { node, ask, head }: Peer,
  asked: readonly Asked<Shard>[],
): Promise<{ readonly pages: readonly ShardPage[]; readonly diesMs: number }> {
  const { r, trees, keyId, bytesThrottle, rowsThrottle } = parts;
  await bytesThrottle.wait();
  await rowsThrottle.wait();
  const shards = await committed(r, () =>
    asked.map(({ shard, after }): ShardRequest => {
      const { policy, partition } = shard;
      const trustsTree = trees.isBuilt(partition) && !keepsLastCopy(r, layout, shard);
      const sums = trustsTree ? sumsOf(r, trees, shard) : NO_SUMS;
      return { policy, partition, after, sums, wantsBodies: trustsTree };
    }),
  );
  const { rowsMax, bytesMax } = messageSize(parts, [node], SHARD_ROWS_PER_MESSAGE);
  const request = encodeShardsRequest({
    layoutVersion: head.layoutVersion,
    keyId,
    shards,
    bodiesMax: rowsMax,
    bytesMax,
  });
  const diesMs = r.env.clock.monotonicMs() + r.lifeMs;
  const pages = decodeShardPages(await ask(SHARD_ROWS, request), asked.length);
  for (const { rows } of pages) rowsThrottle.used(rows.filter(({ body }) => body !== null).length);
  return { pages, diesMs };
}

/** A large shard uses finer sums, because the source lists every row of a part that differs. */
function sumsOf(r: Needs<"store">, trees: Trees, { policy, partition }: Shard): Uint8Array {
  const { shape } = trees;
  if (shape === null) return NO_SUMS;
  const isLarge = r.store.usage().rows / shape.partitions > ROWS_OF_LARGE_SHARD;
  const parts = isLarge ? shape.leaves : shape.fanOut;
  const sums = trees.lowSums(policy, partition, 0, parts, shape.leaves / parts);
  return sums.every((byte) => byte === 0) ? NO_SUMS : sums;
}

const NO_SUMS = new Uint8Array(0);
const ROWS_OF_LARGE_SHARD = 2_048;

/** Verifies the local rows of these keys on disk. A damaged row is rewritten from the cache or counts as missing. */
async function checkRows({ r }: TransferParts, rows: readonly ShardRow[]): Promise<void> {
  const keys = rows.flatMap(({ namespace, keyBytes }) => keyOf(r, namespace, keyBytes) ?? []);
  const large: Key[] = [];
  await r.store.readAhead.rows(keys, "read", (key) => key);
  await r.scheduler.inSlices("receive-rows", keys, (slice) => {
    for (const key of slice) {
      const found = r.store.checkRow(key) === "sound" ? r.store.peek(key) : null;
      if (found?.state === "record" && largeBytesOf(found.record) > 0) large.push(key);
    }
  });
  for (const key of large) await scrubValues(r.store, key);
}
