/**
 * The sealed causal context that goes with an outcome; null for none. For an atomic key it holds only the revision that
 * the client has seen, and acts as a condition. A counter has none.
 */
import type { Key } from "../core/base/key.ts";
import { type Changed, type Read, SEEN_ABSENT, type Written } from "./outcomes.ts";
import type { Sealer } from "./sealer.ts";

export function contextAfter(sealer: Sealer, outcome: Read | Written | Changed): string | null {
  const { key, entry } = outcome.target;
  if (entry.kind === "counters") return null;
  if (entry.kind === "atomic") return sealRevision(sealer, key, revisionSeen(outcome));
  if (outcome.kind === "read") {
    const { record } = outcome.found;
    return record === null ? null : sealer.ofRecord(key, record);
  }
  if (outcome.kind === "changed" || outcome.done.context === null) return null;
  return sealer.ofContext(key, outcome.done.context, [outcome.done.dot]);
}

function sealRevision(sealer: Sealer, key: Key, revision: number): string {
  return sealer.ofContext(key, { entries: [], newestStamp: revision });
}

function revisionSeen(outcome: Read | Written | Changed): number {
  switch (outcome.kind) {
    case "read":
      return outcome.found.chosen[0]?.stamp ?? SEEN_ABSENT;
    case "written":
      return outcome.deleted ? SEEN_ABSENT : outcome.done.stamp;
    case "changed": {
      const { done } = outcome;
      return done.status === "added" || done.status === "touched" ? done.revision : SEEN_ABSENT;
    }
  }
}
