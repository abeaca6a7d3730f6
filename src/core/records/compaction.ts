/**
 * Vector clock pruning. A context gains an entry for each epoch of each actor that wrote the key, and lost disks and
 * restarts keep adding more. An entry matters only while a copy of a sibling that it covers could still turn up. It can
 * be dropped once the reaper has proven that none can (replication/reaping/reaper.ts).
 */

import type { ActorId } from "../base/ids.ts";
import { CONTEXT_ENTRIES_COMPACT } from "../base/limits.ts";
import { isAtomicRecord } from "./atomic-columns.ts";
import type { CausalRecord } from "./version.ts";

/**
 * Drops all context entries except those of a sibling's epoch, and the highest epoch of each actor in use. Returns the
 * record itself if its context has at most `entriesMax` entries, or if nothing can be dropped.
 *
 * This is safe because an entry only says that siblings up to its counter are known, and the proof shows that the
 * replaced ones exist nowhere: all owners have identical rows, no side table holds another, and nothing is in flight. A
 * later write in a dropped epoch brings its own entry, which covers the same counters again. No dot is minted twice
 * either: an actor keeps its counter in its row (mint.ts), and continues it only while no context shows a higher epoch
 * of its own. The highest epoch is kept, so that evidence survives.
 */
export function compacted(
  record: CausalRecord,
  inUse: ReadonlySet<ActorId>,
  entriesMax = CONTEXT_ENTRIES_COMPACT,
): CausalRecord {
  if (record.context.length <= entriesMax || isAtomicRecord(record)) return record;
  const highest = new Map<ActorId, number>();
  for (const { actor, epoch } of record.context) {
    if (inUse.has(actor)) highest.set(actor, Math.max(epoch, highest.get(actor) ?? 0));
  }
  const context = record.context.filter(
    ({ actor, epoch }) =>
      highest.get(actor) === epoch ||
      record.siblings.some(({ dot }) => dot.actor === actor && dot.epoch === epoch),
  );
  if (context.length === record.context.length) return record;
  return { context, siblings: record.siblings };
}
