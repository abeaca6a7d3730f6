/** What a member finds out and does for its supervisor, which is no member of the cluster itself. */
import type { Clock } from "../../src/env/clock.ts";
import type { Logger } from "../../src/env/logger.ts";
import { type RunningWorker, startWorker } from "../../src/env/worker.ts";
import type { GyreNode } from "../../src/node.ts";
import type { MemberReport } from "../../src/program/platform/supervision.ts";

/** New siblings wait for the verdict, so it is asked for often at first. */
const POLL_MIN_MS = 20;
const POLL_MS = 1_000;
/** An ordinary start waits for a moment too. */
const QUIET_MS = 5_000;

export interface DutyParts {
  readonly node: Pick<GyreNode, "removed"> & { readonly supervised: Supervised };
  readonly isLeaving: boolean;
  readonly clock: Clock;
  readonly logger: Logger;
  report(report: MemberReport): void;
}

export interface Duties {
  /** Resolves, after the report, when the member has no place in the cluster any more. */
  readonly left: Promise<void>;
  stop(): void;
}

export function startDuties({ node, isLeaving, clock, logger, report }: DutyParts): Duties {
  const { supervised } = node;
  const sinceMs = clock.monotonicMs();
  const neverJoined = Promise.withResolvers<void>();
  let isStopped = false;
  let wasOrdered = false;
  let lastReason = "";
  const wait = (event: string, reason: string): number => {
    const waitedMs = clock.monotonicMs() - sinceMs;
    if (waitedMs >= QUIET_MS && reason !== lastReason) {
      lastReason = reason;
      logger.warn(event, { reason });
    }
    return Math.min(POLL_MS, POLL_MIN_MS + waitedMs / 10);
  };
  const done = (): number => {
    void worker.stop();
    return POLL_MS;
  };
  const askForVerdict = async (): Promise<number> => {
    const verdict = await supervised.stripeVerdict();
    if (verdict.status === "pending") return wait("cores-waiting", verdict.reason);
    if (verdict.status === "allowed") report({ kind: "stripes-allowed" });
    else report({ kind: "stripes-refused", reason: verdict.reason });
    return done();
  };
  // Repeated to the end, because an operator's abort cancels the order.
  const leave = async (): Promise<number> => {
    const order = await supervised.orderLeave();
    if (!("reason" in order)) {
      wasOrdered = true;
      if (order.status === "not-a-member") neverJoined.resolve();
      return POLL_MS;
    }
    // An obstacle that comes up later must not stop a machine that is serving.
    if (order.status === "pending" || wasOrdered) return wait("leave-waiting", order.reason);
    report({ kind: "leave-refused", reason: order.reason });
    return done();
  };
  const step = isLeaving ? leave : askForVerdict;
  const worker: RunningWorker = startWorker(clock, logger, { name: "member-duties", step }, 0);
  const left = Promise.race([node.removed, neverJoined.promise]).then(() => {
    if (!isStopped) report({ kind: "removed", isDrained: supervised.isDrained() });
  });
  return {
    left,
    stop: () => {
      isStopped = true;
      // It does not wait for a request to a peer that hangs.
      void worker.stop();
    },
  };
}

type Undecided = { readonly status: "pending" | "refused"; readonly reason: string };
export interface Supervised {
  stripeVerdict(): Promise<{ readonly status: "allowed" } | Undecided>;
  orderLeave(): Promise<{ readonly status: "ordered" | "not-a-member" } | Undecided>;
  isDrained(): boolean;
}

export const UNTIL_THE_NODE_HAS_IT: Supervised = {
  stripeVerdict: () => Promise.resolve({ status: "allowed" }),
  orderLeave: () => Promise.resolve({ status: "refused", reason: "it cannot order its leave" }),
  isDrained: () => false,
};
