/** Turns the rows that the members have sent for a page into its entries, and says what may be missing from them. */
import { byteString } from "../../core/base/bytes.ts";
import type { NamespaceId } from "../../core/base/ids.ts";
import type { Key } from "../../core/base/key.ts";
import {
  BACKUP_PAGE_BYTES,
  BACKUP_WINDOW_TIMEOUT_MS,
  REQUEST_TIMEOUT_DEFAULT_MS,
} from "../../core/base/limits.ts";
import { hasDecisions, isPending } from "../../core/intents/pending-rows.ts";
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
import { type AtomicKeys, foundOf } from "../atomic/atomic-keys.ts";
import type { Budget } from "../atomic/intents.ts";
import { fetchValues, lacksValue } from "../get/fetch-values.ts";
import type { LocalRead, Needs } from "../replica/context.ts";
import type { ValueReader } from "../replica/requests.ts";
import { keyOf } from "../replica/rows.ts";
import { routeOf } from "../routing/route.ts";
import { OwnersReader } from "../values/owners-reader.ts";
import type { Copies, GatherDeps, GatheredRows } from "./gather-page.ts";
import { partitionAt } from "./read-window.ts";

export type Deps = GatherDeps &
  LocalRead &
  Needs<"clock" | "lifeMs" | "peerTimes" | "deadlines"> & {
    readonly atomic: Pick<AtomicKeys, "committed" | "intents">;
  };

/** Attempts under newer layouts. A rebalance round that moves little data makes three layouts in a second. */
const LAYOUT_ROUNDS_MAX = 5;

export interface BackupPage extends Required<Omit<BackupPageHead, "entries">> {
  readonly status: "ok";
  readonly entries: readonly {
    readonly entry: BackupEntry;
    /** One for each sibling. The receiver of the page must close the readers. */
    readonly values: readonly (Uint8Array | ValueReader)[];
  }[];
}

/** `busy`: the layout or a record changed too often. */
export type BackupPageOutcome =
  BackupPage | { readonly status: "bad-cursor" | "not-formed" | "busy" };

interface Merged {
  readonly key: Key;
  readonly copies: Copies;
  readonly record: CausalRecord;
  /** The row has an intent or a decision of a transaction. */
  readonly isPending: boolean;
  /** Its value may be a commit that has lost its round, and the page reports no gap that would warn of that. */
  readonly mustBeDecided: boolean;
}

interface MergedPage extends Pick<BackupPage, "entries" | "gaps" | "incomplete"> {
  /** The last key that the entries cover; null for all that was asked for. */
  readonly end: PositionCursor | null;
}

/** Repeats `read` under the newest layout while it returns null. */
export async function underLayout(
  r: Deps,
  read: (layout: ActiveLayout) => Promise<BackupPage | null>,
): Promise<BackupPageOutcome> {
  for (let round = 0; round < LAYOUT_ROUNDS_MAX; round++) {
    const layout = r.membership.layout();
    if (layout === undefined || !layout.document.formed) return { status: "not-formed" };
    const page = await read(layout);
    if (page !== null) return page;
  }
  return { status: "busy" };
}

/** Its gaps are those of single keys. Null if the layout has changed, or a value could not be fetched or decided. */
export async function mergePage(
  r: Deps,
  layout: ActiveLayout,
  gathered: GatheredRows,
): Promise<MergedPage | null> {
  if (r.membership.layout()?.version !== layout.version) return null;
  const { merged, gaps, incomplete, end } = merge(r, layout, gathered);
  const outcomes = await Promise.all(
    merged.map((one) => (one.isPending ? decided(r, layout, one) : withValues(r, layout, one))),
  );
  const whole = outcomes.filter((one) => one !== null);
  if (whole.length < merged.length) return null;
  if (whole.some(({ record }) => record.siblings.some(lacksValue))) return null;
  const entries = whole.flatMap((one) => entryOf(r, one));
  return { entries, gaps, incomplete: [...incomplete], end };
}

