/** Promise 4: a reader gets `reset` only for a cause that docs/internals/watch.md lists under "The id". */
import { byteString } from "../../../src/core/base/bytes.ts";
import { CLOCK_AHEAD_MAX_MS, GRACE_DEFAULT_MS } from "../../../src/core/base/limits.ts";
import { decodeId, nodeTagOf } from "../../../src/replication/watch/position.ts";
import { ACTOR_META } from "../../../src/storage/contract/meta-names.ts";
import type { ErrorsDuring } from "../clocks/clock-book.ts";
import type { KeyState } from "../key-state.ts";
import { setsDuring } from "../ring/owner-sets.ts";
import { majority } from "../terms.ts";
import type { World } from "../world.ts";

/** A reader's last mark. Without one, `id` is empty and `asOfMs` is no later than the start of the watch. */
export interface LastMark {
  readonly id: string;
  readonly asOfMs: number;
}

/** Null if the watch should have gone on. `key` is any key of its namespace. */
export function causeOfReset(world: World, key: KeyState, last: LastMark): string | null {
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
  return hasLostMajority(world, key, last) ? "databases" : null;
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
function hasLostMajority(world: World, key: KeyState, { id, asOfMs }: LastMark): boolean {
  const positions = decodeId(world.hasher, id)?.positions;
  const sources = world.nodes.filter(({ role, part }) => role === "storage" && part !== "spare");
  const unknown = sources.filter((node) => {
    const tag = positions?.get(nodeTagOf(node.id))?.databaseTag;
    const database = node.disk.meta(ACTOR_META);
    return tag === undefined || database === undefined || !byteString(database).startsWith(tag);
  });
  const isAnyReplaced = unknown.some(
    (node) => positions?.has(nodeTagOf(node.id)) || node.incarnation > 1,
  );
  const copies = Math.min(...setsDuring(key, { startMs: asOfMs }).map((set) => set.length));
  return isAnyReplaced && unknown.length >= majority(copies);
}
