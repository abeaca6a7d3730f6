/**
 * The majorities of storage members that hold namespace settings. A reader must meet every majority that has
 * acknowledged a change.
 *
 * Two majorities of one grouping into machines share a member, but majorities of two groupings need not. Of nine
 * unlabelled nodes, five are a majority. Once they are labelled as machines of 7, 1 and 1, the two single nodes are
 * one, and may both lack a setting. The same holds when machines gain or lose members. So a change of the grouping
 * begins a joint phase, `document.regrouping`, in which a majority must be one under the old grouping as well as the
 * new. The driver ends it after it has copied the settings from the old to the new (cluster/rebalance/regrouping.ts).
 * Further changes meanwhile keep the oldest grouping, because every setting is still on one of its majorities.
 */
import type { NodeId } from "../base/ids.ts";
import type { LayoutDocument, LayoutMember, OnMachine } from "./layout.ts";
import { isMajorityOfMembers, isSameGrouping, membersByMachine } from "./machines.ts";
import { stayingMembers } from "./staying.ts";

type IsCounted = (node: NodeId) => boolean;

export function storageOf(members: readonly LayoutMember[]): readonly LayoutMember[] {
  return members.filter(({ role }) => role === "storage");
}

function sharesMachines({ members }: LayoutDocument): boolean {
  const storage = storageOf(members);
  return membersByMachine(storage).size < storage.length;
}

/**
 * The members of whom a majority is counted. Where machines are shared, leavers are left out, so that their settings
 * are copied while they are still there. Elsewhere they count.
 */
export function groupingOf(document: LayoutDocument): readonly OnMachine[] {
  return storageOf(sharesMachines(document) ? stayingMembers(document) : document.members);
}

/** Whether `next` needs a joint phase. Without shared machines it has none. */
export function changesMajorities(current: LayoutDocument, next: LayoutDocument): boolean {
  if (!current.formed || !(sharesMachines(current) || sharesMachines(next))) return false;
  return !isSameGrouping(groupingOf(current), groupingOf(next));
}

function groupingsOf(document: LayoutDocument): readonly (readonly OnMachine[])[] {
  const { regrouping } = document;
  return [groupingOf(document), ...(regrouping === undefined ? [] : [regrouping.before])];
}

/** Whether a change that these members have stored may be acknowledged. */
export function isSettingsQuorum(document: LayoutDocument, hasStored: IsCounted): boolean {
  return groupingsOf(document).every((members) => isMajorityOfMembers(members, hasStored));
}

/** Whether an acknowledged change may be on the missing members alone. */
export function mayHideSettings(document: LayoutDocument, isMissing: IsCounted): boolean {
  return groupingsOf(document).some((members) => isMajorityOfMembers(members, isMissing));
}

/**
 * Whether these members together have every setting that was acknowledged under the old grouping, and are a majority
 * under the new one. Lost members are never awaited: what only they had is lost.
 */
export function mayEndRegrouping(document: LayoutDocument, isSynced: IsCounted): boolean {
  const { regrouping, change } = document;
  const lost = new Set(change?.leaving.filter(({ isLost }) => isLost).map(({ id }) => id));
  const isCovered = (members: readonly OnMachine[]): boolean =>
    members.every(({ id }) => isSynced(id) || lost.has(id));
  const before = regrouping?.before ?? [];
  const after = groupingOf(document);
  const hasAll = isCovered(before) || !isMajorityOfMembers(before, (node) => !isSynced(node));
  return hasAll && (isCovered(after) || isMajorityOfMembers(after, isSynced));
}
