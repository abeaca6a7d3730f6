/** Finds out from a poll of the members why a rebalance makes no progress. */
import type { NodeId } from "../../core/base/ids.ts";
import { majorityOf } from "../../core/layout/consistency.ts";
import { describeNode, idPrefix } from "../../core/text/node-names.ts";
import { REBALANCE_STALL_MS, REBALANCE_STALL_UNEXPLAINED_MS } from "../members/cluster-limits.ts";
import type { Poll } from "./progress.ts";
import { STALL_TEXTS, type Stall, type StallCause } from "./stall-causes.ts";
import type { Obstacle } from "./work.ts";

interface Finding {
  readonly cause: StallCause;
  readonly node: NodeId;
  /** The node that ran into the problem. */
  readonly seenBy: NodeId;
  readonly detail: string;
}

/** Empty unless the rebalance has been idle for too long. Then there is at least one, and one per cause and node. */
export function findStalls(poll: Poll, idleMs: number): readonly Stall[] {
  if (idleMs < REBALANCE_STALL_MS) return [];
  const isSlow = ({ cause }: Finding): boolean => cause === "rate-limit" || cause === "unknown";
  const all = findings(poll);
  const faults = all.filter((finding) => !isSlow(finding));
  const shown = faults.length > 0 || idleMs < REBALANCE_STALL_UNEXPLAINED_MS ? faults : all;
  const distinct = new Map(shown.map((one) => [`${one.cause} ${one.node}`, one]));
  return [...distinct.values()].map((finding) => explained(poll, finding));
}

function findings(poll: Poll): readonly Finding[] {
  const { step } = poll;
  if (step.status === "settled" || (step.status === "waits" && step.why === "paused")) return [];
  const voters = ofVoters(poll);
  if (step.status === "next") return voters.length > 0 ? voters : ofDecision(poll);
  return [...voters, ...step.for.flatMap((node) => ofAwaited(poll, node))];
}

/** Empty if a majority can vote. */
function ofVoters({ document: { voters }, reports }: Poll): readonly Finding[] {
  const unable = voters.filter((node) => reports.get(node)?.mayVote !== true);
  if (voters.length - unable.length >= majorityOf(voters.length)) return [];
  return unable.map((node) => {
    const state =
      reports.get(node) == null
        ? "is unreachable"
        : "is recovering its layout, or waiting for its co-owners";
    return found("no-majority", node, `this voter ${state}`);
  });
}

/** A step is due and a majority can vote, but it is not decided. */
function ofDecision(poll: Poll): readonly Finding[] {
  const { document, reports } = poll;
  const { voters } = document;
  const reported = voters.flatMap((node) =>
    (reports.get(node)?.observation?.obstacles ?? []).map((one) => ofObstacle(poll, node, one)),
  );
  return reported.length > 0
    ? reported
    : voters.map((node) => ofState(poll, node) ?? found("unknown", node));
}

function ofAwaited(poll: Poll, node: NodeId): readonly Finding[] {
  const { document, reports } = poll;
  const state = ofState(poll, node);
  if (state !== null) return [state];
  const { obstacles = [], waitsFor = [], holdsNothing } = reports.get(node)?.work ?? {};
  if (obstacles.length > 0) return obstacles.map((one) => ofObstacle(poll, node, one));
  // Its request to a source may not have failed yet.
  const sources = waitsFor.flatMap((source) => ofState(poll, source) ?? []);
  if (sources.length > 0) return sources;
  const isLastVoter =
    document.change?.round == null && holdsNothing === true && document.voters.includes(node);
  return [found(isLastVoter ? "last-voter" : "unknown", node)];
}

/** A peer's own state says more than the error that another node got from it. */
function ofObstacle(poll: Poll, seenBy: NodeId, { cause, peer, detail }: Obstacle): Finding {
  const state = peer === null ? null : ofState(poll, peer);
  return state ?? { cause, node: peer ?? seenBy, seenBy, detail };
}

/** Null if the node responds and has the newest layout. */
function ofState({ document, reports }: Poll, node: NodeId): Finding | null {
  const report = reports.get(node);
  if (report == null) return found("unreachable", node);
  if (report.generation === document.generation && report.version >= document.version) return null;
  const own = report.version === 0 ? "none" : `version ${report.version}`;
  return found("old-layout", node, `it has ${own}, and the newest is ${document.version}`);
}

function found(cause: StallCause, node: NodeId, detail = ""): Finding {
  return { cause, node, seenBy: node, detail };
}

function explained({ document, entryOf }: Poll, { cause, node, seenBy, detail }: Finding): Stall {
  const entries = document.members.flatMap(({ id }) => entryOf(id) ?? []);
  const [reason, advice] = STALL_TEXTS[cause]({
    name: describeNode(entryOf(node) ?? { id: node, url: "" }, entries),
    id: idPrefix(node),
    seenBy: idPrefix(seenBy),
  });
  return { cause, node, reason: detail === "" ? reason : `${reason}: ${detail}`, advice };
}
