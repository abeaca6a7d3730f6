/**
 * A list at `consistency=one` may miss a write that some owner lacks, but none that all owners acknowledged before it
 * began. REQUIRES: each key of the group `listed` is put once and deleted at most once, at `consistency=all`.
 */
import type { Listing, Operation } from "../history.ts";
import type { Violation } from "./violation.ts";

const CHECKER = "lists";

export function checkLists(
  listings: readonly Listing[],
  operations: readonly Operation[],
): Violation[] {
  const violations: Violation[] = [];
  const byKey = (wanted: Operation["kind"]): Map<string, Operation> =>
    new Map(
      operations
        .filter(
          ({ group, kind, outcome }) => group === "listed" && kind === wanted && outcome !== "fail",
        )
        .map((operation) => [operation.key, operation]),
    );
  const [puts, deletes] = [byKey("put"), byKey("delete")];
  for (const { node, invokedMs, completedMs, names } of listings) {
    const report = (key: string, text: string): void => {
      const at = `list of node ${node} at ${Math.round(invokedMs)} ms`;
      violations.push({ checker: CHECKER, key, text: `${text} (${at})` });
    };
    const hadEnded = (write?: Operation) =>
      write?.outcome === "ok" && write.completedMs < invokedMs;
    const hadBegun = (write?: Operation) => write !== undefined && write.invokedMs < completedMs;
    for (const [at, key] of names.entries()) {
      if (key <= (names[at - 1] ?? "")) report(key, "disorder: it is repeated or out of order");
      if (!hadBegun(puts.get(key)))
        report(key, "phantom: it was not being written yet, or was refused");
      if (hadEnded(deletes.get(key))) report(key, "zombie: all owners had deleted it");
    }
    const shown = new Set(names);
    for (const [key, put] of puts) {
      if (hadEnded(put) && !hadBegun(deletes.get(key)) && !shown.has(key)) {
        report(key, "missing: all owners had acknowledged it");
      }
    }
  }
  return violations;
}
