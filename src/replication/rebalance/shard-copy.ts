/** Copies shards from one owner, and proves that every row it had at the time of the request is now durable here. */
import { PeerError } from "../../cluster/peers/peer-channel.ts";
import { estimateWireBytes } from "../../cluster/peers/peer-codec.ts";
import { type Obstacle, obstacle } from "../../cluster/rebalance/work.ts";
import type { NodeId, PartitionId } from "../../core/base/ids.ts";
import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import {
  REQUEST_TIMEOUT_DEFAULT_MS,
  REQUEST_TIMEOUT_MAX_MS,
  SHARD_SLICE_ROWS,
  SHARDS_PER_MESSAGE,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { EMPTY_RECORD, mergeRecords } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import {
  type ExchangeParts,
  exchangeRecords,
  MESSAGES_AT_ONCE,
  type Peer,
} from "../anti-entropy/exchange-records.ts";
import { scrubValues } from "../anti-entropy/scrub-values.ts";
import type { ThreadShare } from "../anti-entropy/thread-share.ts";
import type { Ask } from "../messages/read-whole.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import { committed, keyOf } from "../replica/rows.ts";
import { peerObstacle } from "./peer-obstacle.ts";
import {
  decodeShardPages,
  encodeShardsRequest,
  SHARD_ROWS,
  type ShardPage,
  type ShardRow,
} from "./shard-rows.ts";

/** Shared by the copier and the worker for orphaned rows. */
export interface CopyParts extends Required<ExchangeParts> {
  readonly r: RecordMerge & Needs<"adoptRefusal" | "may" | "newShards" | "rebuild" | "region">;
  readonly trees: Trees;
  readonly keyId: string;
  /** For scans that find missing rows, here or for a peer. Their slices are shorter than those that write. */
  readonly scanShare: ThreadShare;
  readonly isStopping: () => boolean;
}

export interface Shard {
  readonly policy: string;
  readonly partition: PartitionId;
}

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
}

