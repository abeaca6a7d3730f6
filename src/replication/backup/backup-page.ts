/** One page of a cluster backup: the merged records of a window of the ring, and what may be missing from them. */

import { base64UrlDecode, base64UrlEncode, byteString } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import { type Key, RING_POSITIONS } from "../../core/base/key.ts";
import { BACKUP_PAGE_BYTES, BACKUP_WINDOW_TIMEOUT_MS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import { dataOf } from "../../core/records/atomic-columns.ts";
import {
  type BackupEntry,
  type BackupGap,
  type BackupPageHead,
  backupTombstone,
} from "../../core/records/backup-entry.ts";
import { resolve } from "../../core/records/conflict.ts";
import { shownCounter } from "../../core/records/counter.ts";
import { counterTimeMs } from "../../core/records/counter-time.ts";
import { bytesOfValue, largeValueOf } from "../../core/records/large-value.ts";
import { EMPTY_RECORD, isLive, mergeRecords, recordBytes } from "../../core/records/record.ts";
import type { CausalRecord } from "../../core/records/version.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { fetchValues, lacksValue } from "../get/fetch-values.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import type { ValueReader } from "../replica/requests.ts";
import { keyOf } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import { OwnersReader } from "../values/owners-reader.ts";
import { ROW_KEY_BYTES_MAX } from "./backup-messages.ts";
import { type Copies, type GatherDeps, Window } from "./gather-window.ts";
import { partitionAt } from "./read-window.ts";

type Deps = GatherDeps & LocalRead & Needs<"clock" | "patienceMs" | "sweeper">;

/** Attempts under newer layouts. A rebalance round that moves little data makes three layouts in a second. */
const LAYOUT_ROUNDS_MAX = 5;
const FIRST_WIDTH = RING_POSITIONS / 256;
/** A window is sized to use this share of the nodes' limits, because rows beyond the earliest end are read again. */
const USED_PERCENT = 75;
const WIDTH_GROWTH_MAX = 8;

export interface BackupPage extends Omit<BackupPageHead, "entries"> {
  readonly status: "ok";
  readonly entries: readonly {
    readonly entry: BackupEntry;
    /** One for each sibling. The receiver of the page must close the readers. */
    readonly values: readonly (Uint8Array | ValueReader)[];
  }[];
}

/** `busy`: the layout or a record changed too often. */
export type BackupPageOutcome =
  | BackupPage
  | { readonly status: "bad-cursor" | "not-formed" | "busy" };

interface Cursor {
  readonly after: PositionCursor;
  /** Of the next window, in ring positions. */
  readonly width: number;
}

interface Merged {
  readonly key: Key;
  readonly copies: Copies;
  readonly record: CausalRecord;
}

/** A cursor is a ring position, so it is valid on every node, under every layout, and for any time. */
export async function backupPage(r: Deps, text: string | null): Promise<BackupPageOutcome> {
  const cursor = text === null ? { after: before(0), width: FIRST_WIDTH } : readCursor(text);
  if (cursor === null) return { status: "bad-cursor" };
  const to = Math.min(RING_POSITIONS, cursor.after.position + cursor.width);
  for (let round = 0; round < LAYOUT_ROUNDS_MAX; round++) {
    const layout = r.membership.layout();
    if (layout === undefined || !layout.document.formed) return { status: "not-formed" };
    const window = new Window(r, layout);
    await window.gather(cursor.after, to);
    if (r.membership.layout()?.version !== layout.version) continue;
    const { merged, gaps, end } = merge(r, layout, window);
    const whole = await Promise.all(merged.map((one) => withValues(r, layout, one)));
    if (whole.some(({ record }) => record.siblings.some(lacksValue))) continue;
    const after = end ?? before(to);
    const width = nextWidth(after.position - cursor.after.position, window.usedPercent);
    return {
      status: "ok",
      entries: whole.flatMap((one) => entryOf(r, one)),
      cursor: after.position < RING_POSITIONS ? writeCursor({ after, width }) : null,
      progress: after.position / RING_POSITIONS,
      gaps: [...shardGaps(layout, window, cursor.after, after), ...gaps],
    };
  }
  return { status: "busy" };
}

/** Sorts before every row at this position, since namespace ids begin at 1. */
function before(position: number): PositionCursor {
  return { position, namespace: 0, keyBytes: new Uint8Array(0) };
}

function nextWidth(covered: number, usedPercent: number): number {
  const growth = Math.min(WIDTH_GROWTH_MAX, USED_PERCENT / Math.max(1, usedPercent));
  return Math.min(RING_POSITIONS, Math.max(1, Math.floor(covered * growth)));
}

/** Merges the copies of each key, and keeps the keys that have a live sibling. Ends early when the page is full. */
function merge(r: Deps, layout: ActiveLayout, window: Window) {
  const merged: Merged[] = [];
  const gaps: BackupGap[] = [];
  const nowMs = r.clock.nowForExpiryMs();
  let bytes = 0;
  for (const copies of window.keys()) {
    const { position, namespace, keyBytes } = copies[0] as Copies[number];
    const policy = layout.namespaceById(namespace as NamespaceId)?.policy;
    if (policy === undefined) continue;
    const key = keyOf(r, namespace, keyBytes);
    const damaged = copies.filter(({ record }) => record === null).map(({ node }) => node);
    const partition = partitionAt(layout, position);
    if (damaged.length > 0 && window.suspects(policy, partition) === null) {
      const nodes = window.suspects(policy, partition, damaged);
      if (nodes !== null) gaps.push({ nodes, policy, key: key?.text ?? byteString(keyBytes) });
    }
    const row = copies.reduce((all, one) => mergeRecords(all, one.record ?? all), EMPTY_RECORD);
    const record = dataOf(row);
    if (key === null || !record.siblings.some((sibling) => isLive(sibling, nowMs))) continue;
    const isCounter = layout.namespaceById(key.namespace)?.kind === "counters";
    merged.push({ key, copies, record: isCounter ? summed(r, record) : record });
    bytes += recordBytes(record);
    if (bytes >= BACKUP_PAGE_BYTES) return { merged, gaps, end: { position, namespace, keyBytes } };
  }
  return { merged, gaps, end: window.end };
}

/** A counter is backed up as a get shows it. A deleted one has no sibling, and so gets no entry. */
function summed({ env, clock }: Deps, record: CausalRecord): CausalRecord {
  const siblings = shownCounter(env.hasher, record, counterTimeMs(clock, record, null));
  return { context: siblings.map(({ dot }) => dot), siblings };
}

/** Only one owner has sent values, and it may have lacked the newest. */
async function withValues(r: Deps, layout: ActiveLayout, one: Merged): Promise<Merged> {
  const route = one.record.siblings.some(lacksValue) ? routeOf(layout, one.key) : undefined;
  if (route === undefined) return one;
  const responses = new Map(one.copies.map(({ node, record }) => [node, { record, counts: true }]));
  const deadlineMs = r.env.clock.monotonicMs() + BACKUP_WINDOW_TIMEOUT_MS;
  return {
    ...one,
    record: dataOf(await fetchValues(r, route, one.key, one.record, responses, deadlineMs)),
  };
}

/** A write that was retried under its idempotency key appears once, as in a get. */
function entryOf(r: Deps, { key, record }: Merged): BackupPage["entries"] {
  const nowMs = r.clock.nowForExpiryMs();
  const { chosen } = resolve({ record, responses: [], owners: 0, policy: "siblings", nowMs });
  if (chosen.length === 0) return [];
  const kept = record.siblings.filter((one) => !isLive(one, nowMs) || chosen.includes(one));
  const siblings = kept.map((one) => (isLive(one, nowMs) ? one : backupTombstone(one.stamp)));
  const values = kept.map((one) => {
    if (!isLive(one, nowMs)) return new Uint8Array(0);
    if (largeValueOf(one) === null) return bytesOfValue(one);
    return new OwnersReader(r, key, one, BACKUP_WINDOW_TIMEOUT_MS);
  });
  return [{ entry: { namespace: key.namespace, key: key.text, siblings }, values }];
}

/** One gap for each policy in use that has an affected shard between the two cursors. */
function shardGaps(
  layout: ActiveLayout,
  window: Window,
  from: PositionCursor,
  to: PositionCursor,
): BackupGap[] {
  const gaps: BackupGap[] = [];
  for (const policy of new Set(layout.document.namespaces.map((entry) => entry.policy))) {
    const nodes = new Map<string, BackupGap["nodes"][number]>();
    for (let p = partitionAt(layout, from.position); p <= partitionAt(layout, to.position); p++) {
      for (const node of window.suspects(policy, p) ?? []) nodes.set(node.id, node);
    }
    if (nodes.size > 0) gaps.push({ nodes: [...nodes.values()], policy });
  }
  return gaps;
}

function writeCursor({ after, width }: Cursor): string {
  return `${after.position}.${after.namespace}.${base64UrlEncode(after.keyBytes)}.${width}`;
}

function readCursor(text: string): Cursor | null {
  const match = /^(\d{1,16})\.(\d{1,15})\.([\w-]*)\.([1-9]\d{0,15})$/.exec(text);
  const keyBytes = orNull(() => base64UrlDecode(match?.[3] ?? ""));
  if (match === null || keyBytes === null || keyBytes.length > ROW_KEY_BYTES_MAX) return null;
  const after = { position: Number(match[1]), namespace: Number(match[2]), keyBytes };
  return after.position < RING_POSITIONS ? { after, width: Number(match[4]) } : null;
}
