/**
 * What a new message, field, stored format or state asks before it is used (docs/internals/cluster-version.md).
 *
 * `version` must be written as a number. It then stops compiling in the next release, in which the check is always
 * true, and must be deleted with the path for older nodes.
 */
import {
  CLUSTER_VERSION,
  clusterVersionIn,
  clusterVersionOf,
  firstReleaseOf,
} from "../../core/layout/cluster-version.ts";
import { membersNotLost } from "../../core/layout/machine-checks.ts";
import { idPrefix } from "../../core/text/node-names.ts";
import type { Membership } from "./membership.ts";

/** Keeps the advice within the length of a proposal's reason. */
const MEMBERS_NAMED_MAX = 8;

/**
 * True if every node that is served understands what came with this cluster version, and this node's database is closed
 * to older programs. False while the node has no layout. It costs no more than reading a field.
 */
export function hasClusterVersion(
  membership: Pick<Membership, "layout">,
  version: typeof CLUSTER_VERSION,
): boolean {
  const document = membership.layout()?.document;
  return document !== undefined && clusterVersionIn(document) >= version;
}

/**
 * The detail of a 409 `members_too_old` for a request that must wait for this cluster version. Null if it need not.
 * @param feature the subject of a sentence, such as "An index".
 */
export function whyMembersTooOld(
  membership: Pick<Membership, "layout" | "members">,
  version: typeof CLUSTER_VERSION,
  feature: string,
): string | null {
  if (hasClusterVersion(membership, version)) return null;
  const wait = clusterVersionWait(membership) ?? "This node has not found its cluster yet";
  return `${feature} needs cluster version ${version}. ${wait}`;
}

/** What the cluster version waits for, worded for an operator. Null if it is the newest, or there is no layout. */
export function clusterVersionWait(
  membership: Pick<Membership, "layout" | "members">,
): string | null {
  const document = membership.layout()?.document;
  if (document === undefined || clusterVersionIn(document) >= CLUSTER_VERSION) return null;
  const awaited = new Set(membersNotLost(document).map(({ id }) => id));
  const late = membership.members().filter(({ id, state, version }) => {
    const isUpgraded = clusterVersionOf(version ?? undefined) >= CLUSTER_VERSION;
    return awaited.has(id) && (state !== "up" || !isUpgraded);
  });
  const rule = `It rises once every member runs ${firstReleaseOf(CLUSTER_VERSION)} or later`;
  if (late.length === 0) return `${rule}, and all do: if this lasts, see gyre doctor`;
  const names = late.slice(0, MEMBERS_NAMED_MAX).map(({ id }) => idPrefix(id));
  if (late.length > names.length) names.push(`${late.length - names.length} more`);
  return `${rule}. Upgrade or start these, or remove those that will never return: ${names.join(", ")}`;
}
