/**
 * A strict get with `stale=` is right for a strict get that began that much earlier. A write evicts its key from its
 * node's cache, so the get also reflects every write that was acknowledged through the same node before it began.
 */
import { mayBeStale, type Operation, STALE_MS } from "../history.ts";
import { checkStrictReads } from "./strict-reads.ts";
import type { Violation } from "./violation.ts";

const CHECKER = "stale reads";

export function checkStaleReads(key: string, operations: readonly Operation[]): Violation[] {
  const reads = operations.filter(mayBeStale);
  const writes = operations.filter(({ kind }) => kind !== "get");
  const earlier = reads.map((read) => ({ ...read, invokedMs: read.invokedMs - STALE_MS }));
  const violations = checkStrictReads(key, [...writes, ...earlier]);
  for (const node of new Set(reads.map((read) => read.node))) {
    // A write through another node may or may not be reflected, like one whose outcome is unknown.
    const asSeenThere = writes.map(
      (write): Operation =>
        write.node !== node && write.outcome === "ok" ? { ...write, outcome: "info" } : write,
    );
    const own = reads.filter((read) => read.node === node);
    violations.push(...checkStrictReads(key, [...asSeenThere, ...own]));
  }
  return violations.map((violation) => ({ ...violation, checker: CHECKER }));
}
