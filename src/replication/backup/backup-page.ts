/** One page of a full backup: the merged records of a range of keys or of the ring, and what may be missing. */
import { RING_POSITIONS } from "../../core/base/key.ts";
import { KEY_ORDER_START, STARTING_OVER } from "../../core/records/backup-entry.ts";
import type { PositionCursor } from "../../env/disk.ts";
import { BACKUP_RUN, BEFORE_ALL, compareKeys, type RunRequest } from "./backup-messages.ts";
import { GatheredRows, gatherPage } from "./gather-page.ts";
import { readKeyCursor, writeKeyCursor } from "./increment-page.ts";
import { MemberPoll } from "./member-poll.ts";
import {
  type BackupPageOutcome,
  type Deps,
  mergePage,
  shardGaps,
  underLayout,
} from "./merge-page.ts";
import type { StartEpochs } from "./new-rows.ts";
import type { RunReader } from "./read-run.ts";
import { type StartDeps, withStartEpochs } from "./start-epochs.ts";

/** A window is sized to use this share of the nodes' limits, because rows beyond the earliest end are read again. */
const USED_PERCENT = 75;
const WIDTH_GROWTH_MAX = 8;
/** The pass, its first layout version, a 1 for each storage member that was ever incomplete or else a 0, and a key. */
const RUN_CURSOR = /^k(\d{1,10})\.(\d{1,15})\.([01]+)\.(.*)$/;

interface Cursor {
  readonly after: PositionCursor;
  /** Of the next window, in ring positions. */
  readonly width: number;
}

export function backupPage(
  r: StartDeps,
  runs: RunReader,
  cursor: string | null,
): Promise<BackupPageOutcome> {
  return withStartEpochs(r, cursor, async (text, start) => {
    if (text?.startsWith(KEY_ORDER_START)) return await runPage(r, runs, text, start);
    return await ringPage(r, text, start);
  });
}

/** In ring order a cursor is a position, so it is valid on every node, under every layout, and for any time. */
async function ringPage(
  r: Deps,
  text: string | null,
  start: StartEpochs | undefined,
): Promise<BackupPageOutcome> {
  const cursor = readCursor(text ?? STARTING_OVER.cursor);
  if (cursor === null) return { status: "bad-cursor" };
  const to = Math.min(RING_POSITIONS, cursor.after.position + cursor.width);
  return await underLayout(r, async (layout) => {
    const gathered = await gatherPage(r, layout, cursor.after, to, start);
    const merged = await mergePage(r, layout, gathered);
    if (merged === null) return null;
    const after = merged.end ?? { ...BEFORE_ALL, position: to };
    const width = nextWidth(after.position - cursor.after.position, gathered.usedPercent);
    return {
      status: "ok",
      entries: merged.entries,
      cursor: after.position < RING_POSITIONS ? writeCursor({ after, width }) : null,
      progress: after.position / RING_POSITIONS,
      gaps: [...shardGaps(layout, gathered, cursor.after.position, after.position), ...merged.gaps],
      incomplete: merged.incomplete,
    };
  });
}

/**
 * In key order, a member's pages count only once it has counted all its rows (pass-count.ts). If one cannot, gaps are
 * judged anew for the whole pass. If that proves too little, the backup starts over in ring order.
 */
async function runPage(
  r: Deps,
  own: RunReader,
  text: string,
  start: StartEpochs | undefined,
): Promise<BackupPageOutcome> {
  const [, id = r.env.random.below(2 ** 32), version, marks, key = ""] =
    RUN_CURSOR.exec(text) ?? [];
  const after = text === KEY_ORDER_START ? BEFORE_ALL : readKeyCursor(key);
  if (after === null) return { status: "bad-cursor" };
  return await underLayout(r, async (layout) => {
    const poll = new MemberPoll(r, layout);
    const gathered = new GatheredRows(poll, compareKeys);
    const common = { ...gathered.limits, layoutVersion: layout.version, pass: Number(id), after };
    const readHere = (request: RunRequest) => own(layout, request);
    const ask = (owned: boolean, senders = poll.sound) =>
      poll.ask(BACKUP_RUN, () => ({ ...common, owned, senders, start }), readHere);
    // Hints and orphaned rows come first, as in gather-page.ts.
    const others = await ask(false);
    const owners = await ask(true);
    const hasFailed = [...others.values(), ...owners.values()].some(({ proof }) => proof.hasFailed);
    if (hasFailed) return STARTING_OVER;
    for (const responses of [others, owners]) gathered.add(responses);
    const merged = await mergePage(r, layout, gathered);
    if (merged === null) return null;
    const gaps = [...shardGaps(layout, gathered, 0, RING_POSITIONS), ...merged.gaps];
    const { entries, end } = merged;
    const members = poll.storage.toSorted();
    const incomplete = new Set(merged.incomplete);
    let counted = 0;
    let stored = 0;
    let counting = 0;
    for (const [node, { proof }] of owners) {
      if (proof.counted === null) {
        incomplete.add(node);
      } else {
        counted += proof.counted;
        stored += proof.stored;
        counting++;
      }
    }
    for (const [at, node] of members.entries())
      if (incomplete.has(node) || marks?.[at] === "1") poll.problems.set(node, "is unproven");
    const newMarks = members.map((node) => Number(poll.problems.has(node))).join("");
    const firstVersion = Number(version ?? layout.version);
    // A silent member may still return before the last page.
    const awaited = end === null || gaps.length > 0 ? members.length : owners.size;
    const hasAllCounts = counting === awaited && members.length === (marks ?? newMarks).length;
    // Earlier layouts may have had other members, labels and quorums.
    const isProven =
      hasAllCounts ||
      (firstVersion === layout.version &&
        shardGaps(layout, gathered, 0, RING_POSITIONS).length === 0);
    if (!isProven) {
      for (const value of entries.flatMap(({ values }) => values))
        if ("close" in value) value.close();
      // A caller that waits the gaps out repeats its cursor, and so keeps its pages.
      return { ...STARTING_OVER, gaps };
    }
    const cursor = end && `k${id}.${firstVersion}.${newMarks}.${writeKeyCursor(end)}`;
    const progress = end === null ? 1 : Math.min(1, counted / Math.max(1, stored));
    return { status: "ok", entries, cursor, progress, gaps, incomplete: [...incomplete] };
  });
}

function nextWidth(covered: number, usedPercent: number): number {
  const growth = Math.min(WIDTH_GROWTH_MAX, USED_PERCENT / Math.max(1, usedPercent));
  return Math.min(RING_POSITIONS, Math.max(1, Math.floor(covered * growth)));
}

function writeCursor({ after, width }: Cursor): string {
  return `${after.position}.${writeKeyCursor(after)}.${width}`;
}

function readCursor(text: string): Cursor | null {
  const [, position, key = "", width] = /^(\d{1,16})\.(.*)\.([1-9]\d{0,15})$/.exec(text) ?? [];
  const name = Number(position) < RING_POSITIONS ? readKeyCursor(key) : null;
  return name && { after: { ...name, position: Number(position) }, width: Number(width) };
}
