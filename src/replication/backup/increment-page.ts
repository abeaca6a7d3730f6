/**
 * One page of an incremental backup, in key order
 * (docs/internals/backup-format.md#increments-follow-the-members-sequences). The members first name the keys that have
 * changed since their positions. Those keys are then read from all members, as in a full backup.
 */
import { base64UrlDecode, base64UrlEncode } from "../../core/base/bytes.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { RING_POSITIONS } from "../../core/base/key.ts";
import { BACKUP_PAGE_ROWS } from "../../core/base/limits.ts";
import { orNull } from "../../core/base/or-null.ts";
import type { ActiveLayout } from "../../core/layout/active-layout.ts";
import {
  type BackupPositions,
  backupTombstone,
  type MemberPositions,
} from "../../core/records/backup-entry.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { keyOf } from "../replica/rows.ts";
import {
  BEFORE_ALL,
  compareKeys,
  earlier,
  type KeyName,
  ROW_KEY_BYTES_MAX,
} from "./backup-messages.ts";
import { GatheredRows } from "./gather-page.ts";
import { CHANGED_KEYS, type ChangedKeysRequest, KEY_ROWS, POSITION } from "./increment-messages.ts";
import { MemberPoll } from "./member-poll.ts";
import {
  type BackupPage,
  type BackupPageOutcome,
  type Deps,
  mergePage,
  shardGaps,
  underLayout,
} from "./merge-page.ts";
import type { StartEpochs } from "./new-rows.ts";
import { readChangedKeys, readKeyRows, readPosition } from "./read-changes.ts";
import { type StartDeps, withStartEpochs } from "./start-epochs.ts";

/** Hints and orphaned rows first, then the owners' rows. See gather-page.ts. */
const NAMING_PASSES = [false, true] as const;
const READING_PASSES = [false, true] as const;

interface Named {
  /** In key order, each once. */
  readonly names: readonly KeyName[];
  /** The last key that they cover; null for all. */
  readonly end: KeyName | null;
}

/** Null before the cluster has formed. */
export async function backupPositions(r: Deps): Promise<BackupPositions | null> {
  const layout = r.membership.layout();
  if (layout?.document.formed !== true) return null;
  const fromMs = Math.floor(r.clock.nowForExpiryMs());
  const poll = new MemberPoll(r, layout);
  const readHere = () => readPosition(r);
  const responses = await poll.ask(POSITION, () => undefined, readHere);
  const members = poll.storage.toSorted().map((node) => {
    const response = responses.get(node);
    return [node, response ? { database: response.database, sequence: response.sequence } : null];
  });
  return {
    members: Object.fromEntries(members),
    starts: Array.from(responses.values(), ({ start }) => start),
    tooOld: [],
    fromMs,
    toMs: Math.ceil(r.clock.nowForExpiryMs()),
    graceMs: Math.min(r.graceMs, ...Array.from(responses.values(), ({ graceMs }) => graceMs)),
    // A request lives no longer than a message, and its last message as long again.
    writeLifeMs: 2 * r.lifeMs,
    forced: layout.document.generation,
  };
}

export function incrementPage(
  r: StartDeps,
  since: MemberPositions,
  cursor: string | null,
): Promise<BackupPageOutcome> {
  // The new rows that it leaves out are above this point's positions, which were read first. The next point has them.
  return withStartEpochs(r, cursor, (text, start) => changesPage(r, since, text, start));
}

