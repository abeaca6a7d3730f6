/** The source side of a rebalance: lists a shard's rows for its future owner (shard-rows.ts). */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import type { PartitionId } from "../../core/base/ids.ts";
import { type Key, partitionOf } from "../../core/base/key.ts";
import {
  LARGE_VALUE_BYTES,
  SHARD_RESPONSE_MS,
  SHARD_ROWS_PER_MESSAGE,
  SHARD_ROWS_SCANNED_MAX,
} from "../../core/base/limits.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { largeBytesOf } from "../../core/records/large-value.ts";
import { recordBytes } from "../../core/records/record.ts";
import { encodeBody } from "../../core/records/record-codec.ts";
import type { PositionCursor } from "../../env/disk.ts";
import type { PlacedRow, PositionScanRequest } from "../../storage/contract/record-store.ts";
import { LOW_BYTES } from "../../storage/trees/shard-tree.ts";
import type { Trees } from "../../storage/trees/trees.ts";
import type { Needs } from "../replica/context.ts";
import { committedScan, keyOf, noteUnreadable, type Read } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import {
  NAMESPACE_MAX,
  type ShardPage,
  type ShardRequest,
  type ShardRow,
  type ShardsRequest,
} from "./shard-rows.ts";
import { refuseIfStopping, type TransferParts } from "./transfer-parts.ts";

type Deps = Needs<"env" | "may" | "membership" | "rebuild" | "self" | "store">;

/** Ring positions: from <= position < to. */
interface Span {
  readonly from: number;
  readonly to: number;
}

/**
 * Returns pages for the first shards, at least one, until the response is full. REQUIRES: this node holds the
 * requester's layout. @throws PeerError refused `not_home`
 */
export function shardPages(
  parts: TransferParts,
  request: ShardsRequest,
  layout: ActiveLayout,
): Promise<readonly ShardPage[]> {
  return committedScan(parts.r, (read) => readPages(parts, request, layout, read));
}

async function readPages(
  parts: TransferParts,
  request: ShardsRequest,
  layout: ActiveLayout,
  read: Read,
): Promise<readonly ShardPage[]> {
  const { r, keyId, trees } = parts;
  const usesSums = request.keyId === keyId && trees.accountForAllRows;
  const pages: ShardPage[] = [];
  const endMs = r.env.clock.monotonicMs() + SHARD_RESPONSE_MS;
  const budget: Budget = {
    rows: SHARD_ROWS_PER_MESSAGE,
    bodies: request.bodiesMax,
    scanned: SHARD_ROWS_SCANNED_MAX,
    bytes: request.bytesMax,
    endMs,
    isLate: false,
  };
  for (const asked of request.shards) {
    const { policy, partition } = asked;
    if (!ownsNow(r, layout, policy, partition)) {
      throw new PeerError("refused", "not_home", `This node does not own partition ${partition}`);
    }
    const counts = () => r.may.showAsAll && r.may.countForShard({ layout, policy, partition });
    const isSure = counts();
    const page = isSure ? await readPage(parts, asked, usesSums, budget, read) : UNSURE;
    // Check again, because this node may have lost rows during the scan.
    pages.push(isSure && counts() ? page : UNSURE);
    if (isSpent(budget)) break;
  }
  return pages;
}

const NO_SUMS = new Uint8Array(0);
const ZERO_SUM = new Uint8Array(LOW_BYTES);
const UNSURE: ShardPage = { counts: false, next: null, rows: [] };

function ownsNow({ self }: Deps, layout: ActiveLayout, policy: string, partition: number): boolean {
  // The name comes from a peer, so inherited properties such as "constructor" must not match.
  if (!Object.hasOwn(layout.document.policies, policy) || partition >= layout.partitions) {
    return false;
  }
  return layout.owners(policy, partition as PartitionId).writes[0].includes(self);
}

/** The remaining budget of one response. */
interface Budget {
  rows: number;
  bodies: number;
  scanned: number;
  bytes: number;
  readonly endMs: number;
  isLate: boolean;
}

function isSpent({ rows, bodies, scanned, bytes, isLate }: Budget): boolean {
  return isLate || Math.min(rows, bodies, scanned, bytes) <= 0;
}

/** `usesSums`: both sides key their digests with the same secret, and no row was hidden from the sums here. */
async function readPage(
  { r, trees, isStopping }: TransferParts,
  request: ShardRequest,
  usesSums: boolean,
  budget: Budget,
  read: Read,
): Promise<ShardPage> {
  const { policy, after } = request;
  const rows: ShardRow[] = [];
  const sums = usesSums ? request.sums : NO_SUMS;
  const spans = await read(() => differingSpans(r, trees, { ...request, sums }));
  const wantsBody = bodyRule(trees, request);
  for (const { from, to } of spans) {
    if (after !== null && after.position >= to) continue;
    let at: PositionCursor | null = after !== null && after.position >= from ? after : null;
    const ahead = r.store.readAhead.window();
    do {
      await ahead.fill({ from, to, after: at, use: request.wantsBodies ? "read" : "head" });
      const slice: Slice = await r.scheduler.run("send-rows", (fitting, isOver) => {
        refuseIfStopping({ isStopping });
        const scan = { from, to, after: at, limit: ahead.take(fitting) };
        return read(() => readSlice(r, policy, scan, wantsBody, budget, isOver));
      });
      rows.push(...slice.rows);
      at = slice.next;
      Object.assign(budget, slice.left);
      budget.isLate = r.env.clock.monotonicMs() >= budget.endMs;
      if (isSpent(budget)) return { counts: true, next: at ?? endOf({ from, to }), rows };
    } while (at !== null);
  }
  return { counts: true, next: null, rows };
}

