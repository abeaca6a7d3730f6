/** Finds nodes that fail together without the cluster knowing it, and a machine that has most voters. */

import { hostSource } from "../../config/host-names.ts";
import { isLoopback } from "../../config/loopback.ts";
import { counted } from "../../core/base/counted.ts";
import { sharedHosts, sharedHostText } from "../../core/layout/shared-hosts.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { NodeView } from "../../program/remote/views.ts";
import {
  countMachines,
  nodesByLabel,
  pendingLabels,
  runningMachine,
  supervisorOf,
} from "../kit/machines.ts";
import { type ClusterState, type Examined, type Finding, some } from "./finding.ts";

/** The fewest machines of which a majority survives the loss of one. */
const MACHINES_MIN = 3;

export function machineFindings(examined: Examined): Finding[] {
  return [
    ...missingMembers(examined),
    ...reportedHosts(examined),
    ...[hiddenHosts, sharedAddresses, waitingLabels, voters].flatMap(
      (check) => check(examined) ?? [],
    ),
  ];
}

/** A member that has never reached the cluster, or has left it, is in no list. Only its machine tells of it. */
function missingMembers({ cluster }: Examined): Finding[] {
  return [...nodesByLabel(cluster.nodes, supervisorOf)].flatMap(([label, nodes]) => {
    const running = nodes.filter(({ state }) => state !== "down");
    const cores = Math.max(0, ...running.map((node) => node.cores ?? 0));
    // A member that this node has never heard has only what the layout says.
    const known = cluster.nodes.filter((node) => runningMachine(node) === label);
    const missing = Array.from({ length: cores }, (_, index) => index).filter((index) =>
      known.every(({ stripe }) => stripe !== index),
    );
    if (missing.length === 0) return [];
    return {
      check: "members",
      severity: "warning",
      problem: `Machine ${label} runs with --cores ${cores}, but the cluster lacks its ${missing.length === 1 ? "member" : "members"} ${some(missing.map(String))}`,
      advice:
        "If you let members leave, lower --cores. Otherwise the supervisor's log says why they do not join. Under systemd, on that machine:",
      command: "journalctl --unit gyre --lines 50",
    };
  });
}

/** Such as `3 of the 5 voters`, if these nodes are a majority of them. */
export function majorityOfVoters(
  { ring }: ClusterState,
  nodes: readonly NodeView[],
): string | null {
  const all = ring?.voters?.map((index) => ring.nodes[index]) ?? [];
  const held = nodes.filter(({ id }) => all.includes(id)).length;
  if (2 * held <= all.length) return null;
  return all.length === 1 ? "the only voter" : `${held} of the ${counted(all.length, "voter")}`;
}

function storageOf({ members }: Examined): NodeView[] {
  return members.filter(({ role }) => role === "storage");
}

/** Null on loopback: such a cluster is all on one machine by design, and labels would leave its keys one copy. */
function hostOf({ peerUrl }: NodeView): string | null {
  if (!URL.canParse(peerUrl)) return null;
  const { hostname } = new URL(peerUrl);
  return isLoopback(hostname.replace(/^\[|\]$/g, "")) ? null : hostname;
}

/** The hosts that several storage nodes advertise, of which at least one has no label. Given names overrule that. */
function unlabelledHosts(examined: Examined): [host: string, nodes: NodeView[]][] {
  return [...Map.groupBy(storageOf(examined), hostOf)].flatMap(([host, nodes]) =>
    host !== null &&
    nodes.length > 1 &&
    nodes.some((node) => runningMachine(node) === undefined) &&
    !areOnDistinctHosts(nodes)
      ? [[host, nodes]]
      : [],
  );
}

function areOnDistinctHosts(nodes: readonly NodeView[]): boolean {
  return haveGivenHosts(nodes) && new Set(nodes.map(({ host }) => host)).size === nodes.length;
}

function haveGivenHosts(nodes: readonly NodeView[]): boolean {
  return nodes.every(({ host }) => hostSource(host) === "given");
}

/** Whether `reportedHosts` says all there is to say about these nodes. */
function areHostsKnown(nodes: readonly NodeView[]): boolean {
  return haveGivenHosts(nodes) || sharedHosts(nodes)[0]?.nodes.length === nodes.length;
}

