/** Measures how far a rebalance is. It has two parts: new owners copy shards, and leaving nodes hand off their rows. */
import type { NodeId } from "../../core/base/ids.ts";
import { COPY_ROW_BYTES } from "../../core/base/limits.ts";
import { type LayoutDocument, replicationFactor } from "../../core/layout/layout.ts";
import type { RebalanceStep } from "../../core/rebalance/next-step.ts";
import { forecast } from "../../core/rebalance/plan.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import { countedBytes, shardBytes } from "./forecast.ts";
import type { Baseline, RebalanceReports } from "./report.ts";
import { COMPARE_COST } from "./work.ts";

/** The result of one poll of the members. */
export interface Poll {
  readonly document: LayoutDocument;
  readonly reports: RebalanceReports;
  readonly step: RebalanceStep;
  readonly entryOf: (node: NodeId) => MemberEntry | undefined;
}

export const NO_WORK: Baseline = { shards: 0, rows: 0, handoffShare: 0 };

/** The last steps are layout decisions, which progress does not measure. Only a settled layout is 100 % done. */
const UNSETTLED_MAX = 0.99;

/** Each node works at its own rate limit, so the busiest node of each part determines how long that part takes. */
export function workLeft(poll: Poll): Baseline {
  const { before, after, moves, shards } = forecast(poll.document);
  const gained = new Map<NodeId, number>();
  for (const move of moves) {
    if (move.to !== null) gained.set(move.to, (gained.get(move.to) ?? 0) + move.shards);
  }
  // A node that keeps the only copy reads every row again, which takes about as long as copying it.
  const keepsOnlyCopy =
    after.size === 1 ||
    Object.values(poll.document.policies).some((one) => replicationFactor(one) === 1);
  const compared = keepsOnlyCopy ? shards : shards * COMPARE_COST;
  const mostShards = gained.size === 0 ? compared : Math.max(...gained.values());
  const copying = mostShards * shardBytes(before, poll.entryOf, countedBytes);
  const rows = rowsOfLeavers(poll);
  const handoff = Math.max(0, ...rows) * COPY_ROW_BYTES;
  return {
    shards,
    rows: rows.reduce((sum, count) => sum + count, 0),
    handoffShare: handoff === 0 ? 0 : handoff / (handoff + copying),
  };
}

function rowsOfLeavers({ document, reports, entryOf }: Poll): readonly number[] {
  return (document.change?.leaving ?? [])
    .filter(({ id, isLost }) => !isLost || reports.get(id) != null)
    .map(({ id }) => reports.get(id)?.work.rowsHeld ?? entryOf(id)?.keys ?? 0);
}

export function larger(a: Baseline, b: Baseline): Baseline {
  return b.shards > a.shards || (b.shards === a.shards && b.rows > a.rows) ? b : a;
}

export function shardsInRound({ change }: LayoutDocument): number {
  return Object.values(change?.round?.next ?? {}).reduce((sum, shards) => sum + shards.size, 0);
}

/** The shards that remain to be copied, as a fraction. The current round counts by its slowest node. */
export function shardsToCopy({ document, reports, step }: Poll): number {
  const { shards } = forecast(document);
  const round = document.change?.round ?? null;
  if (round === null || (step.status === "next" && step.act === "give-up")) return shards;
  const awaited = step.status === "waits" && step.why === "copying" ? step.for : [];
  const shares = awaited.map((node) => {
    const report = reports.get(node);
    // A member that is behind reports on an earlier round.
    return report == null || report.version < round.id ? 0 : report.work.shareCopied;
  });
  return shards - Math.min(shards, shardsInRound(document)) * Math.min(1, ...shares);
}

/** From 0 to 1. */
export function progressOf(poll: Poll, { shards, rows, handoffShare }: Baseline): number {
  if (poll.step.status === "settled") return 1;
  const done = (left: number, atFirst: number): number =>
    atFirst === 0 ? 1 : Math.max(0, 1 - left / atFirst);
  const copied = done(shardsToCopy(poll), shards);
  const handedOff = done(workLeft(poll).rows, rows);
  return Math.min(UNSETTLED_MAX, copied * (1 - handoffShare) + handedOff * handoffShare);
}