/** Calls `onProgress` with the share of a shard, from 0 to 1, that has arrived. @throws DiskFullError */
export async function copyShards<U extends Shard>(
  parts: CopyParts,
  layout: ActiveLayout,
  shards: readonly U[],
  source: NodeId,
  onProgress: (shard: U, share: number) => void,
): Promise<Copied<U>> {
  const peer = peerOf(parts, layout, source);
  const whole: U[] = [];
  let failure: Obstacle | null = null;
  let left: readonly Asked<U>[] = shards.map((shard) => ({ shard, after: null }));
  try {
    while (left.length > 0 && !parts.isStopping()) {
      const pages = await askPages(parts, layout, peer, left.slice(0, SHARDS_PER_MESSAGE));
      const last = pages.filter((_, i) =>
        keepsLastCopy(parts.r, layout, (left[i] as Asked<U>).shard),
      );
      for (const { rows } of last) await checkRows(parts, rows);
      const listed = pages.flatMap(({ rows }) => rows);
      const missing = await takeRows(parts, peer, listed, (taken) => {
        for (const [i, { counts, next }] of pages.entries()) {
          const { shard, after } = left[i] as Asked<U>;
          const from = shareBefore(layout, shard, after) ?? 0;
          const to = shareBefore(layout, shard, next) ?? 1;
          if (counts) onProgress(shard, from + (to - from) * taken);
        }
      });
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
    return { whole, obstacle: peerObstacle(source, error), isSilent: true };
  }
  return { whole, obstacle: failure, isSilent: false };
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
function peerOf(parts: CopyParts, layout: ActiveLayout, node: NodeId): Peer {
  const { r, keyId, figures, bytesPace, rowsPace, threadShare } = parts;
  const ask: Ask = async (kind, fields) => {
    await bytesPace.wait();
    await rowsPace.wait();
    await threadShare.acquire();
    const timeoutMs = kind === SHARD_ROWS ? REQUEST_TIMEOUT_DEFAULT_MS : REQUEST_TIMEOUT_MAX_MS;
    const response = await r.channel.send(node, kind, fields, { timeoutMs, lane: "direct" });
    const bytes = estimateWireBytes(response);
    figures.bytesReceived += bytes;
    bytesPace.used(bytes);
    return response;
  };
  return { node, ask, head: { layoutVersion: layout.version, keyId } };
}

async function askPages(
  { r, trees, keyId }: CopyParts,
  layout: ActiveLayout,
  { ask, head }: Peer,
  asked: readonly Asked<Shard>[],
): Promise<readonly ShardPage[]> {
  const shards = await committed(r, () =>
    asked.map(({ shard, after }) => {
      const sums = keepsLastCopy(r, layout, shard) ? NO_SUMS : sumsOf(r, trees, shard);
      return { policy: shard.policy, partition: shard.partition, after, sums };
    }),
  );
  const request = { layoutVersion: head.layoutVersion, keyId, shards };
  return decodeShardPages(await ask(SHARD_ROWS, encodeShardsRequest(request)), asked.length);
}

/** A large shard uses finer sums, because the source lists every row of a part that differs. */
function sumsOf(r: Needs<"store">, trees: Trees, { policy, partition }: Shard): Uint8Array {
  const { shape } = trees;
  if (shape === null || !trees.isBuilt(partition)) return NO_SUMS;
  const isLarge = r.store.usage().rows / shape.partitions > ROWS_OF_LARGE_SHARD;
  const parts = isLarge ? shape.leaves : shape.fanOut;
  const sums = trees.lowSums(policy, partition, 0, parts, shape.leaves / parts);
  return sums.every((byte) => byte === 0) ? NO_SUMS : sums;
}

const NO_SUMS = new Uint8Array(0);
const ROWS_OF_LARGE_SHARD = 2_048;

/** Verifies the local rows of these keys on disk. A damaged row is rewritten from the cache or counts as missing. */
async function checkRows({ r, scanShare }: CopyParts, rows: readonly ShardRow[]): Promise<void> {
  const keys = rows.flatMap(({ namespace, keyBytes }) => keyOf(r, namespace, keyBytes) ?? []);
  for (let at = 0; at < keys.length; at += SHARD_SLICE_ROWS) {
    await new Promise<void>((resolve) => r.env.clock.endOfTurn(resolve));
    await scanShare.run(async () => {
      for (const key of keys.slice(at, at + SHARD_SLICE_ROWS)) {
        if (r.store.checkRow(key) === "sound") await scrubValues(r.store, key);
      }
    });
  }
}

/** Pulls the rows that this node lacks, and reports the share that is done. Returns those that are still missing. */
async function takeRows(
  parts: CopyParts,
  peer: Peer,
  rows: readonly ShardRow[],
  onProgress: (share: number) => void,
): Promise<ReadonlyMap<ShardRow, Key>> {
  const lacking = await lackingOf(parts, rows);
  const keys = [...lacking.values()];
  const step = parts.rowsAtOnce * MESSAGES_AT_ONCE;
  for (let at = 0; at < keys.length; at += step) {
    onProgress(at / keys.length);
    await exchangeRecords(parts, peer, keys.slice(at, at + step), []);
  }
  onProgress(1);
  if (lacking.size === 0) return lacking;
  return await lackingOf(parts, [...lacking.keys()]);
}

/**
 * Returns the rows that the local records do not cover, with their keys. All other rows are durable when it resolves.
 * It yields to the event loop between slices, because many lookups take long.
 */
async function lackingOf(
  { r, scanShare }: CopyParts,
  rows: readonly ShardRow[],
): Promise<ReadonlyMap<ShardRow, Key>> {
  const lacking = new Map<ShardRow, Key>();
  const sequences: number[] = [];
  const check = (row: ShardRow): void => {
    const { namespace, keyBytes, head } = row;
    const key = head === null ? null : keyOf(r, namespace, keyBytes);
    if (key === null || head === null) return;
    const stored = r.store.peek(key);
    const mine = stored.state === "record" ? stored.record : EMPTY_RECORD;
    if (mergeRecords(mine, decodeHead(head)) !== mine) lacking.set(row, key);
    else sequences.push(stored.sequence);
  };
  for (let at = 0; at < rows.length; at += SHARD_SLICE_ROWS) {
    if (at > 0) await new Promise<void>((resolve) => r.env.clock.endOfTurn(resolve));
    await scanShare.run(() => rows.slice(at, at + SHARD_SLICE_ROWS).forEach(check));
  }
  await r.store.whenAllDurable(sequences);
  return lacking;
}
