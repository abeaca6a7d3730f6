/** Finds the keys without a quorum, and the nodes, zones and regions whose loss would take data or a quorum with it. */

import { type PlacementPolicy, replicationFactor } from "../../core/layout/layout.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { counted } from "../../program/text/output.ts";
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
    const checks = copies < COPIES_MIN ? [quorum, fewCopies] : [quorum, zones, regions];
    return checks.flatMap((check) => check(examined, policy, copies) ?? []);
  });
}

/** The namespaces, by policy, in which some keys have no majority of their owners without `node`. */
export function namespacesNeeding(state: ClusterState, node: NodeView): string[] {
  const needsIt = (owners: readonly NodeView[]): boolean =>
    owners.length < COPIES_MIN && owners.some(({ id }) => id === node.id);
  return policiesInUse(state)
    .filter(({ shards }) => shards.some(needsIt))
    .map(({ namespaces }) => namespaces);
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
  const lacksNodes = storage.length < COPIES_MIN || copies < replicationFactor(placement);
  const isChosen = name !== "default" && copies === replicationFactor(placement);
  const consequence = copies < 2 ? "loses data" : "leaves them without a quorum";
  return {
    check: "copies",
    severity: copies < 2 && !isChosen ? "serious" : "warning",
    problem: `Keys in ${namespaces} have ${counted(copies, "copy", "copies")}: the loss of one node ${consequence}`,
    ...(lacksNodes
      ? {
          advice: "Add storage nodes, until there are three or more:",
          command: `gyre serve --zone ZONE --join ${shellWord(storage[0]?.peerUrl ?? "PEER_URL")} ...`,
        }
      : { advice: "Raise the replication factor:", command: commandLine(copiesWords(name)) }),
  };
}

function copiesWords(policy: string): string {
  return `cluster copies ${COPIES_MIN}${policy === "default" ? "" : ` --policy ${shellWord(policy)}`}`;
}

function zones({ commandLine }: Examined, policy: Policy): Finding | null {
  const loss = worstLoss(policy, ({ region, zone }) => `${region}/${zone}`);
  if (loss === null) return null;
  return {
    check: "zones",
    severity: loss.losesData ? "serious" : "warning",
    problem: `The loss of zone ${loss.text}`,
    advice:
      "Run nodes in three failure domains, and restart each with the name of its own in --zone. Then:",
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
      : `gyre serve --region REGION --join ${shellWord(storage[0]?.peerUrl ?? "PEER_URL")} ...`,
  };
}

/** The failure domain that would hurt most. Null if a majority of every shard's owners survives the loss of any one. */
function worstLoss(
  { shards, namespaces }: Policy,
  domainOf: (node: NodeView) => string,
): { readonly text: string; readonly losesData: boolean } | null {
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
  return { text: `${domain} would ${effect}`, losesData: lost > 0 };
}
