/** The health of a node and its cluster, as metrics: version, readiness, members, machines, links and disk space. */
import type { ProcessReport } from "../cluster/members/member-report.ts";
import type { MemberStatus } from "../cluster/members/membership.ts";
import type { NodeId } from "../core/base/ids.ts";
import { counter, gauge, type Metric } from "../core/base/metrics.ts";
import { membersByMachine } from "../core/layout/machines.ts";
import { sharedHosts } from "../core/layout/shared-hosts.ts";
import { versionText } from "../core/text/version-text.ts";

const CLUSTER_VERSION_HELP = "The cluster version. It rises once all members run a new release.";

export interface Health {
  readonly runtime: string;
  readonly process: ProcessReport;
  readonly isReady: boolean;
  /** The previous process of this data directory did not stop cleanly. */
  readonly hasCrashed: boolean;
  /** Null without a layout. */
  readonly clusterVersion: number | null;
  readonly self: NodeId;
  readonly members: readonly MemberStatus[];
}

export function healthMetrics({
  runtime,
  process,
  isReady,
  hasCrashed,
  clusterVersion,
  self,
  members,
}: Health): Metric[] {
  const { version, diskBytes, freeBytes } = process;
  const space = [
    gauge("disk_size_bytes", "Size of the data directory's disk.", diskBytes),
    gauge("disk_free_bytes", "Free space on the data directory's disk.", freeBytes),
  ];
  return [
    gauge("build_info", "Always 1. The labels describe this node.", 1, { version, runtime }),
    gauge("ready", "1 while /readyz returns 200.", isReady ? 1 : 0),
    counter(
      "unclean_starts",
      "1 if this process started after a crash, a kill, a power cut or a fail-stop.",
      hasCrashed ? 1 : 0,
    ),
    ...(clusterVersion === null
      ? []
      : [gauge("cluster_version", CLUSTER_VERSION_HELP, clusterVersion)]),
    ...(diskBytes === 0 ? [] : space),
    ...memberMetrics(members.filter(({ inLayout }) => inLayout)),
    ...machineMetrics(
      self,
      members.filter(({ inLayout }) => inLayout),
    ),
    ...sharedHosts(members).map(({ region, host, machines }) =>
      gauge("shared_host_machines", "Machines that run on one host, if several.", machines, {
        host,
        host_region: region,
      }),
    ),
    ...linkMetrics(self, members),
  ];
}

/** Each node exports only the links that begin at it. */
function linkMetrics(self: NodeId, members: readonly MemberStatus[]): Metric[] {
  const links = members.find(({ id }) => id === self)?.links;
  const named = members
    .filter(({ id }) => links?.cut.includes(id))
    .map(({ id, peerUrl }) => ({
      ...gauge("link_cut", "1 for a member that is up, but that this node cannot reach.", 1),
      labels: { member: id.slice(0, 8), address: peerUrl },
    }));
  const help = "Members that are up, but that this node cannot reach.";
  return [gauge("cut_links", help, links?.cutCount ?? 0), ...named];
}

/** Only a member that is down gets a series of its own: one for each would be N² series in a cluster of N. */
function memberMetrics(members: readonly MemberStatus[]): Metric[] {
  const byState = (["up", "suspect", "down"] as const).map((state) => {
    const count = members.filter((member) => member.state === state).length;
    return gauge("members", "Members, as this node sees them.", count, { state });
  });
  const versions = members.map(({ version }) => versionText(version));
  const byVersion = [...new Set(versions)].sort().map((version) => {
    const count = versions.filter((each) => each === version).length;
    return gauge("member_versions", "Members that run this version.", count, { version });
  });
  const down = members
    .filter(({ state }) => state === "down")
    .map(({ id, peerUrl, isStopped }) =>
      gauge("member_down", "1 for each member that this node sees down.", 1, {
        member: id.slice(0, 8),
        address: peerUrl,
        reason: isStopped === true ? "stopped" : "failed",
      }),
    );
  return [...byState, ...byVersion, ...down];
}

/** None without labels. The series of members cannot gain a label, so alert rules join them with the `_info` series. */
function machineMetrics(self: NodeId, members: readonly MemberStatus[]): Metric[] {
  if (members.every(({ machine }) => machine === undefined)) return [];
  const machines = [...membersByMachine(members).values()];
  const byState = (["up", "degraded", "down"] as const).map((state) => {
    const count = machines.filter((onMachine) => machineState(onMachine) === state).length;
    return gauge("machines", "Machines, as this node sees them.", count, { state });
  });
  const own = members.flatMap(({ id, machine }) =>
    id === self && machine !== undefined
      ? gauge("machine_info", "Always 1. The label names this node's machine.", 1, { machine })
      : [],
  );
  const down = machines.flatMap((onMachine) => {
    const machine = onMachine[0]?.machine;
    if (machine === undefined || machineState(onMachine) !== "down") return [];
    return gauge("machine_down", "1 for each labelled machine whose members are all down.", 1, {
      machine,
      reason: onMachine.every(({ isStopped }) => isStopped) ? "stopped" : "failed",
    });
  });
  const ofDown = members.flatMap(({ id, state, machine }) => {
    if (state !== "down" || machine === undefined) return [];
    const help = "Always 1. The labels name the machine of a member that is down.";
    return gauge("member_down_info", help, 1, { member: id.slice(0, 8), machine });
  });
  return [...byState, ...own, ...down, ...ofDown];
}

function machineState(members: readonly MemberStatus[]): "up" | "degraded" | "down" {
  if (members.every(({ state }) => state === "up")) return "up";
  return members.every(({ state }) => state === "down") ? "down" : "degraded";
}
