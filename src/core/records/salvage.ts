/**
 * Saves the intact siblings of a row that has lost some of its values.
 *
 * The lost siblings cannot simply be left out. The context would still cover them, so a merge would delete their other
 * copies. Nor can the context be cut back: it does not say which sibling replaced what, so it would delete values that
 * only a lost sibling had replaced.
 */
import { covers } from "./context.ts";
import { mergeRecords } from "./record.ts";
import type { CausalRecord } from "./version.ts";

/** True when `record` supplies or replaces every lost value of `remains`. Those values are null there. */
export function completes(record: CausalRecord, remains: CausalRecord): boolean {
  return remains.siblings.every(({ dot, value }) => value !== null || covers(record.context, dot));
}

/**
 * Merges `remains` into `record` if that completes them, and otherwise returns `record`. Of two copies of a value it
 * keeps that of `record`. REQUIRES: `record` has all its values.
 */
export function withRemains(record: CausalRecord, remains: CausalRecord | undefined): CausalRecord {
  if (remains === undefined || !completes(record, remains)) return record;
  return mergeRecords(record, remains);
}
