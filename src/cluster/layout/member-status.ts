import type { NodeId } from "../../core/base/ids.ts";
import type { LayoutMember } from "../../core/layout/layout.ts";
import { REFUSED_FRESH_MS, UNANSWERED_DOWN_MS } from "../members/cluster-limits.ts";
import type { MemberEntry } from "../members/member-entry.ts";
import type { Member, MemberList } from "../members/member-list.ts";
import type { Liveness, MemberStatus } from "../members/membership.ts";
import type { Reachability } from "../members/reachability.ts";
import { releaseOf, type VersionGate } from "../members/version-gate.ts";
import type { AdoptedLayout } from "./layout-store.ts";

interface Observers {
  readonly members: MemberList;
  readonly reachability: Reachability;
  readonly gate: VersionGate;
}

/** All members and joining nodes, sorted by region and id, for `gyre status`. */
export function memberStatuses(
  own: MemberEntry,
  observers: Observers,
  current: AdoptedLayout | undefined,
  nowMs: number,
): MemberStatus[] {
  const { members, reachability } = observers;
  const statuses = new Map<NodeId, MemberStatus>();
  const add = (entry: MemberEntry, state: Liveness): void => {
    const { id, region, zone, role, url, peerUrl, incarnation, clockIsOff, isOpenAnyway } = entry;
    const { keys, bytes, hints, report } = entry;
    const member = current?.active.member(id);
    const place = {
      inLayout: member !== undefined,
      ...labelsOf(entry, member),
      ...supervisionOf(entry),
    };
    const node = {
      id,
      region,
      zone,
      role,
      url,
      peerUrl,
      state,
      incarnation,
      ...versionOf(entry, members),
    };
    const status = { ...node, keys, bytes, hints, clockIsOff, isOpenAnyway, ...place };
    const unreachable = reachability.problem(id);
    const refused = refusalOf(id, state, observers);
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
  for (const { entry, heardMs } of members.allRefused()) {
    const isAsking = nowMs - heardMs <= REFUSED_FRESH_MS && !removed.has(entry.id);
    if (isAsking || current?.active.member(entry.id) !== undefined) add(entry, "down");
  }
  for (const member of current?.document.members ?? []) {
    if (!statuses.has(member.id)) statuses.set(member.id, unheardStatus(member));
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

/** A member of which this node has no entry. */
function unheardStatus(member: LayoutMember): MemberStatus {
  const { id, region, zone, role, machine } = member;
  return {
    id,
    role,
    region,
    zone,
    inLayout: true,
    ...(machine !== undefined && { machine }),
    ...supervisionOf(member),
    url: "",
    peerUrl: "",
    incarnation: 0,
    keys: 0,
    bytes: 0,
    hints: { count: 0, bytes: 0 },
    clockIsOff: false,
    isOpenAnyway: false,
    state: "down",
  };
}

function labelsOf(
  entry: MemberEntry,
  member: LayoutMember | undefined,
): Pick<MemberStatus, "machine" | "pendingMachine"> {
  const { machine } = member ?? entry;
  const isPending = entry.machine !== machine;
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

/** An entry of the address book has no report. A refused node's own entry has none if its release predates them. */
function versionOf(entry: MemberEntry, members: MemberList): Pick<MemberStatus, "version"> {
  const version = releaseOf(entry);
  if (version !== undefined) return { version };
  return members.refused(entry.id)?.entry === entry ? { version: null } : {};
}

function refusalOf(
  node: NodeId,
  state: Liveness,
  { members, reachability, gate }: Observers,
): string | null {
  const tooOld = members.refused(node);
  if (tooOld !== undefined) return tooOld.reason;
  const theirs = gate.refusalBy(node);
  if (theirs !== null) return `It refuses the node that reports this: ${theirs}`;
  return state === "up" ? null : reachability.refusal(node);
}

function compare(a: string, b: string): number {
  return a < b ? -1 : 1;
}