/** Never serious: a cluster that passed before its nodes reported their hosts must still pass after its upgrade. */
function reportedHosts({ members, commandLine }: Examined): Finding[] {
  return sharedHosts(members).map((shared) => ({
    check: "hosts",
    severity: "warning",
    problem: sharedHostText(shared),
    advice:
      "Move them to separate hosts, one at a time; for pods, see docs/operations/kubernetes.md. Nodes without --cores that never move can share a --machine instead. Before you stop one:",
    command: commandLine("cluster can-stop NODE"),
  }));
}

/** A system container shows nothing of its host, which any other storage node of its region may share. */
function hiddenHosts(examined: Examined): Finding | null {
  const storage = storageOf(examined);
  const containers = storage.filter(
    ({ host, region }) =>
      hostSource(host) === "container" &&
      storage.some((other) => other.region === region && other.host !== host),
  );
  if (containers.length === 0) return null;
  return {
    check: "hosts",
    severity: "warning",
    problem: `Nodes in system containers cannot tell whether they share a host: ${some(containers.map(({ id }) => id.slice(0, 8)))}`,
    advice:
      "Restart the nodes one by one with the name of their computer in --host-name. Before you stop one:",
    command: examined.commandLine("cluster can-stop NODE"),
  };
}

/** Never serious, because it is a guess: machines behind one NAT gateway share an address too. */
function sharedAddresses(examined: Examined): Finding | null {
  const hosts = unlabelledHosts(examined)
    .filter(([, nodes]) => !areHostsKnown(nodes))
    .map(([host, nodes]) => `${host} (${counted(nodes.length, "node")})`);
  if (hosts.length === 0) return null;
  return {
    check: "machines",
    severity: "warning",
    problem: `Nodes without --machine seem to share a host: ${some(hosts)}. Each counts as a failure of its own, so one disk may hold every copy of an acknowledged write`,
    advice:
      "Restart them one by one with the name of their machine in --machine, as in docs/operations/rebalancing.md#label-the-machines. If they only share an address, give each its own --host-name instead. Then:",
    command: examined.commandLine("cluster plan"),
  };
}

function waitingLabels({ members, commandLine }: Examined): Finding | null {
  const waiting = pendingLabels(members);
  if (waiting.length === 0) return null;
  return {
    check: "machines",
    severity: "warning",
    problem: `Machine labels wait for a plan, and do not count yet: ${some(waiting)}`,
    advice: "Once every node runs with its label, apply what this shows:",
    command: commandLine("cluster plan"),
  };
}

function voters(examined: Examined): Finding | null {
  const storage = storageOf(examined);
  const groups = [
    ...[...nodesByLabel(storage, runningMachine)].map(([label, nodes]) => ({
      name: `Machine ${label}`,
      nodes,
    })),
    ...unlabelledHosts(examined).map(([host, nodes]) => ({ name: `The host ${host}`, nodes })),
  ];
  // A cluster on a single machine loses more than its voters with it, which other checks report.
  for (const { name, nodes } of groups.filter(({ nodes }) => nodes.length < storage.length)) {
    const share = majorityOfVoters(examined, nodes);
    if (share === null) continue;
    return {
      check: "voters",
      severity: "warning",
      problem: `${name} has ${share}: without it, no namespace can be created and no node replaced`,
      ...votersRemedy(examined, nodes),
    };
  }
  return null;
}

function votersRemedy(
  examined: Examined,
  nodes: readonly NodeView[],
): Pick<Finding, "advice" | "command"> {
  const { commandLine } = examined;
  const storage = storageOf(examined);
  if (countMachines(nodes) > 1) {
    return {
      advice: "Each machine gets at most one voter, once its nodes' labels are in the layout:",
      command: commandLine("cluster plan"),
    };
  }
  if (countMachines(storage) >= MACHINES_MIN) {
    return {
      advice: "The voters move with the rebalance. To see what it waits for:",
      command: commandLine("cluster ring"),
    };
  }
  return {
    advice: "Add a storage node on a third machine:",
    command: `gyre serve --machine MACHINE --zone ZONE --join ${shellWord(storage[0]?.peerUrl ?? "PEER_URL")} ...`,
  };
}
