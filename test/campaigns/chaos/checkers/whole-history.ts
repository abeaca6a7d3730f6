/** Applies to each key of the workload the checkers of its group. */
import { type History, mayBeStale } from "../history.ts";
import type { FinalValue } from "../settle.ts";
import type { Workload } from "../workload.ts";
import { checkFinalState } from "./final-state.ts";
import { checkLists } from "./lists.ts";
import { checkSessions } from "./sessions.ts";
import { checkSet } from "./sets.ts";
import { checkStaleReads } from "./stale-reads.ts";
import { checkStrictReads } from "./strict-reads.ts";
import type { Violation } from "./violation.ts";

/** `values`: the final state of each key that could be read. */
export function checkHistory(
  history: History,
  workload: Workload,
  values: ReadonlyMap<string, FinalValue>,
): Violation[] {
  const violations = [
    ...workload.wrongBytes.map(({ key, text }) => ({ checker: "wrong bytes", key, text })),
    ...workload.failedLists.map((text) => ({ checker: "bug", key: "list", text })),
    ...checkLists(history.listings, history.operations),
  ];
  for (const [key, operations] of history.byKey()) {
    const group = operations[0]?.group;
    const final = values.get(key);
    if (final !== undefined) {
      violations.push(...checkFinalState(key, operations, final.visible));
      if (group === "set") violations.push(...checkSet(key, operations, final.elements));
    }
    if (group === "strict" || group === "large") {
      const fresh = operations.filter((each) => !mayBeStale(each));
      violations.push(...checkStrictReads(key, fresh), ...checkStaleReads(key, operations));
    }
    if (group === "session") violations.push(...checkSessions(key, operations));
    for (const { response, node } of operations) {
      if (response.startsWith("500"))
        violations.push({ checker: "bug", key, text: `node ${node} answered ${response}` });
    }
  }
  return violations;
}
