/**
 * Finds the keys without a quorum, and the nodes, machines, zones and regions whose loss would take data or a quorum
 * with it.
 */

import { counted } from "../../core/base/counted.ts";
import { type PlacementPolicy, replicationFactor } from "../../core/layout/layout.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { countMachines, machineKey } from "../kit/machines.ts";
import { type ClusterState, type Examined, type Finding, some } from "./finding.ts";

/** The smallest replication factor whose majority survives a loss. */
const COPIES_MIN = 3;

interface Policy {
  readonly name: string;
  readonly placement: PlacementPolicy;
  /** Such as `the namespaces shop, carts`. */
  readonly namespaces: string;
  /** The owners of each shard. */
  readonly shards: readonly (readonly NodeView[])[];
}

export function placementFindings(examined: Examined): Finding[] {
  return policiesInUse(examined).flatMap((policy) => {
    const copies = Math.min(...new Set(policy.shards.map(({ length }) => length)));
    const checks =
      copies < COPIES_MIN ? [quorum, fewCopies] : [quorum, fewMachines, machines, zones, regions];
    return checks.flatMap((check) => check(examined, policy, copies) ?? []);
  });
}

/**
 * The namespaces, by policy, in which some keys have no majority of their owners without these nodes: because they
 * have too few copies to lose any, or because several of their copies are on the nodes.
 */
export function namespacesNeeding(
  state: ClusterState,
  nodeIds: ReadonlySet<string>,
): Record<"withFewCopies" | "withSeveralCopies", string[]> {
  const needsThem = (owners: readonly NodeView[]): boolean =>
    owners.length > 0 && 2 * owners.filter(({ id }) => !nodeIds.has(id)).length <= owners.length;
  const policies = policiesInUse(state);
  const having = (fits: (copies: number) => boolean): string[] =>
    policies
      .filter(({ shards }) => shards.some((owners) => fits(owners.length) && needsThem(owners)))
      .map(({ namespaces }) => namespaces);
  return {
    withFewCopies: having((copies) => copies < COPIES_MIN),
    withSeveralCopies: having((copies) => copies >= COPIES_MIN),
  };
}

function policiesInUse({ ring, members, namespaces }: ClusterState): Policy[] {
  const nodes = ring?.nodes.map((id) => members.find((member) => member.id === id)) ?? [];
  return Object.entries(ring?.policies ?? {}).flatMap(([name, { placement, owners }]) => {
    const names = namespaces.filter(({ policy }) => policy === name).map((each) => each.name);
    if (names.length === 0 || placement === null) return [];
    return {
      name,
      placement,
      namespaces: `the ${names.length === 1 ? "namespace" : "namespaces"} ${some(names)}`,
      shards: owners.map((indexes) => indexes.flatMap((index) => nodes[index] ?? [])),
    };
  });
}

function quorum(_: Examined, { shards, namespaces }: Policy): Finding | null {
  const stopped = shards.filter(
    (owners) => 2 * owners.filter(({ state }) => state !== "down").length <= owners.length,
  ).length;
  if (stopped === 0) return null;
  return {
    check: "quorum",
    severity: "serious",
    problem: `Half of the owners or more are down for ${Math.ceil((100 * stopped) / shards.length)} % of the keys in ${namespaces}: strict requests fail`,
    advice:
      "Start the members that are down, and remove none meanwhile. If they are running, this node is cut off, so ask another:",
    command: "gyre status --url URL",
  };
}

function fewCopies({ commandLine, members }: Examined, policy: Policy, copies: number): Finding {
  const { name, placement, namespaces } = policy;
  const storage = members.filter(({ role }) => role === "storage");
  const isLabelled = hasLabels(storage);
  const lacksNodes = countMachines(storage) < COPIES_MIN || copies < replicationFactor(placement);
  const isChosen = name !== "default" && copies === replicationFactor(placement);
  const consequence = copies < 2 ? "loses data" : "leaves them without a quorum";
  return {
    check: "copies",
    severity: copies < 2 && !isChosen ? "serious" : "warning",
    problem: `Keys in ${namespaces} have ${counted(copies, "copy", "copies")}: the loss of one ${isLabelled ? "machine" : "node"} ${consequence}`,
    ...(lacksNodes
      ? {
          advice: isLabelled
            ? "A machine holds one copy, however many nodes it has. Add machines, until there are three or more:"
            : "Add storage nodes, until there are three or more:",
          command: joinCommand(storage, "--zone ZONE"),
        }
      : { advice: "Raise the replication factor:", command: commandLine(copiesWords(name)) }),
  };
}

function hasLabels(nodes: readonly NodeView[]): boolean {
  return nodes.some(({ machine }) => machine !== undefined);
}

/** Starts a node on a new machine. */
function joinCommand(storage: readonly NodeView[], place: string): string {
  const label = hasLabels(storage) ? " --machine MACHINE" : "";
  return `gyre serve ${place}${label} --join ${shellWord(storage[0]?.peerUrl ?? "PEER_URL")} ...`;
}

