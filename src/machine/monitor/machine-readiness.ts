/** Whether a machine is ready, given the states of its members (docs/reference/cores.md). */
import type { Readiness } from "../../http/message/deps.ts";

export interface MemberReadiness extends Readiness {
  readonly index: number;
  /** The reason is the member's own, and not the supervisor's word for a member that cannot speak. */
  readonly isOwnReason: boolean;
  /** See `MemberHealth`. For a member that is down, what it last said. */
  readonly isSpare: boolean;
}

/**
 * A machine is ready only while each of its members is. Its other members could serve all keys through other machines,
 * but a rolling update reads readiness as permission to stop the next machine, which has copies of the same shards.
 *
 * Spare members do not count. After `--cores` was raised they wait for a plan, which is usually applied only when all
 * machines have been updated.
 *
 * REQUIRES: in the order of their indexes, and without those that were removed.
 */
export function machineReadiness(members: readonly MemberReadiness[]): Readiness {
  const needed = members.filter(({ isSpare }) => !isSpare);
  const counted = needed.length > 0 ? needed : members;
  const unready = counted.filter(({ ready }) => !ready);
  const [first] = unready;
  if (members.length === 0) return { ready: false, reason: "all members have been removed" };
  if (first === undefined) return { ready: true };
  if (!first.isOwnReason) return { ready: false, reason: `member ${first.index} ${first.reason}` };
  // Commands recognise a node's reasons, so one that holds for the whole machine stays as it is.
  if (unready.length === counted.length) return { ready: false, reason: first.reason };
  return { ready: false, reason: `${first.reason} (member ${first.index})` };
}
