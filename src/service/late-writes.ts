/** An atomic write without an issue time cannot be told from a late copy of one whose receipt is gone. */
import type { RetryId } from "../core/atomic/operations.ts";
import type { NamespaceEntry } from "../core/layout/layout.ts";
import type { Arrival } from "./inputs.ts";
import { notReady } from "./refusal.ts";

/**
 * Refuses such a write if it may have waited through a pause of this node. Plain keys and counters stay writable.
 * REQUIRES: the write is passed to the store in this turn, so that its deadline covers any later pause. @throws Refusal
 */
export function refuseIfLate(
  { namespace, retry }: { readonly namespace: NamespaceEntry; readonly retry?: RetryId },
  arrival: Arrival,
): void {
  if (namespace.kind !== "atomic" || (retry?.issuedMs ?? null) !== null) return;
  if (arrival.mayPredatePause?.() !== true) return;
  throw notReady(
    "This node has just resumed from a long pause, and cannot tell how old a write without an issue time is. Nothing was done; retry, or use another node",
  );
}
