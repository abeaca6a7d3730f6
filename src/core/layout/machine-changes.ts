/** What a layout must remember when its members change machines, until the cluster has caught up with that. */
import type { LayoutDocument, LayoutMember } from "./layout.ts";
import { isSameGrouping, machineOf, membersByMachine } from "./machines.ts";
import { changesMajorities, groupingOf, storageOf } from "./member-majority.ts";

/** Begins the phases that the change needs. REQUIRES: `next` has the phases of `current`. */
export function withMachinePhases(current: LayoutDocument, next: LayoutDocument): LayoutDocument {
  return withRegrouping(current, withRelabelling(current, next));
}

function withRegrouping(current: LayoutDocument, next: LayoutDocument): LayoutDocument {
  if (current.regrouping !== undefined || !changesMajorities(current, next)) return next;
  const before = groupingOf(current).map(({ id, machine }) => ({ id, machine }));
  return { ...next, regrouping: { before } };
}

/**
 * A coordinator with the old labels would still count two nodes of one machine. So the change counts as a step of the
 * rebalance, after which requests under older versions are refused. During a round, the round's next step does that.
 */
function withRelabelling(current: LayoutDocument, next: LayoutDocument): LayoutDocument {
  const { change, version } = next;
  if (change === null || !beginsRelabelling(current, next)) return next;
  const moved = change.round === null ? version : change.moved;
  return { ...next, change: { ...change, moved }, relabelling: { since: version } };
}

/**
 * Whether two members that may hold copies come to share a machine. A newcomer holds none, and copies on distinct
 * machines remain so when a machine is split. But a split restarts a relabelling: it may settle a shard without a move,
 * and until then that shard's quorums have counted nodes.
 */
function beginsRelabelling(current: LayoutDocument, next: LayoutDocument): boolean {
  const before = new Map(storageOf(current.members).map((member) => [member.id, member]));
  const after = next.members.filter(({ id }) => before.has(id));
  const formerly = (members: readonly LayoutMember[]): readonly LayoutMember[] =>
    members.flatMap(({ id }) => before.get(id) ?? []);
  if (current.relabelling !== undefined) return !isSameGrouping(formerly(after), after);
  return [...membersByMachine(after).values()].some(
    (onMachine) => new Set(formerly(onMachine).map(machineOf)).size > 1,
  );
}

/** Says why the phases of `next` may not follow those of `current`, or returns null. */
export function checkMachinePhases(current: LayoutDocument, next: LayoutDocument): string | null {
  if (beginsRelabelling(current, next) && next.relabelling?.since !== next.version) {
    return "Members change machines without a relabelling";
  }
  if (next.regrouping === undefined) {
    return changesMajorities(current, next) ? "Majorities change without a joint phase" : null;
  }
  const before = current.regrouping?.before ?? groupingOf(current);
  return isSameGrouping(before, next.regrouping.before)
    ? null
    : "The joint phase has forgotten the earlier majorities";
}
