/**
 * Decides what a backlog needs beyond waiting: more connections, or as the last resort, batches
 * (docs/internals/client.md#batches-are-the-last-resort).
 */

import { mayBatchUnasked, operationOf } from "../batching/operation.ts";
import type { Durations } from "./durations.ts";
import type { Flow, Flows, QueueEntry } from "./flows.ts";

/** A call is late if it would need more than this share of its remaining time. The rest is for errors and retries. */
const TIME_SHARE = 0.5;
/** A backlog that would take longer than this asks for more connections. */
const BACKLOG_MS_MAX = 3_000;
/** Slower responses suggest a busy node and not a distant one. More requests would then only time out there. */
const DISTANT_MS_MAX = 1_000;

/** A queue at one moment. */
export interface Backlog {
  readonly flows: Flows;
  readonly durations: Durations;
  readonly inFlight: number;
  /** The age of the oldest request in flight. */
  readonly openMs: number;
  readonly nowMs: number;
}

/** If single requests would leave a call late, moves it to a batch, with all of its flow that have no more time. */
export function batchIfLate(backlog: Backlog): void {
  const { flows } = backlog;
  const active = flows.active();
  for (const flow of active.filter(isOfSingles)) {
    const lateMs = lastLateDeadlineMs(backlog, flow, active.length);
    if (lateMs === undefined) continue;
    for (const entry of flow.entries)
      if (entry.attempt.plan.deadlineMs <= lateMs) batchIfAllowed(flows, entry);
  }
}

function batchIfAllowed(flows: Flows, entry: QueueEntry): void {
  if (entry.operation === null) return;
  const { plan } = entry.attempt;
  entry.operation = mayBatchUnasked(plan.link) ? operationOf(plan) : null;
  if (entry.operation) flows.moveToBatch(entry, entry.operation);
}

/** The latest deadline of the calls that would be late. Undefined if all are in time. */
function lastLateDeadlineMs(backlog: Backlog, flow: Flow, activeFlows: number): number | undefined {
  const { flows, durations, inFlight, openMs, nowMs } = backlog;
  const durationMs = durations.meanMs(flow.kind, nowMs) ?? openMs;
  let lateMs: number | undefined;
  let position = 0;
  for (const { attempt } of flow.entries) {
    // Each of the other flows is served as often as this one, for as long as it has entries.
    const ahead = Math.min(++position * activeFlows, flows.size);
    const neededMs = (ahead / Math.max(1, inFlight) + 1) * durationMs;
    const { deadlineMs } = attempt.plan;
    if (neededMs > TIME_SHARE * (deadlineMs - nowMs))
      lateMs = Math.max(lateMs ?? deadlineMs, deadlineMs);
  }
  return lateMs;
}

/** True from when the bound alone would make single requests late, until the node slows down. */
export function needsConnections(backlog: Backlog, hasNeeded: boolean): boolean {
  const { flows, durations, inFlight, nowMs } = backlog;
  let workMs = 0;
  let longestMs = 0;
  for (const { kind, entries } of flows.active().filter(isOfSingles)) {
    const durationMs = durations.longestMs(kind, nowMs);
    workMs += entries.size * durationMs;
    longestMs = Math.max(longestMs, durationMs);
  }
  return (hasNeeded || workMs > BACKLOG_MS_MAX * inFlight) && longestMs < DISTANT_MS_MAX;
}

function isOfSingles({ kind }: Flow): boolean {
  return kind === "read" || kind === "write";
}
