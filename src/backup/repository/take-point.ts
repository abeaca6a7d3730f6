/**
 * The rules by which a restore point is taken of a cluster
 * (docs/internals/backup-format.md#increments-follow-the-members-sequences). The simulator runs this file as it is.
 */
import {
  type BackupPageHead,
  type BackupPositions,
  type MemberPositions,
  STARTING_OVER,
} from "../../core/records/backup-entry.ts";
import { type ChainEntries, extendChain, type Point, type Position } from "./point.ts";

const GENERATION_MS = 24 * 3_600_000;
/**
 * Increments with fewer entries than this never cause a full point. They cost a restore next to nothing, and without
 * this floor an empty or tiny cluster would begin a generation with nearly every point.
 */
const INCREMENT_ENTRIES_MIN = 1_000;

export interface Parent
  extends Pick<Point, "startedAtMs" | "fullAtMs" | "forced" | "starts" | "positions"> {
  readonly chainEntries: ChainEntries;
}

export interface PointSource {
  positions(): Promise<BackupPositions>;
  /** Reads the catalog and begins a point, in place of any that was begun. `whyFull` is null for an increment. */
  begin(whyFull: string | null): Promise<void>;
  /** Reads a page into that point, and waits out or records its gaps. `since` is null for a full point. */
  page(
    since: MemberPositions | null,
    cursor: string | null,
  ): Promise<Pick<BackupPageHead, "cursor" | "entries" | "incomplete">>;
}

export interface TakenPoint {
  readonly start: BackupPositions;
  readonly whyFull: string | null;
  readonly positions: Point["positions"];
  readonly chainEntries: ChainEntries;
}

/** `parent` is the newest complete point, or why there is none to build on. */
export async function takePoint(source: PointSource, parent: Parent | string): Promise<TakenPoint> {
  // Whatever is written from here on is above these positions, and so in the next point.
  const start = await source.positions();
  const whyFull = whyNoIncrement(parent, start) ?? whyGenerationEnds(parent, start);
  const base = whyFull === null && typeof parent !== "string" ? parent : null;
  const before = base?.positions ?? null;
  const entriesMax = base === null ? Infinity : incrementEntriesMax(base, start);
  await source.begin(whyFull);
  const since = before && withoutTimes(before);
  const incomplete = new Set<string>();
  let cursor: string | null = null;
  let entries = 0;
  do {
    const page: Awaited<ReturnType<PointSource["page"]>> = await source.page(since, cursor);
    for (const node of page.incomplete) incomplete.add(node);
    entries += page.entries;
    cursor = page.cursor;
    if (cursor !== null && entries > entriesMax) {
      return await takePoint(source, "new keys arrived faster than the increment could read them");
    }
    if (cursor === STARTING_OVER.cursor) {
      await source.begin(whyFull);
      entries = 0;
    }
  } while (cursor !== null);
  // Tombstones may also have been reaped while the pages were read.
  const whyNot = since === null ? null : whyNoIncrement(parent, await source.positions());
  if (whyNot !== null) return await takePoint(source, whyNot);
  const isKnown = start.tooOld.length === 0;
  return {
    start,
    whyFull,
    positions: isKnown ? advance(before, start, incomplete) : null,
    chainEntries: extendChain(base?.chainEntries ?? null, entries),
  };
}

/**
 * Why an increment would be correct, but a full point is due. This is asked only before reading: an increment that has
 * been read is kept, however large or late it is, and the next point is the full one.
 */
function whyGenerationEnds(parent: Parent | string, now: BackupPositions): string | null {
  if (typeof parent === "string") return null;
  if (now.toMs - parent.fullAtMs >= GENERATION_MS) return "the last full point is a day old";
  const { full, increments } = parent.chainEntries;
  if (increments < Math.max(full / 2, INCREMENT_ENTRIES_MIN)) return null;
  return "the increments hold at least half as many keys as the last full point";
}

/**
 * What ends an increment that chases appends. It reads in key order, and cannot leave out every kind of new key
 * (new-rows.ts), whereas a full point can fall back to ring order. A key that exists at the start is in the chain, or
 * has taken a sequence number since. So an increment with twice as many entries consists mostly of later keys, and
 * no number of changes before its start can reach this limit.
 */
function incrementEntriesMax({ chainEntries, positions }: Parent, start: BackupPositions): number {
  let keysMax = chainEntries.full + chainEntries.increments;
  for (const [node, now] of Object.entries(start.members)) {
    if (now !== null) keysMax += now.sequence - (positions?.[node]?.sequence ?? 0);
  }
  return 2 * Math.max(keysMax, INCREMENT_ENTRIES_MIN);
}

/** Why an increment could miss a change. */
function whyNoIncrement(parent: Parent | string, now: BackupPositions): string | null {
  if (typeof parent === "string") return parent;
  if (now.tooOld.length > 0) return "a member runs a version without increments";
  const { positions } = parent;
  if (positions === null) return "the last point was taken from a version without increments";
  if (now.forced !== parent.forced) return "a layout was forced";
  if (now.toMs < parent.startedAtMs) return "the cluster's clock has gone back";
  if (now.toMs - parent.startedAtMs > now.graceMs / 3) {
    return "the last point is older than a third of --grace-ms";
  }
  // A database that is put back to an older state keeps its id, unless a peer notices.
  if (!now.starts.some((start) => parent.starts.includes(start))) return "every node has restarted";
  // Rows that vanish with a database leave no tombstone, so no increment could name them.
  const members = Object.keys(now.members);
  if (members.sort().join() !== Object.keys(positions).sort().join()) {
    return "the storage nodes have changed";
  }
  const replaced = members.find((node) => !continues(positions[node], now.members[node]));
  if (replaced === undefined) return null;
  return `node ${replaced.slice(0, 8)} has another database, or was missing from the last full point`;
}

function continues(before: Position | null | undefined, now: MemberPositions[string] | undefined) {
  return !now || (before?.database === now.database && before.sequence <= now.sequence);
}

function withoutTimes(positions: NonNullable<Point["positions"]>): MemberPositions {
  return Object.fromEntries(
    Object.entries(positions).map(([node, position]) => [
      node,
      position && { database: position.database, sequence: position.sequence },
    ]),
  );
}

/** A member's position moves on only if every page has all its rows. */
function advance(
  before: Point["positions"],
  start: BackupPositions,
  incomplete: ReadonlySet<string>,
): Point["positions"] {
  const positionOf = (node: string): Position | null => {
    const was = before?.[node] ?? null;
    const now = start.members[node] ?? null;
    if (now !== null && !incomplete.has(node)) return { ...now, atMs: start.toMs };
    // The member's rows are missing, so this point may replace the parent's entry of a key with an older one. That can
    // lose a write that was still replicating at the old position. So that position is kept only if all writes from
    // that time have ended. Otherwise it falls to 0, and the next point reads all of the member's rows.
    if (was !== null && start.fromMs - was.atMs > start.writeLifeMs) return was;
    const known = was ?? now;
    return known && { database: known.database, sequence: 0, atMs: 0 };
  };
  return Object.fromEntries(Object.keys(start.members).map((node) => [node, positionOf(node)]));
}
