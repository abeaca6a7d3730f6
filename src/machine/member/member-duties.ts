/** What a member finds out and does for its supervisor, which is no member of the cluster itself. */
import type { MemberPlace } from "../../config/config-members.ts";
import type { Clock } from "../../env/clock.ts";
import type { Logger } from "../../env/logger.ts";
import { type RunningWorker, startWorker } from "../../env/worker.ts";
import type { GyreNode } from "../../node.ts";
import type { MemberReport } from "../../program/platform/supervision.ts";

/** New members wait for the verdict, so it is asked for often at first. */
const POLL_MIN_MS = 20;
const POLL_MS = 1_000;
/** An ordinary start waits for a moment too. */
const QUIET_MS = 5_000;
/** By then a member has heard of any leave that was ordered before its start. */
const STAY_MS = 30_000;

export interface DutyParts {
  readonly node: Pick<GyreNode, "supervised" | "removed" | "clusterTooOld">;
  readonly place: Pick<MemberPlace, "index" | "cores" | "isLeaving">;
  readonly clock: Clock;
  readonly logger: Logger;
  report(report: MemberReport): void;
}

export interface Duties {
  /** Resolves, after the report, when the cluster has removed the member. */
  readonly removed: Promise<void>;
  /** Resolves after the report. */
  readonly clusterTooOld: GyreNode["clusterTooOld"];
  /** REQUIRES: the node has not been stopped yet. */
  stop(): void;
}

/** Why a poll must be repeated. That includes a refusal, because the supervisor ignores one that comes late. */
interface Wait {
  readonly waitsFor: string;
  readonly refusal?: "leave-refused";
}

/** One poll. It returns the final report, a wait, or null if it must be repeated and that is no news. */
type Poll = () => Promise<MemberReport | Wait | null>;

export function startDuties(parts: DutyParts): Duties {
  const { node, place, report } = parts;
  const isSurplus = place.index >= place.cores;
  const workers = isSurplus
    ? [repeat(parts, "leave-waiting", leaving(parts))]
    : [repeat(parts, "cores-waiting", verdict(parts))];
  if (!isSurplus && place.isLeaving) workers.push(repeat(parts, "leave-waiting", staying(parts)));
  let isStopped = false;
  const removed = node.removed.then(() => {
    if (!isStopped) report({ kind: "removed", isDrained: node.supervised.isDrained() });
  });
  const clusterTooOld = node.clusterTooOld.then((reason) => {
    report({ kind: "cluster-too-old", reason });
    return reason;
  });
  const stop = (): void => {
    isStopped = true;
    // It does not wait for a request to a peer that hangs.
    for (const worker of workers) void worker.stop();
  };
  return { removed, clusterTooOld, stop };
}

function verdict({ node }: DutyParts): Poll {
  return () => {
    const waitsFor = node.supervised.whyNotAddMembers();
    const label = node.supervised.labelInLayout();
    return Promise.resolve(waitsFor === null ? { kind: "stripes-allowed", label } : { waitsFor });
  };
}

/** Repeated to the end, because an operator may cancel the order. */
function leaving({ node }: DutyParts): Poll {
  let wasOrdered = false;
  return async () => {
    const outcome = await node.supervised.orderLeave();
    if (outcome.status === "ordered") {
      wasOrdered = true;
      return null;
    }
    const { status, reason } = outcome;
    // An obstacle that comes up later must not stop a machine that is serving.
    const mayWait = status === "pending" || wasOrdered;
    return mayWait ? { waitsFor: reason } : { waitsFor: reason, refusal: "leave-refused" };
  };
}

/** For a member that was surplus, and is wanted again. Its leave may or may not have been ordered meanwhile. */
function staying({ node, clock }: DutyParts): Poll {
  let sinceMs = clock.monotonicMs();
  return () => {
    if (!node.supervised.isStaying()) sinceMs = clock.monotonicMs();
    return Promise.resolve(clock.monotonicMs() - sinceMs >= STAY_MS ? { kind: "stays" } : null);
  };
}

/** Logs `event` for each new reason of a wait that lasts. */
function repeat({ clock, logger, report }: DutyParts, event: string, poll: Poll): RunningWorker {
  const sinceMs = clock.monotonicMs();
  let lastReason = "";
  let hasRefused = false;
  const step = async (): Promise<number> => {
    const result = await poll();
    const waitedMs = clock.monotonicMs() - sinceMs;
    if (result === null) return POLL_MS;
    if ("kind" in result) {
      report(result);
      void worker.stop();
    } else if (result.refusal !== undefined && !hasRefused) {
      hasRefused = true;
      report({ kind: result.refusal, reason: result.waitsFor });
    } else if (waitedMs >= QUIET_MS && result.waitsFor !== lastReason) {
      lastReason = result.waitsFor;
      logger.warn(event, { reason: lastReason });
    }
    return Math.min(POLL_MS, POLL_MIN_MS + waitedMs / 10);
  };
  const worker = startWorker(clock, logger, { name: "member-duties", step }, 0);
  return worker;
}
