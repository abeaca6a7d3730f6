/** Delivers a change of cluster-wide data, such as settings or access tokens, to all members. */
import type { NodeId } from "../../core/base/ids.ts";
import type { Clock } from "../../env/clock.ts";
import { sleep } from "../../env/worker.ts";
import { SETTINGS_PATIENCE_MS } from "../members/cluster-limits.ts";

const RETRY_MS = 250;

export interface Broadcast<Outcome> {
  /** The recipients, without this node. */
  readonly members: readonly NodeId[];
  /** One attempt at one member. Null asks for a retry. REQUIRES: it never rejects. */
  readonly deliver: (node: NodeId) => Promise<Outcome | null>;
  /**
   * Whether the caller can go on. `isAwaiting` holds while a first attempt is in flight, for at most
   * SETTINGS_PATIENCE_MS. A caller that waits that long knows that every prompt member has the change.
   */
  readonly isEnough: (outcomes: ReadonlyMap<NodeId, Outcome>, isAwaiting: boolean) => boolean;
  /** Monotonic. */
  readonly deadlineMs: number;
}

/**
 * Resolves with the outcomes so far once they are enough, all deliveries have ended, or the deadline has passed. The
 * remaining deliveries are still retried until the deadline.
 */
export function broadcast<Outcome>(
  clock: Clock,
  { members, deliver, isEnough, deadlineMs }: Broadcast<Outcome>,
): Promise<ReadonlyMap<NodeId, Outcome>> {
  return new Promise((resolve) => {
    const outcomes = new Map<NodeId, Outcome>();
    const awaited = new Set(members);
    let running = members.length;
    const end = (): void => resolve(new Map(outcomes));
    const check = (): void => {
      if (running === 0 || isEnough(outcomes, awaited.size > 0)) end();
    };
    const deliverInTime = async (node: NodeId): Promise<void> => {
      for (;;) {
        const outcome = await deliver(node);
        const isLast = outcome !== null || clock.monotonicMs() + RETRY_MS >= deadlineMs;
        if (outcome !== null) outcomes.set(node, outcome);
        if (isLast) running--;
        awaited.delete(node);
        check();
        if (isLast) return;
        await sleep(clock, RETRY_MS);
      }
    };
    for (const node of members) void deliverInTime(node);
    check();
    const leftMs = Math.max(0, deadlineMs - clock.monotonicMs());
    clock.after(Math.min(SETTINGS_PATIENCE_MS, leftMs), () => {
      awaited.clear();
      check();
    });
    clock.after(leftMs, end);
  });
}
