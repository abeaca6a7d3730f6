/** Decides whether a node or machine can be stopped: all other members must serve, and reach each other without it. */

import type { ClusterView, NodeView } from "../../program/remote/views.ts";
import { cutText, nameOf } from "../kit/links.ts";
import { type ClusterState, some } from "./finding.ts";
import { majorityOfVoters } from "./machine-checks.ts";
import type { Survey } from "./member-survey.ts";
import { namespacesNeeding } from "./placement-checks.ts";
import type { StopTarget } from "./stop-target.ts";

export interface Verdict {
  /** Null if the cluster could not be read. */
  readonly target: StopTarget | null;
  /** It can be stopped if there is none. */
  readonly obstacles: readonly string[];
  /** What its stop costs however long one waits. */
  readonly warnings: readonly string[];
  readonly unchecked: readonly string[];
}

export function judgeStop(
  target: StopTarget,
  state: ClusterState,
  { answers, silent }: Survey,
  allowsUnchecked: boolean,
): Verdict {
  const stopping = new Set(target.nodes.map(({ id }) => id));
  const others = state.members.filter(({ id }) => !stopping.has(id));
  const { withFewCopies, withSeveralCopies } = namespacesNeeding(state, stopping);
  // An obstacle in any member's view counts, because the node at --url may not have heard of it yet.
  const views = [state.cluster, ...Array.from(answers.values(), ({ view }) => view)];
  const reporting = new Set(
    views.flatMap(({ nodes }) => nodes.filter(({ links }) => links).map(({ id }) => id)),
  );
  const unasked = others.filter(({ id }) => silent.has(id));
  const unknown = unasked.filter(({ id }) => !reporting.has(id));
  const obstacles = [
    ...withSeveralCopies.map(
      (names) =>
        `Keys in ${names} have several copies on this machine, and no quorum without it. Stop its nodes one by one, or let a plan move the copies apart first`,
    ),
    ...views.flatMap((view) => obstaclesIn(view, stopping)),
    ...others.flatMap((member) =>
      (answers.get(member.id)?.problems ?? []).map((problem) => about(member, problem)),
    ),
    ...(allowsUnchecked ? [] : unknown).map((member) =>
      about(
        member,
        `cannot be checked, because ${silent.get(member.id)}. Add its client address to --url, or check it on its own machine and give --allow-unchecked`,
      ),
    ),
  ];
  const linkless = others.filter(({ id, state }) => state !== "down" && !reporting.has(id));
  const reported = unasked.filter(({ id }) => reporting.has(id));
  const note = (members: readonly NodeView[], topic: string, reason: string): string[] =>
    members.length === 0 ? [] : [`${topic} ${members.map(nameOf).join(", ")}: ${reason}`];
  return {
    target,
    obstacles: [...new Set(obstacles)],
    warnings: warningsOf(target, state, withFewCopies),
    unchecked: [
      ...note(linkless, "the links of", "no report has arrived"),
      ...note(allowsUnchecked ? unknown : [], "readiness and a quorum read at", "not asked"),
      ...note(reported, "a quorum read at", "not asked, but judged by gossip"),
    ],
  };
}

function warningsOf(
  { machine, nodes }: StopTarget,
  state: ClusterState,
  withFewCopies: readonly string[],
): string[] {
  const what = machine === null ? "node" : "machine";
  const voters = machine === null ? null : majorityOfVoters(state, nodes);
  return [
    ...withFewCopies.map(
      (names) => `Keys in ${names} have too few copies to keep a quorum without this ${what}`,
    ),
    ...(voters === null ? [] : [`It has ${voters}, so the layout cannot change without it`]),
  ];
}

/** By its id alone, because the views may differ in its address, and each obstacle is shown once. */
function about({ id }: NodeView, problem: string): string {
  return `Member ${id.slice(0, 8)} ${problem}`;
}

function obstaclesIn({ nodes }: ClusterView, stopping: ReadonlySet<string>): string[] {
  return nodes
    .filter(({ id, inLayout }) => !stopping.has(id) && inLayout !== false)
    .flatMap((member) => {
      const problem = problemOf(member, nodes, stopping);
      return problem === null ? [] : [about(member, problem)];
    });
}

function problemOf(
  member: NodeView,
  nodes: readonly NodeView[],
  stopping: ReadonlySet<string>,
): string | null {
  const { state, refused, unreachable, links } = member;
  if (refused !== undefined) return `is refused. ${refused}`;
  if (unreachable !== undefined) return `is unreachable. ${unreachable}`;
  if (state !== "up") return `is ${state}`;
  if (member.isRebuilding === true) return "is rebuilding its data";
  if (member.disk?.fault !== undefined) return `has a failing disk: ${member.disk.fault}`;
  if (member.isReady === false) return "is not ready";
  if (links === undefined) return null;
  // A link to a node that stops is lost anyway.
  if (links.cutCount > links.cut.filter((id) => stopping.has(id)).length)
    return cutText(member, nodes);
  // A member that is not up is an obstacle of its own.
  const awaited = nodes.filter(
    ({ id, state }) => links.unconfirmed.includes(id) && !stopping.has(id) && state === "up",
  );
  return awaited.length === 0 ? null : `has no response yet from ${some(awaited.map(nameOf))}`;
}