/** A cursor is a key, so it is valid on every node, under every layout, and for any time. */
async function changesPage(
  r: Deps,
  since: MemberPositions,
  text: string | null,
  start: StartEpochs | undefined,
): Promise<BackupPageOutcome> {
  const after = text === null ? BEFORE_ALL : readKeyCursor(text);
  if (after === null) return { status: "bad-cursor" };
  return await underLayout(r, async (layout) => {
    // One poll for all four passes: a member that misses any of them counts as missing.
    const gathered = new GatheredRows(new MemberPoll(r, layout), compareKeys);
    const named = await nameKeys(r, layout, gathered, since, { after, start });
    if (named.names.length > 0) await readKeys(r, layout, gathered, named.names);
    const merged = await mergePage(r, layout, gathered);
    if (merged === null) return null;
    const end = earlier<KeyName>(named.end, merged.end, compareKeys);
    const gaps = [...shardGaps(layout, gathered, 0, RING_POSITIONS), ...merged.gaps];
    const covered = named.names.filter((name) => end === null || compareKeys(name, end) <= 0);
    return {
      status: "ok",
      entries: [...merged.entries, ...deletions(r, covered, merged.entries)],
      cursor: end && writeKeyCursor(end),
      progress: end === null ? 1 : 0,
      gaps,
      incomplete: merged.incomplete,
    };
  });
}

async function nameKeys(
  r: Deps,
  layout: ActiveLayout,
  { poll, limits: { rowsMax } }: GatheredRows,
  since: MemberPositions,
  { after, start }: Pick<ChangedKeysRequest, "after" | "start">,
): Promise<Named> {
  let all: KeyName[] = [];
  let end: KeyName | null = null;
  for (const owned of NAMING_PASSES) {
    const request: Omit<ChangedKeysRequest, "since"> = {
      layoutVersion: layout.version,
      owned,
      after,
      until: end,
      rowsMax,
      start,
    };
    const responses = await poll.ask(
      CHANGED_KEYS,
      (node: NodeId) => ({ ...request, since: since[node] ?? null }),
      (own) => readChangedKeys(r, layout, own),
    );
    for (const response of responses.values()) {
      all = all.concat(response.names);
      end = earlier<KeyName>(end, response.end, compareKeys);
    }
  }
  const names = all
    .filter((name) => compareKeys(name, after) > 0 && (end === null || compareKeys(name, end) <= 0))
    .sort(compareKeys)
    .filter((name, at, sorted) => compareKeys(name, sorted[at - 1] ?? after) > 0);
  if (names.length <= BACKUP_PAGE_ROWS) return { names, end };
  return { names: names.slice(0, BACKUP_PAGE_ROWS), end: names[BACKUP_PAGE_ROWS - 1] ?? null };
}

/** The changed row alone may be older than what the parent holds, so every member is asked. */
async function readKeys(
  r: Deps,
  layout: ActiveLayout,
  gathered: GatheredRows,
  names: readonly KeyName[],
): Promise<void> {
  const { poll, limits } = gathered;
  for (const owned of READING_PASSES) {
    const request = { ...limits, layoutVersion: layout.version, owned, names, senders: poll.sound };
    const readHere = () => readKeyRows(r, layout, request);
    const responses = await poll.ask(KEY_ROWS, () => request, readHere);
    gathered.add(responses);
  }
}

/** For the named keys without a live value. */
function deletions(
  r: Deps,
  names: readonly KeyName[],
  entries: BackupPage["entries"],
): BackupPage["entries"] {
  const live = new Set(entries.map(({ entry }) => `${entry.namespace}/${entry.key}`));
  return names.flatMap(({ namespace, keyBytes }) => {
    const key = keyOf(r, namespace, keyBytes)?.text;
    if (key === undefined || live.has(`${namespace}/${key}`)) return [];
    const entry = { namespace, key, siblings: [backupTombstone(0)] };
    return [{ entry, values: [new Uint8Array(0)] }];
  });
}

export function writeKeyCursor({ namespace, keyBytes }: KeyName): string {
  return `${namespace}.${base64UrlEncode(keyBytes)}`;
}

export function readKeyCursor(text: string): PositionCursor | null {
  const match = /^(\d{1,15})\.([\w-]*)$/.exec(text);
  const keyBytes = orNull(() => base64UrlDecode(match?.[2] ?? ""));
  if (match === null || keyBytes === null || keyBytes.length > ROW_KEY_BYTES_MAX) return null;
  return { position: 0, namespace: Number(match[1]), keyBytes };
}
