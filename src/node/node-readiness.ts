import type { Cluster } from "../cluster/cluster.ts";
import type { ClusterConfig } from "../cluster/layout/cluster-options.ts";
import type { NodeId } from "../core/base/ids.ts";
import { countTowardsExpect } from "../core/layout/stripes.ts";
import { ADMISSION_DUE, NOT_ADMITTED, NOT_IN_LAYOUT } from "../core/text/admission-text.ts";
import type { PeerTlsStatus } from "../env/peer-tls-status.ts";
import type { CopyCheck } from "../replication/recovery/copy-check.ts";
import type { MemberStanding } from "./machine/supervisor-messages.ts";

/** The state that `/readyz` reports: whether this node should get client requests, and if not, why. */
export function readiness(
  cluster: Cluster,
  self: NodeId,
  copyCheck: Pick<CopyCheck, "isPending" | "awaited">,
  {
    tls,
    diskFault,
  }: { readonly tls?: PeerTlsStatus; readonly diskFault?: () => string | null } = {},
): { ready: boolean; reason?: string } {
  const fault = diskFault?.() ?? null;
  if (fault !== null)
    return { ready: false, reason: `the disk of the data directory fails: ${fault}` };
  const trouble = cluster.trouble() ?? tls?.trouble(otherMembers(cluster, self)) ?? null;
  if (trouble !== null) return { ready: false, reason: trouble };
  const layout = cluster.layout();
  if (layout?.member(self) === undefined) return { ready: false, reason: whyNoMember(cluster) };
  if (!layout.document.formed) {
    const { members, expect } = layout.document;
    const joined = countTowardsExpect(members);
    return { ready: false, reason: `waiting for members: ${joined} of ${expect}` };
  }
  const { awaited } = copyCheck;
  if (awaited !== null) {
    const reason = `waiting for co-owners to confirm that this database is current (--wait-for-co-owners): ${awaited}`;
    return { ready: false, reason };
  }
  if (cluster.isBehind || cluster.access.openness() === "unknown") {
    return { ready: false, reason: "fetching access tokens from the other members" };
  }
  if (copyCheck.isPending) {
    return {
      ready: false,
      reason: "checking with the other members that this database is current",
    };
  }
  return { ready: true };
}

function whyNoMember(cluster: Cluster): string {
  const outlook = cluster.outlook();
  if (outlook.kind === "blocked") return NOT_ADMITTED + outlook.reason;
  const failure = outlook.kind === "unanswered" ? outlook.reason : null;
  if (cluster.layout() === undefined) {
    return `no layout yet: ${failure ?? "the node is joining, recovering or was refused; see the newest error in its log"}`;
  }
  if (failure !== null) return NOT_ADMITTED + failure;
  return outlook.kind === "cleared" ? ADMISSION_DUE : NOT_IN_LAYOUT;
}

/** See `GyreNode.keysWhileWaiting`. */
export function keysWhileWaiting(cluster: Cluster): number | null {
  const layout = cluster.layout();
  if (layout === undefined) return 0;
  if (layout.member(cluster.self) !== undefined) return null;
  return Math.max(...cluster.members().map(({ keys }) => keys));
}

/**
 * What the cluster expects of this member and its machine. One that has lost its directory is outside the layout, but
 * not spare: its earlier id is still there, and the copies of its stripe are missing.
 */
export function standingOf(
  cluster: Pick<Cluster, "layout" | "self">,
  own: Pick<ClusterConfig, "machine" | "stripe">,
): MemberStanding {
  const members = cluster.layout()?.document.members;
  if (members === undefined) return { isSpare: false };
  const self = members.find(({ id }) => id === cluster.self);
  const label = self?.machine ?? own.machine;
  const stripesInLayout = members.flatMap(({ machine, stripe }) =>
    machine === label && stripe !== undefined ? stripe : [],
  );
  const isExpected = self !== undefined || stripesInLayout.some((one) => one === own.stripe);
  return { isSpare: !isExpected, stripesInLayout };
}

/** Their peer addresses, as far as they are known. */
function otherMembers(cluster: Cluster, self: NodeId): string[] {
  const members = cluster.layout()?.document.members ?? [];
  return members.flatMap(({ id }) => (id === self ? [] : (cluster.addressOf(id) ?? [])));
}
