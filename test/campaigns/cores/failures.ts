/**
 * Checks that each failed request of plain keys is one that the manual allows. Every machine holds a copy of every key,
 * and one at most is impaired at a time. So a request may fail only during such an outage, and only if
 *
 * - it was sent to the impaired machine, or
 * - it needs every owner, or
 * - the routing client chose its machine, and does not repeat it. That client repeats every single get.
 *
 * It must then fail with no response, or with a 503 that the API documents. The impaired machine may also
 * respond with the 408 by which a stopping node closes an idle connection (docs/reference/nodes.md).
 */
import type { Violation } from "../chaos/checkers/violation.ts";
import type { Operation } from "../chaos/history.ts";

/** The `node` of an operation of the routing client. */
export const ROUTED = -1;

export interface Outage {
  readonly machine: number;
  readonly fromMs: number;
  /** When all members were up and whole again. */
  readonly untilMs: number;
}

/** A healthy cluster refuses these, because the clients write the same keys at once. */
const CONFLICTS = ["412 precondition_failed", "409 too_many_siblings"];
const STOPPING = "408 request_timeout";
const UNAVAILABLE = [
  "503 quorum_not_reached",
  "503 session_not_reached",
  "503 not_formed",
  "503 not_ready",
  "503 unavailable",
  "503 overloaded",
];

export function checkFailures(
  operations: readonly Operation[],
  outages: readonly Outage[],
): Violation[] {
  return operations
    .filter((operation) => hasFailed(operation) && !mayFail(operation, outages))
    .map(({ key, kind, via, node, invokedMs, completedMs, response }) => {
      const where = node === ROUTED ? "the routing client" : `machine ${node}`;
      const when = `${Math.round(invokedMs)} to ${Math.round(completedMs)} ms`;
      const text = `${kind} (${via ?? "single"}) through ${where}, ${when}: ${response}`;
      return { checker: "failures", key, text };
    });
}

export function hasFailed({ outcome, response, via }: Operation): boolean {
  return outcome !== "ok" && via !== "broken-upload" && !CONFLICTS.includes(response);
}

function mayFail(operation: Operation, outages: readonly Outage[]): boolean {
  const { node, kind, via, group, response, invokedMs, completedMs } = operation;
  const hasResponse = /^\d{3}\b/.test(response);
  const during = outages.filter(
    ({ fromMs, untilMs }) => fromMs <= completedMs && invokedMs <= untilMs,
  );
  if (during.length === 0) return false;
  const isAtImpaired = during.some(({ machine }) => machine === node);
  if (response === STOPPING) return isAtImpaired;
  if (hasResponse && !UNAVAILABLE.includes(response)) return false;
  if (node === ROUTED) return kind !== "get" || via === "batch";
  if (isAtImpaired) return true;
  // A long session may need every owner, too.
  return (group === "listed" && hasResponse) || response === "503 session_not_reached";
}
