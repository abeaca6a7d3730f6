/** Scans other owners and merges their rows page by page, for a database that may have lost data (recovery.ts). */
import { PeerError } from "../../cluster/peers/wire/peer-channel.ts";
import { keyAfter } from "../../core/base/bytes.ts";
import type { NamespaceId, NodeId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import type { KeyRange } from "../../core/base/key-range.ts";
import { LIST_LIMIT_MAX, REQUEST_TIMEOUT_DEFAULT_MS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { EMPTY_RECORD, mergeRecords, newestStamp, recordBytes } from "../../core/records/record.ts";
import { decodeHead } from "../../core/records/record-codec.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import { exchange } from "../messages/ask.ts";
import {
  decodeReadResponse,
  encodeRead,
  READ,
  type ReadResponse,
  SCAN,
  type ScanResponse,
  type ScanRow,
} from "../messages/data-messages.ts";
import { type Ask, readWhole } from "../messages/read-whole.ts";
import { timeoutForBytes } from "../messages/travel-time.ts";
import type { Needs, RecordMerge } from "../replica/context.ts";
import { holdsDurably, keyOf } from "../replica/rows.ts";
import type { ShardSet } from "../replica/shard-set.ts";
import { routeOf } from "../routing/route.ts";
import { stillOwns } from "../routing/still-owns.ts";
import { mergeShown } from "../values/merge-shown.ts";

type Deps = RecordMerge & Needs<"refreshLayout" | "scheduler">;

const FETCHES_AT_ONCE = 16;
/** If a page lacks more rows, the bulk transfer has probably failed, and is tried again. */
const FETCHES_PER_PAGE_MAX = 64;
/** The most rows to retry one by one. Beyond that, a full rescan of the peer takes fewer messages. */
const LACKING_MAX = 1_000;

/**
 * Returns null if the node does not respond or omits values. Without `head`, it first requests the head to size the
 * timeout, so that an unresponsive node does not get the long timeout of a large value.
 */
export function readFrom(
  r: Deps,
  key: Key,
  node: NodeId,
  head?: CausalRecord,
): Promise<ReadResponse | null> {
  const askWithin =
    (timeoutMs: number): Ask =>
    (kind, fields) =>
      r.channel.send(node, kind, fields, { timeoutMs, queue: "batch" });
  return underNewestLayout(r, node, async (version) => {
    let known = head;
    if (known === undefined) {
      const fields = encodeRead(version, key, 0, null);
      const response = await askWithin(REQUEST_TIMEOUT_DEFAULT_MS)(READ, fields);
      known = decodeReadResponse(r.env.hasher, response, node).record ?? EMPTY_RECORD;
    }
    const ask = askWithin(timeoutForBytes(recordBytes(known)));
    return readWhole(r.env.hasher, node, version, key, ask);
  });
}

/**
 * Returns null if the peer does not respond. Retries once if the peer has a newer layout: creating or deleting any
 * namespace changes the layout, and must not restart a scan that takes hours.
 */
async function underNewestLayout<T>(
  r: Deps,
  peer: NodeId,
  ask: (version: number) => Promise<T>,
): Promise<T | null> {
  for (let isAgain = false; ; isAgain = true) {
    try {
      return await ask(r.membership.layout()?.version ?? 0);
    } catch (error) {
      if (!(error instanceof PeerError)) throw error;
      if (isAgain || error.code !== "stale_layout") return null;
      await r.refreshLayout(peer);
    }
  }
}

export function allOf(layout: ActiveLayout): KeyRange[] {
  const start = new Uint8Array(0);
  return layout.document.namespaces.map(({ id }) => ({ namespace: id, start, end: null }));
}

/**
 * Returns the ranges that remain because the peer did not deliver them or the node is stopping. This avoids repeated
 * full scans of a peer that has one unreadable row whose other owner is down for days.
 */
export async function mergeRanges(
  r: Deps,
  layout: ActiveLayout,
  peer: NodeId,
  ranges: readonly KeyRange[],
  rebuilding: ShardSet,
  isStopping: () => boolean,
  pullInBulk: () => Promise<void>,
): Promise<readonly KeyRange[]> {
  const lacking: KeyRange[] = [];
  const beganMs = r.env.clock.wallMs();
  for (const [at, range] of ranges.entries()) {
    const { namespace } = range;
    let rest = range;
    let reverse = false;
    for (;;) {
      const left = [...lacking, rest, ...ranges.slice(at + 1)];
      const page = await scanPage(r, peer, rest, reverse);
      // The peer was not rebuilding at the introduction, so it has lost its database since.
      if (page === null || (page.rebuilding && rebuilding.isEmpty)) return left;
      // The peer is holding back restored rows. The scan is incomplete until it has settled them.
      if (page.holdsApart) return left;
      const wanted = await notHeld(r, namespace, page.rows);
      if (isStopping()) return left;
      if (wanted.length > FETCHES_PER_PAGE_MAX) await pullInBulk();
      for (let i = 0; i < wanted.length; i += FETCHES_AT_ONCE) {
        if (isStopping()) return left;
        const rows = wanted.slice(i, i + FETCHES_AT_ONCE);
        const merged = await Promise.all(
          rows.map((row) => mergeRow(r, r.membership.layout() ?? layout, peer, namespace, row)),
        );
        if (merged.includes("failed")) return left;
        // Keep scanning, so that the peer discovers all its unreadable rows and recovers them before the retry.
        for (const [j, { key }] of rows.entries()) {
          if (merged[j] === "lacking") lacking.push({ namespace, start: key, end: keyAfter(key) });
        }
      }
      const last = page.rows.at(-1);
      if (!page.more || last === undefined) break;
      rest = reverse ? { ...rest, end: last.key } : { ...rest, start: keyAfter(last.key) };
      if (isChasingWrites(page.rows, beganMs)) reverse = !reverse;
    }
  }
  return lacking.length > LACKING_MAX ? allOf(layout) : lacking;
}

/**
 * Ascending keys land ahead of a forward scan, perhaps faster than it reads, but behind one that comes from the other
 * end. So a scan turns around after a page of nothing but recent writes. It still reads each key of its range, so a
 * wrong clock does no harm.
 */
function isChasingWrites(rows: readonly ScanRow[], beganMs: number): boolean {
  return rows.every(({ head }) => head !== null && newestStamp(decodeHead(head)) / 1000 >= beganMs);
}

async function scanPage(
  r: Deps,
  peer: NodeId,
  range: KeyRange,
  reverse: boolean,
): Promise<ScanResponse | null> {
  const asked = { ...range, reverse, limit: LIST_LIMIT_MAX };
  const options = { timeoutMs: REQUEST_TIMEOUT_DEFAULT_MS, queue: "direct" } as const;
  const page = await underNewestLayout(r, peer, (layoutVersion) =>
    exchange(r, peer, SCAN, { layoutVersion, ...asked }, options),
  );
  // The peer has verified the checksums of the heads, but not decoded them.
  const checked = ({ key, head }: ScanRow): ScanRow => ({
    key,
    head: head && orNull(() => decodeHead(head)) && head,
  });
  return page && { ...page, rows: page.rows.map(checked) };
}

/** Leaves out the rows that this node does not own, and those that a durable local record covers. */
async function notHeld(
  r: Deps,
  namespace: NamespaceId,
  rows: readonly ScanRow[],
): Promise<readonly ScanRow[]> {
  const isWanted = ({ key: keyBytes, head }: ScanRow): boolean => {
    const key = keyOf(r, namespace, keyBytes);
    if (key === null || !stillOwns(r, key)) return false;
    return head === null || !holdsDurably(r, key, decodeHead(head));
  };
  const wanted: ScanRow[] = [];
  await r.store.readAhead.rows(rows, "read", (row) => keyOf(r, namespace, row.key));
  await r.scheduler.inSlices("recovery", rows, (slice) => {
    wanted.push(...slice.filter(isWanted));
  });
  return wanted;
}

/** `lacking`: this node needs the row, but the peer lacks it too. `failed`: the peer did not deliver it. */
async function mergeRow(
  r: Deps,
  layout: ActiveLayout,
  peer: NodeId,
  namespace: NamespaceId,
  row: ScanRow,
): Promise<"merged" | "lacking" | "failed"> {
  const key = keyOf(r, namespace, row.key);
  const route = key === null ? undefined : routeOf(layout, key);
  if (key === null || route === undefined || !route.owners.all.includes(r.self)) return "merged";
  // The peer cannot read this row, so another owner must supply it. If the peer is not an owner, the key is corrupt.
  if (row.head === null) return route.owners.all.includes(peer) ? "lacking" : "merged";
  const stored = r.replica.read(key);
  const local = stored.state === "record" ? stored.record : EMPTY_RECORD;
  const head = decodeHead(row.head);
  if (mergeRecords(local, head) === local) {
    // The row may be in the open commit batch, which a full disk can roll back.
    if (stored.state === "record") await r.store.whenDurable(stored.sequence);
    return "merged";
  }
  const diesMs = r.env.clock.monotonicMs() + r.lifeMs;
  const response = await readFrom(r, key, peer, head);
  if (response === null) return "failed";
  if (response.record === null) return "lacking";
  return (await mergeShown(r, { key, record: response.record, diesMs })) ? "merged" : "failed";
}