/** Merges the copies of each key, and keeps those that have a live sibling or may get one, until the page is full. */
function merge(r: Deps, layout: ActiveLayout, gathered: GatheredRows) {
  const merged: Merged[] = [];
  const gaps: BackupGap[] = [];
  const incomplete = new Set(gathered.poll.incomplete);
  const nowMs = r.clock.nowForExpiryMs();
  let bytes = 0;
  for (const copies of gathered.keys()) {
    const { position, namespace, keyBytes } = copies[0] as Copies[number];
    const policy = layout.namespaceById(namespace as NamespaceId)?.policy;
    if (policy === undefined) continue;
    const key = keyOf(r, namespace, keyBytes);
    const damaged = copies.filter(({ record }) => record === null).map(({ node }) => node);
    for (const node of damaged) incomplete.add(node);
    const partition = partitionAt(layout, position);
    if (damaged.length > 0 && gathered.poll.suspects(policy, partition) === null) {
      const found = gathered.poll.suspects(policy, partition, damaged);
      if (found !== null) gaps.push({ ...found, policy, key: key?.text ?? byteString(keyBytes) });
    }
    const row = copies.reduce((all, one) => mergeRecords(all, one.record ?? all), EMPTY_RECORD);
    const record = dataOf(row);
    const pending = isPending(row);
    const hasValue = record.siblings.some((sibling) => isLive(sibling, nowMs));
    if (key === null || !(hasValue || pending)) continue;
    const isCounter = layout.namespaceById(key.namespace)?.kind === "counters";
    merged.push({
      key,
      copies,
      record: isCounter ? summed(r, record) : record,
      isPending: pending,
      mustBeDecided:
        hasDecisions(row) && gathered.poll.suspects(policy, partition, damaged) === null,
    });
    // The value of an intent is in the ledger.
    bytes += recordBytes(pending ? row : record);
    if (bytes >= BACKUP_PAGE_BYTES)
      return { merged, gaps, incomplete, end: { position, namespace, keyBytes } };
  }
  return { merged, gaps, incomplete, end: gathered.end };
}

/** A counter is backed up as a get shows it. A deleted one has no sibling, and so gets no entry. */
function summed({ env, clock }: Deps, record: CausalRecord): CausalRecord {
  const siblings = shownCounter(env.hasher, record, counterTimeMs(clock, record, null));
  return { context: siblings.map(({ dot }) => dot), siblings };
}

/**
 * The key as a get shows it. Its row may hold a commit that has lost its round, or lack a committed value that is still
 * an intent, so a backup would have half of a transaction whose coordinator died just before it began.
 *
 * The get also needs the owners of an intent's primary. Without them the value under the intent will do, since that
 * transaction is not acknowledged. Null if the key's own owners cannot tell whether a commit has won.
 */
async function decided(r: Deps, layout: ActiveLayout, one: Merged): Promise<Merged | null> {
  const timeoutMs = Math.min(REQUEST_TIMEOUT_DEFAULT_MS, r.lifeMs / 2);
  const budget = (): Budget => ({ dueMs: r.env.clock.monotonicMs() + timeoutMs, isBulk: true });
  let read = await r.atomic.committed(one.key, budget());
  if (read.status !== "decided" && one.mustBeDecided) {
    read = await r.atomic.intents.read(one.key, budget());
  }
  if (read.status === "decided") return { ...one, record: foundOf(read).record ?? EMPTY_RECORD };
  return one.mustBeDecided ? null : await withValues(r, layout, one);
}

/** Only one owner has sent values, and it may have lacked the newest. */
async function withValues(r: Deps, layout: ActiveLayout, one: Merged): Promise<Merged> {
  const route = one.record.siblings.some(lacksValue) ? routeOf(layout, one.key) : undefined;
  if (route === undefined) return one;
  const responses = new Map(one.copies.map(({ node, record }) => [node, { record, counts: true }]));
  const deadlineMs = r.env.clock.monotonicMs() + BACKUP_WINDOW_TIMEOUT_MS;
  const fetched = await fetchValues(r, route, one.key, one.record, responses, deadlineMs);
  return { ...one, record: dataOf(fetched) };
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
    return new OwnersReader(r, key, one, BACKUP_WINDOW_TIMEOUT_MS, true);
  });
  return [{ entry: { namespace: key.namespace, key: key.text, siblings }, values }];
}

/** One gap for each policy in use that has an affected shard between the two ring positions. */
export function shardGaps(
  layout: ActiveLayout,
  gathered: GatheredRows,
  from: number,
  to: number,
): BackupGap[] {
  if (gathered.poll.incomplete.length === 0) return [];
  const gaps: BackupGap[] = [];
  for (const policy of new Set(layout.document.namespaces.map((entry) => entry.policy))) {
    const nodes = new Map<string, BackupGap["nodes"][number]>();
    let countsNodes = false;
    for (let p = partitionAt(layout, from); p <= partitionAt(layout, to); p++) {
      const found = gathered.poll.suspects(policy, p);
      for (const node of found?.nodes ?? []) nodes.set(node.id, node);
      countsNodes ||= found?.countsNodes === true;
    }
    if (nodes.size > 0)
      gaps.push({ nodes: [...nodes.values()], policy, ...(countsNodes && { countsNodes }) });
  }
  return gaps;
}
