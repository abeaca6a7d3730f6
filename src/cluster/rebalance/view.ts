/** Builds the operator's view of a rebalance from the members' reports. */
import type { NodeId } from "../../core/base/ids.ts";
import type { RebalanceAct } from "../../core/rebalance/next-step.ts";
import { forecast } from "../../core/rebalance/plan.ts";
import type { Waiting } from "../layout/join-admission.ts";
import type { RebalanceMemberView, RebalanceView } from "./control.ts";
import { copiedBytes, departureOf, shardBytes } from "./forecast.ts";
import { type Poll, progressOf, shardsInRound, shardsToCopy, workLeft } from "./progress.ts";
import type { Tracked } from "./tracker.ts";
import { IDLE_WORK } from "./work.ts";

export interface ViewInput extends Poll, Tracked {
  readonly lastAct: RebalanceAct | null;
  readonly waiting: readonly Waiting[];
  readonly copyRate: number;
}

export function viewRebalance(input: ViewInput): RebalanceView {
  const { document, baseline, stalls, step, lastAct, waiting, entryOf } = input;
  const left = forecast(document);
  const members = document.members.map(({ id }) => viewMember(input, id));
  const size = shardBytes(left.before, entryOf);
  const bytes = copiedBytes(left.moves.map(({ to, shards }) => ({ to, bytes: shards * size })));
  return {
    layoutVersion: document.version,
    state: stateOf(input),
    progress: progressOf(input, baseline),
    unitsLeft: left.shards,
    unitsAtFirst: left.shards === 0 ? 0 : baseline.shards,
    unitsInWave: shardsInRound(document),
    bytesLeft: Math.ceil((bytes * shardsToCopy(input)) / Math.max(1, left.shards)),
    rowsToHandOff: workLeft(input).rows,
    stalledMs: stalls.length === 0 ? 0 : Math.round(input.idleMs),
    stalls,
    waits: step.status === "waits" ? { why: step.why, for: step.for } : null,
    lastAct,
    newcomers: waiting.map(({ entry, takenInMs, reason }) => {
      return { id: entry.id, url: entry.url, peerUrl: entry.peerUrl, takenInMs, reason };
    }),
    members,
    copyBytesPerSecond: input.copyRate,
  };
}

function stateOf({ document, step }: ViewInput): RebalanceView["state"] {
  const { round = null, isPaused = false } = document.change ?? {};
  if (round !== null) return round.phase;
  if (isPaused && forecast(document).shards > 0) return "paused";
  return step.status === "settled" ? "settled" : "waiting";
}

function viewMember({ document, reports, entryOf }: ViewInput, id: NodeId): RebalanceMemberView {
  const left = forecast(document);
  const report = reports.get(id) ?? null;
  const work = report?.work ?? IDLE_WORK;
  const leaver = document.change?.leaving.find((one) => one.id === id);
  const shards = left.before.get(id) ?? 0;
  const joins = shards === 0 && (left.after.get(id) ?? 0) > 0;
  const present = joins ? "joins" : "stays";
  return {
    id,
    url: entryOf(id)?.url ?? "",
    peerUrl: entryOf(id)?.peerUrl ?? "",
    units: shards,
    role: leaver === undefined ? present : departureOf(leaver),
    unitsToCopy: work.shardsToCopy,
    unitsCopied: work.shardsCopied,
    keysCopied: work.keysCopied,
    bytesCopied: work.bytesCopied,
    bytesPerSecond: work.bytesPerSecond,
    leftOvers: work.orphanedRows,
    isHeard: report !== null,
  };
}