interface Slice {
  readonly rows: readonly ShardRow[];
  /** Null at the end of the span. */
  readonly next: PositionCursor | null;
  readonly left: Budget;
}

/** Reads at least one row, if there is any. Leaves `budget` unchanged, since a rollback makes it read again. */
function readSlice(
  r: Deps,
  policy: string,
  scan: PositionScanRequest,
  wantsBody: (position: number) => boolean,
  budget: Budget,
  isOver: () => boolean,
): Slice {
  const left = { ...budget };
  const rows: ShardRow[] = [];
  const scanned = r.store.scanPositions(scan);
  for (const found of scanned.rows) {
    const { position, namespace, keyBytes } = found;
    const row = rowOf(r, policy, found, wantsBody(position));
    left.scanned--;
    if (row === null) continue;
    rows.push(row);
    left.rows--;
    if (row.body !== null) left.bodies--;
    left.bytes -= keyBytes.length + (row.head?.length ?? 0) + (row.body?.length ?? 0);
    if (isSpent(left) || isOver()) return { rows, next: { position, namespace, keyBytes }, left };
  }
  return { rows, next: scanned.next, left };
}

/** A body is sent only where the requester has no rows at all, so it is never redundant. */
function bodyRule(
  { shape }: Trees,
  { partition, sums, wantsBodies }: ShardRequest,
): (position: number) => boolean {
  if (!wantsBodies || shape === null) return () => false;
  if (sums.length === 0) return () => true;
  const { from, to } = shape.partitionRange(partition);
  const width = (to - from) / (sums.length / LOW_BYTES);
  return (position) => {
    const at = Math.floor((position - from) / width) * LOW_BYTES;
    return isSamePart(sums.subarray(at), ZERO_SUM, 0);
  };
}

/** Null for a row of another policy. */
function rowOf(r: Deps, policy: string, row: PlacedRow, wantsBody: boolean): ShardRow | null {
  const { namespace, keyBytes } = row;
  if (row.state === "unknown") noteUnreadable(r, row);
  const key = keyOf(r, namespace, keyBytes);
  // The key is corrupt. Other owners list the row under its real key.
  if (key === null) return null;
  const layout = r.membership.layout();
  if (layout?.namespaceById(key.namespace)?.policy !== policy) return null;
  // A sole owner's rewritten row is the only copy, so there is no point in waiting for it to be rebuilt.
  const counts = r.may.countForRow(key) || routeOf(layout, key)?.owners.writes[0].length === 1;
  const head = row.state === "record" && counts ? row.head : null;
  const body = head !== null && wantsBody ? bodyOf(r, key, row.sequence) : null;
  return { namespace, keyBytes, head, body };
}

/** Null if a value is damaged or large. The requester then pulls the record. */
function bodyOf(r: Deps, key: Key, sequence: number): Uint8Array | null {
  const found = r.store.peek(key);
  if (found.state !== "record" || found.sequence !== sequence) return null;
  const { record } = found;
  const isSmall = largeBytesOf(record) === 0 && recordBytes(record) <= LARGE_VALUE_BYTES;
  return isSmall ? encodeBody(record) : null;
}

/** A cursor after all rows of the span and before those of the next one. */
function endOf({ to }: Span): PositionCursor {
  return { position: to - 1, namespace: NAMESPACE_MAX, keyBytes: new Uint8Array(0) };
}

/** The parts whose sums differ, with adjacent ones joined. The whole shard if either side has no sums. */
function differingSpans(
  r: Deps,
  trees: Trees,
  { policy, partition, sums }: ShardRequest,
): readonly Span[] {
  const { shape } = trees;
  if (shape === null) return [];
  const whole = shape.partitionRange(partition);
  const parts = sums.length / LOW_BYTES;
  if (!trees.isBuilt(partition) || parts === 0 || shape.leaves % parts !== 0) return [whole];
  // An unreadable row is in no sum.
  for (const row of trees.leftOut) if (row.partition === partition) return [whole];
  const leavesEach = shape.leaves / parts;
  const mine = trees.lowSums(policy, partition, 0, parts, leavesEach);
  const unsure = leavesRebuilding(r, trees, partition);
  const width = (whole.to - whole.from) / parts;
  const spans: { from: number; to: number }[] = [];
  for (let part = 0; part < parts; part++) {
    const isUnsure = unsure.some((leaf) => Math.floor(leaf / leavesEach) === part);
    if (!isUnsure && isSamePart(mine, sums, part)) continue;
    const from = whole.from + part * width;
    const last = spans.at(-1);
    if (last?.to === from) last.to = from + width;
    else spans.push({ from, to: from + width });
  }
  return spans;
}

function isSamePart(a: Uint8Array, b: Uint8Array, part: number): boolean {
  for (let at = part * LOW_BYTES; at < (part + 1) * LOW_BYTES; at++) {
    if (a[at] !== b[at]) return false;
  }
  return true;
}

/** Leaves with a row that was rewritten after a failed read. It may be incomplete even if both sides match. */
function leavesRebuilding(r: Deps, trees: Trees, partition: number): readonly number[] {
  const { shape } = trees;
  if (r.may.countForAllRows || shape === null) return [];
  return r.rebuild.rows
    .filter(({ key }) => partitionOf(key.hash, shape.partitions) === partition)
    .map(({ key }) => shape.leafOf(key.hash));
}