/** The nodes may be enough for the replication factor, so nothing else shows the operator that copies are missing. */
function fewMachines({ members }: Examined, policy: Policy, copies: number): Finding | null {
  const storage = members.filter(({ role }) => role === "storage");
  const wanted = replicationFactor(policy.placement);
  if (copies >= wanted || countMachines(storage) === storage.length) return null;
  return {
    check: "copies",
    severity: "warning",
    problem: `Keys in ${policy.namespaces} have ${copies} of their ${counted(wanted, "copy", "copies")}, because a machine holds only one`,
    advice: "Add machines, until there is one for each copy:",
    command: joinCommand(storage, "--zone ZONE"),
  };
}

/** Placement keeps copies apart, so this finds only shards that have not moved since their owners were labelled. */
function machines({ change, commandLine }: Examined, policy: Policy): Finding | null {
  const loss = worstLoss(policy, machineKey);
  if (loss === null) return null;
  const isPaused = change?.state === "paused";
  return {
    check: "machines",
    severity: loss.losesData ? "serious" : "warning",
    problem: `The loss of ${loss.text}`,
    advice: `The rebalance moves their copies apart. To ${isPaused ? "continue" : "follow"} it:`,
    command: commandLine(isPaused ? "cluster plan" : "cluster ring"),
  };
}

function copiesWords(policy: string): string {
  return `cluster copies ${COPIES_MIN}${policy === "default" ? "" : ` --policy ${shellWord(policy)}`}`;
}

function zoneOf({ region, zone }: NodeView): string {
  return `${region}/${zone}`;
}

function zones(examined: Examined, policy: Policy): Finding | null {
  const loss = worstLoss(policy, zoneOf);
  if (loss === null) return null;
  return {
    check: "zones",
    severity: loss.losesData ? "serious" : "warning",
    problem: `The loss of zone ${loss.text}`,
    ...zonesRemedy(examined, policy, loss.domain),
  };
}

function zonesRemedy(
  { members, change, commandLine }: Examined,
  { shards }: Policy,
  crowded: string,
): Pick<Finding, "advice" | "command"> {
  const storage = members.filter(({ role }) => role === "storage");
  const countZones = (nodes: readonly NodeView[]): number => new Set(nodes.map(zoneOf)).size;
  if (countZones(storage) < COPIES_MIN) {
    return {
      advice:
        "Run nodes in three failure domains, and restart each with the name of its own in --zone. Then:",
      command: commandLine("cluster plan"),
    };
  }
  // Copies are spread over regions first, so zones elsewhere do not help a region that has too few.
  const region = storage.find((node) => zoneOf(node) === crowded)?.region ?? "REGION";
  const inRegion = (nodes: readonly NodeView[]) => nodes.filter((node) => node.region === region);
  const copies = Math.max(...new Set(shards.map((owners) => inRegion(owners).length)));
  const zoneCount = countZones(inRegion(storage));
  if (zoneCount < copies) {
    return {
      advice: `Region ${region} holds up to ${counted(copies, "copy", "copies")} of a key in ${counted(zoneCount, "zone")}. Add a node in another zone there:`,
      command: joinCommand(storage, `--region ${region} --zone ZONE`),
    };
  }
  const isMoving = change !== null && change.state !== "settled" && change.state !== "paused";
  return isMoving
    ? {
        advice: "There are enough zones, and a rebalance is running. To follow it:",
        command: commandLine("cluster ring"),
      }
    : {
        advice: "There are enough zones, but the copies have not moved yet. Apply what this shows:",
        command: commandLine("cluster plan"),
      };
}

/** One region is a choice, for the cluster or for a policy. With several, the operator expects to survive a loss. */
function regions({ members, commandLine }: Examined, policy: Policy): Finding | null {
  const used = new Set(policy.shards.flat().map(({ region }) => region));
  const loss = used.size < 2 ? null : worstLoss(policy, ({ region }) => region);
  if (loss === null) return null;
  const storage = members.filter(({ role }) => role === "storage");
  const hasEnough = new Set(storage.map(({ region }) => region)).size >= COPIES_MIN;
  return {
    check: "regions",
    severity: "warning",
    problem: `The loss of region ${loss.text}`,
    advice: hasEnough ? "Keep one copy in each of three regions:" : "Add a node in a third region:",
    command: hasEnough
      ? commandLine(copiesWords(policy.name))
      : joinCommand(storage, "--region REGION"),
  };
}

/** The failure domain that would hurt most. Null if a majority of every shard's owners survives the loss of any one. */
function worstLoss(
  { shards, namespaces }: Policy,
  domainOf: (node: NodeView) => string,
): { readonly domain: string; readonly text: string; readonly losesData: boolean } | null {
  const losses = [...new Set(shards.flat().map(domainOf))].sort().map((domain) => {
    const left = shards.map((owners) => owners.filter((node) => domainOf(node) !== domain).length);
    const stopped = left.filter((count, at) => 2 * count <= (shards[at]?.length ?? 0)).length;
    return { domain, stopped, lost: left.filter((count) => count === 0).length };
  });
  const [worst] = losses.sort((a, b) => b.lost - a.lost || b.stopped - a.stopped);
  if (worst === undefined || worst.stopped === 0) return null;
  const { domain, lost, stopped } = worst;
  const keys = `${Math.ceil((100 * (lost || stopped)) / shards.length)} % of the keys in ${namespaces}`;
  const effect = lost > 0 ? `take every copy of ${keys}` : `leave ${keys} without a quorum`;
  return { domain, text: `${domain} would ${effect}`, losesData: lost > 0 };
}
