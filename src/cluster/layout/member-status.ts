import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutMember } from "../../core/layout/layout.ts";
import { UNANSWERED_DOWN_MS } from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { Member, MemberList } from "../members/member-list.ts";
import type { Liveness, MemberStatus } from "../members/membership.ts";
import type { Reachability } from "../members/reachability.ts";
import { lackedFeature } from "./layout-features.ts";
import type { AdoptedLayout } from "./layout-store.ts";

/** All members and joining nodes, sorted by region and id, for `gyre status`. */
export function memberStatuses(
  own: MemberEntry,
  members: MemberList,
  reachability: Reachability,
  current: AdoptedLayout | undefined,
  nowMs: number,
): MemberStatus[] {
  const statuses = new Map<NodeId, MemberStatus>();
  const add = (entry: MemberEntry, state: Liveness): void => {
    const { id, region, zone, role, url, peerUrl, incarnation, clockIsOff, isOpenAnyway } = entry;
    const { keys, bytes, hints, report } = entry;
    const member = current?.active.member(id);
    const place = {
      inLayout: member !== undefined,
      ...labelsOf(entry, member),
      ...supervisionOf(entry.knowsStripes ? entry : member),
      ...(entry.knowsStripes && { knowsStripes: true as const }),
    };
    const node = { id, region, zone, role, url, peerUrl, state, incarnation, ...versionOf(entry) };
    const status = { ...node, keys, bytes, hints, clockIsOff, isOpenAnyway, ...place };
    const unreachable = reachability.problem(id);
    const refused = refusalOf(entry, state, reachability, current);
    if (refused !== null) statuses.set(id, { ...status, state: "down", refused });
    else if (unreachable !== null) statuses.set(id, { ...status, state: "down", unreachable });
    else if (state === "down" && entry.leaving) statuses.set(id, { ...status, isStopped: true });
    else if (state === "down" || report === undefined) statuses.set(id, status);
    else statuses.set(id, { ...status, report });
  };
  add(own, "up");
  const removed = new Set(current?.document.removed);
  for (const member of members.others()) {
    const { entry } = member;
    const state = reportedState(member, nowMs);
    // An isolated node still considers removed nodes alive.
    if (removed.has(entry.id)) continue;
    // A node that asked to join and went away again is not shown.
    if (state !== "down" || current?.active.member(entry.id) !== undefined) add(entry, state);
  }
  const nothing = { keys: 0, bytes: 0, hints: { count: 0, bytes: 0 } };
  const unheard = {
    url: "",
    peerUrl: "",
    incarnation: 0,
    ...nothing,
    clockIsOff: false,
    isOpenAnyway: false,
  };
  for (const member of current?.document.members ?? []) {
    const { id, region, zone, role, machine } = member;
    if (statuses.has(id)) continue;
    const place = { region, zone, inLayout: true, ...(machine !== undefined && { machine }) };
    statuses.set(id, { id, role, ...place, ...supervisionOf(member), ...unheard, state: "down" });
  }
  const isDown = (id: NodeId): boolean => (statuses.get(id)?.state ?? "down") === "down";
  const all = [...statuses.values()];
  // A successor, or a member that has moved, explains why another node responds.
  const withAddress = (status: MemberStatus): MemberStatus =>
    reachability.isDisplaced(status.id) &&
    all.every(({ peerUrl, state }) => peerUrl !== status.peerUrl || state === "down")
      ? { ...status, isAddressTaken: true }
      : status;
  const withDns = (status: MemberStatus): MemberStatus => {
    const dnsFailure = reachability.dnsFailure(status.id);
    return dnsFailure === null ? status : { ...status, dnsFailure };
  };
  return all
    .map((status) => withLinks(withDns(withAddress(status)), isDown))
    .sort((a, b) => (a.region === b.region ? compare(a.id, b.id) : compare(a.region, b.region)));
}

/** An entry that an older node has relayed has lost its label, and tells nothing about it. */
function labelsOf(
  entry: MemberEntry,
  member: LayoutMember | undefined,
): Pick<MemberStatus, "machine" | "pendingMachine"> {
  const { machine } = member ?? entry;
  const isPending = entry.knowsMachines && entry.machine !== machine;
  return {
    ...(machine !== undefined && { machine }),
    ...(isPending && { pendingMachine: entry.machine ?? null }),
  };
}

/** The layout gives stripes to nodes without a supervisor too, but their operator need not know them. */
function supervisionOf(
  member: Pick<MemberEntry, "stripe" | "cores" | "ownUrl"> | undefined,
): Pick<MemberStatus, "stripe" | "cores" | "ownUrl"> {
  const { stripe = 0, cores, ownUrl } = member ?? {};
  return cores === undefined ? {} : { stripe, cores, ...(ownUrl !== undefined && { ownUrl }) };
}

/** A member that is down is reported as that, and not once more by each of its links. */
function withLinks(status: MemberStatus, isDown: (node: NodeId) => boolean): MemberStatus {
  const links = status.report?.serving?.links;
  if (links === undefined) return status;
  const cut = links.cut.filter((node) => !isDown(node));
  const cutCount = links.cutCount - (links.cut.length - cut.length);
  const dropsLarge = links.dropsLarge?.filter((node) => !isDown(node));
  return { ...status, links: { ...links, cut, cutCount, ...(dropsLarge && { dropsLarge }) } };
}

/** The last running node keeps routing to the others, since the fault may be its own. The operator must still know. */
export function reportedState({ state, isUnanswered, roseMs }: Member, nowMs: number): Liveness {
  return isUnanswered === true && nowMs - roseMs >= UNANSWERED_DOWN_MS ? "down" : state;
}

/** An entry of the address book has no report. Its abilities show whether one will come. */
function versionOf({ report, knowsLimits }: MemberEntry): Pick<MemberStatus, "version"> {
  if (report?.process !== undefined) return { version: report.process.version };
  return knowsLimits ? {} : { version: null };
}

/**
 * A member that cannot read the layout keeps sending heartbeats, and its version may report that it is ready. Its
 * entry gives it away, even if it never asks to rejoin.
 */
function refusalOf(
  entry: MemberEntry,
  state: Liveness,
  reachability: Reachability,
  current: AdoptedLayout | undefined,
): string | null {
  if (current?.active.member(entry.id) === undefined) return null;
  const lacked = lackedFeature(current.document, entry);
  if (state !== "down" && lacked !== undefined) {
    return (
      `It is running, but serves no quorum: its version does not support the cluster's ${lacked.name}. ` +
      "Upgrade it before you stop another node"
    );
  }
  return state === "up" ? null : reachability.refusal(entry.id);
}

function compare(a: string, b: string): number {
  return a < b ? -1 : 1;
}
