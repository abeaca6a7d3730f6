/** Promise 4: a reader gets `reset` only for a cause that docs/internals/watch.md lists under "The id". */
import { byteString } from "../../../src/core/base/bytes.ts";
import { CLOCK_AHEAD_MAX_MS, GRACE_DEFAULT_MS } from "../../../src/core/base/limits.ts";
import { decodeId, nodeTagOf, type WatchId } from "../../../src/replication/watch/position.ts";
import { ACTOR_META } from "../../../src/storage/contract/meta-names.ts";
import type { ErrorsDuring } from "../clocks/clock-book.ts";
import type { KeyState } from "../key-state.ts";
import { setsDuring } from "../ring/owner-sets.ts";
import type { SimNode } from "../sim-node.ts";
import { majority } from "../terms.ts";
import type { World } from "../world.ts";

/** A reader's last mark. Without one, `id` is empty and `asOfMs` is no later than the start of the watch. */
export interface LastMark {
  readonly id: string;
  readonly asOfMs: number;
}

export interface Standing {
  /** The watched keys; at least one. */
  readonly keys: readonly KeyState[];
  /** The watch is of one key, or within one partition key. */
  readonly isNarrow: boolean;
  readonly last: LastMark;
  /** When the reader sent the id of `last`. Null once it has had a mark or a reset since. */
  readonly resumedMs: number | null;
}

/** Null if the watch should have gone on. */
export function causeOfReset(world: World, standing: Standing): string | null {
  const { last } = standing;
  const { clocks, nowMs } = world;
  const lifeMs = (world.options.reaping?.graceMs ?? GRACE_DEFAULT_MS) / 3;
  const ageMs = nowMs - last.asOfMs;
  // One node's time dates the id, and another's judges its age.
  const isValid = (during: ErrorsDuring): boolean => {
    const errors = during(clocks.wallAt(last.asOfMs), clocks.wallAt(nowMs));
    const gapMs = errors.startAheadMs + errors.endBehindMs;
    return gapMs <= CLOCK_AHEAD_MAX_MS && ageMs + gapMs <= lifeMs;
  };
  if (!isValid(clocks.errors("id", null))) return "age";
  if (!clocks.ensures(`reset at ${nowMs}`, isValid, "id")) return "clocks";
  if (world.weakOwners.everWeakened.size > 0 && hasRollback(world)) return "rollback";
  if (isAheadOfRollback(world, last)) return "rollback";
  if (hasLostMajority(world, standing)) return "databases";
  return mayHearOnlyUnknownOwners(world, standing) ? "owners" : null;
}

/** The reader must be reset, because nothing would reveal a restore to it. */
export function namesNoOwner(world: World, standing: Standing): boolean {
  const { last, resumedMs } = standing;
  if (resumedMs === null) return false;
  const positions = decodeId(world.hasher, last.id)?.positions;
  return !sourcesSince(world, standing, resumedMs).some(({ id }) => positions?.has(nodeTagOf(id)));
}

function hasRollback({ nodes, setBacks }: World): boolean {
  return nodes.some(({ index }) => setBacks.wasSetBack(index));
}

/** The id has a sequence that a rollback took back, whether or not an acknowledged write went with it. */
function isAheadOfRollback({ hasher, nodes, setBacks }: World, last: LastMark): boolean {
  const positions = decodeId(hasher, last.id)?.positions;
  return nodes.some(({ id, index }) => {
    const sequence = positions?.get(nodeTagOf(id))?.sequence ?? 0;
    return setBacks.isSetBack(index) && sequence > setBacks.lowestSequenceOf(index);
  });
}

/** Some database was replaced, and those that the id does not know can be a majority of a shard's owners. */
function hasLostMajority(world: World, standing: Standing): boolean {
  const { id, asOfMs } = standing.last;
  const positions = decodeId(world.hasher, id)?.positions;
  const unknown = sourcesSince(world, standing, asOfMs).filter((node) =>
    isUnknown(node, positions),
  );
  const isAnyReplaced = unknown.some(
    (node) => positions?.has(nodeTagOf(node.id)) || node.incarnation > 1,
  );
  const sets = standing.keys.flatMap((key) => setsDuring(key, { startMs: asOfMs }));
  return isAnyReplaced && unknown.length >= majority(Math.min(...sets.map((set) => set.length)));
}

/** The reader is resuming, and each of its keys has a majority of owners that its id does not know. */
function mayHearOnlyUnknownOwners(world: World, { keys, last, resumedMs }: Standing): boolean {
  if (resumedMs === null) return false;
  const positions = decodeId(world.hasher, last.id)?.positions;
  const isMostlyUnknown = (owners: readonly number[]): boolean =>
    owners.filter((owner) => isUnknown(world.node(owner), positions)).length >=
    majority(owners.length);
  return keys.every((key) => setsDuring(key, { startMs: resumedMs }).some(isMostlyUnknown));
}

/** The nodes that the watch may have followed since then. */
function sourcesSince(world: World, { keys, isNarrow }: Standing, startMs: number): SimNode[] {
  const owners = keys.flatMap((key) => setsDuring(key, { startMs }).flat());
  return world.nodes.filter(({ index, role, part }) =>
    isNarrow ? owners.includes(index) : role === "storage" && part !== "spare",
  );
}

function isUnknown(node: SimNode, positions: WatchId["positions"] | undefined): boolean {
  const tag = positions?.get(nodeTagOf(node.id))?.databaseTag;
  const database = node.disk.meta(ACTOR_META);
  return tag === undefined || database === undefined || !byteString(database).startsWith(tag);
}
