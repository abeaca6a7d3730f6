import type { GyreClient } from "../../client/client.ts";
import { errorOf } from "../../client/transport/failures.ts";
import { counted } from "../../core/base/counted.ts";
import { shardListText } from "../../core/layout/shard-list.ts";
import { sharedHosts, sharedHostText } from "../../core/layout/shared-hosts.ts";
import { ownAddress } from "../../core/text/node-names.ts";
import type { Api } from "../../http/openapi/api.ts";
import { CliError, EXIT } from "../../program/platform/errors.ts";
import { observe } from "../../program/remote/admin-key.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { jsonOf, sendGet, urlsOf } from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { ClusterView, NamespaceView, NodeView } from "../../program/remote/views.ts";
import { formatDuration } from "../../program/text/duration.ts";
import { humanBytes, isoTime, printJson, terminalName } from "../../program/text/output.ts";
import { booleanFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, OBSERVER_ARGS } from "../kit/flags.ts";
import { ADDRESS_TAKEN, cutText } from "../kit/links.ts";
import { countMachines, downMachines, groupByServer, pendingLabels } from "../kit/machines.ts";
import { outdatedLines, outdatedNotes } from "../kit/outdated.ts";
import { clusterVersionText, unfinishedUpgrade } from "../kit/upgrade.ts";
import { GIVE_UP_ARG, waitFor, waitMsOf } from "../kit/waiting.ts";
import { policyText } from "./namespace-settings.ts";
import { inTableOrder, nodeTable, stateText } from "./node-table.ts";

type RestoreView = Api<"Cluster">["restore"];
/** These two cover only the responding node. */
type ReapingView = Api<"Cluster">["reaping"];
type AntiEntropyView = Api<"Cluster">["antiEntropy"];

export const statusCommand = makeCommand({
  name: "status",
  description: "Show the nodes, the layout and the namespaces of a cluster",
  args: {
    check: booleanFlag(
      "Exit with 1 if a node is down, a link is cut, a disk is unusable or a database is outdated",
    ),
    wait: booleanFlag("Wait until --check passes and every node is ready"),
    ...GIVE_UP_ARG,
    members: booleanFlag("Show each member of a machine with --cores, even if all are alike"),
    ...OBSERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre status", "gyre status --check", "gyre status --wait --give-up-after 5m"],
  run: async (args, platform) => {
    const waits = args.wait === true;
    const read = async (client: GyreClient) => {
      const cluster = await readCluster(client);
      const obstacles = [...failedChecks(cluster), ...(waits ? notReady(cluster) : [])];
      return { cluster, namespaces: await readNamespaces(client), obstacles };
    };
    const { cluster, namespaces, obstacles } = await waitFor(platform, waitMsOf(args), () =>
      observe(platform, args, read),
    ).catch((error: unknown) => {
      throw args.check === true && !waits ? withHintToWait(error) : error;
    });
    const [url = ""] = urlsOf(platform, args);
    if (args.json === true) await printJson(platform, { ...cluster, namespaces });
    else await platform.stdout.write(render(cluster, namespaces, url, args.members === true));
    const [obstacle] = obstacles;
    if (obstacle !== undefined && (args.check === true || waits)) throw new CliError(obstacle);
    return EXIT.done;
  },
});

function failedChecks({ layout, nodes }: ClusterView): string[] {
  // A node without a cluster lists only itself, as up.
  if (layout.formed === false) return ["This node is not in a formed cluster"];
  const machines = downMachines(nodes);
  const missing = [
    ...Array.from(machines.keys(), (label) => `machine ${label} (down)`),
    ...nodes
      .filter(({ state, machine = "" }) => state !== "up" && !machines.has(machine))
      .map((node) => `${node.id.slice(0, 8)} (${stateText(node)})`),
  ];
  const links = linkLines(nodes);
  const disks = nodes.flatMap(unusableDiskLines);
  return [
    ...(missing.length === 0 ? [] : [`Not every node is up: ${missing.join(", ")}`]),
    ...(links.length === 0 ? [] : [`Not every link works. ${links.join(". ")}`]),
    ...(disks.length === 0 ? [] : [`Not every disk works. ${disks.join(". ")}`]),
    ...outdatedNotes(nodes).map(({ problem }) => problem),
  ];
}

/** A node that has just started takes its peers for up before it has heard them, and knows no version of theirs. */
function notReady({ layout, nodes }: ClusterView): string[] {
  const names = nodes
    .filter(({ state }) => state === "up")
    .filter(({ isReady, version }) => isReady === false || version === undefined)
    .map(({ id }) => id.slice(0, 8));
  return layout.formed && names.length > 0 ? [`Not every node is ready: ${names.join(", ")}`] : [];
}

/** A service manager reports a start before the node listens. */
function withHintToWait(error: unknown): unknown {
  const known = explainClientError(error);
  if (known?.exitCode !== EXIT.notReached) return error;
  const message = `${known.message}. If the node has just been started, add --wait`;
  return new CliError(message, { exitCode: known.exitCode, cause: error });
}

async function readNamespaces(client: GyreClient): Promise<readonly NamespaceView[]> {
  const response = await sendGet(client, "/v1/namespaces", [200, 503]);
  if (response.status === 503) {
    const error = errorOf(response);
    // The node has not joined yet. Its status is still worth showing.
    if (error.code === "not_formed") return [];
    throw error;
  }
  return jsonOf<{ readonly namespaces: readonly NamespaceView[] }>(response).namespaces;
}

/** Shows at a glance whether the cluster is complete and, if not, which node is missing. */
function render(
  cluster: ClusterView,
  namespaces: readonly NamespaceView[],
  url: string,
  listsMembers: boolean,
): string {
  const nodes = inTableOrder(cluster.nodes);
  const showsMachines = nodes.some(({ machine }) => machine !== undefined);
  const up = nodes.filter((node) => node.state === "up").length;
  const regions = new Set(nodes.map((node) => node.region)).size;
  const onMachines = showsMachines ? ` on ${machinesUpText(nodes)}` : "";
  const { version, state, formed } = cluster.layout;
  return [
    `Cluster ${cluster.clusterId ?? "(none yet)"} as ${url} sees it`,
    `${up} of ${counted(nodes.length, "node")} up${onMachines} in ${counted(regions, "region")}; layout version ${version}, ` +
      `${state}${changeNote(state, formed)}`,
    "",
    nodeTable(cluster, listsMembers),
    ...machineLines(cluster),
    ...nodes.flatMap(troubleLines),
    ...upgradeLines(cluster),
    ...linkLines(nodes),
    ...nodes.flatMap(unusableDiskLines),
    ...nodes.flatMap(diskLines),
    ...openLines(nodes),
    ...hintLines(nodes),
    repairLine(cluster.antiEntropy),
    ...reapingLines(cluster.reaping),
    ...restoreLines(cluster.restore),
    ...outdatedLines(nodes),
    ...closedLines(namespaces),
    backupLine(cluster),
    `Namespaces: ${namespaces.map((namespace) => namespace.name + policyNote(namespace)).join(", ") || "none yet"}`,
    "",
  ].join("\n");
}

/** `3 machines`, or `2 of 3 machines` if one has no node up. */
function machinesUpText(nodes: readonly NodeView[]): string {
  const all = countMachines(nodes);
  const up = countMachines(nodes.filter(({ state }) => state === "up"));
  return `${up === all ? "" : `${up} of `}${counted(all, "machine")}`;
}

function machineLines({ nodes, layout }: ClusterView): string[] {
  const lines = Array.from(
    downMachines(nodes),
    ([label, members]) => `Machine ${label} is down, with ${counted(members.length, "node")}`,
  );
  const waiting = pendingLabels(nodes);
  if (waiting.length > 0) {
    lines.push(`Labels waiting for \`gyre cluster plan\`: ${waiting.join(", ")}`);
  }
  if (layout.isRelabelling === true) {
    lines.push("New labels are taking effect: a write may still have its copies on one machine");
  }
  return [...lines, ...sharedHosts(nodes).map(sharedHostText)].map(terminalName);
}

function upgradeLines(cluster: ClusterView): string[] {
  const lines = [unfinishedUpgrade(cluster), clusterVersionText(cluster)];
  return lines.filter((line) => line !== null).map(terminalName);
}

function backupLine({ lastBackupMs: atMs, backupIntervalMs }: ClusterView): string {
  const due = backupIntervalMs === null ? "" : `, due every ${formatDuration(backupIntervalMs)}`;
  return `Last cluster backup: ${atMs === null ? "none reported" : isoTime(atMs)}${due}`;
}

function troubleLines({
  id,
  unreachable,
  refused,
  dnsFailure,
  isAddressTaken,
  notAdmitted,
}: NodeView): string[] {
  if (notAdmitted !== undefined) return [`Node ${id.slice(0, 8)} is not admitted: ${notAdmitted}`];
  const reason = isAddressTaken === true ? ADDRESS_TAKEN : (refused ?? dnsFailure ?? unreachable);
  return reason === undefined ? [] : [`Node ${id.slice(0, 8)}: ${reason}`];
}

function linkLines(nodes: readonly NodeView[]): string[] {
  return nodes.flatMap((node) => {
    const text = cutText(node, nodes);
    return text === null ? [] : [`Node ${node.id.slice(0, 8)} ${text}`];
  });
}

function unusableDiskLines({ id, disk }: NodeView): string[] {
  const name = `Node ${id.slice(0, 8)}`;
  if (disk?.fault !== undefined) return [`${name}: its disk fails: ${terminalName(disk.fault)}`];
  if (disk?.isOutOfInodes !== true) return [];
  return [`${name}: its disk has no free inodes, so it cannot store values above 256 KiB`];
}

function diskLines({ id, disk }: NodeView): string[] {
  if (disk?.isSlow !== true || disk.fsyncMs === null) return [];
  const duration = (ms: number): string => `${Number(ms.toPrecision(3))} ms`;
  const peers =
    disk.peersFsyncMs === null ? "" : `, and ${duration(disk.peersFsyncMs)} on its peers`;
  return [`Node ${id.slice(0, 8)}: slow disk. An fsync takes ${duration(disk.fsyncMs)}${peers}`];
}

function changeNote(state: string, formed: boolean): string {
  if (formed === false) return ", still forming: no data is accepted yet";
  return state === "changing" ? ": see `gyre cluster ring`" : "";
}

function openLines(nodes: readonly NodeView[]): string[] {
  const servers = groupByServer(nodes).map(([first]) => first);
  const open = servers
    .filter((node) => node.openAnyway === true)
    .map((node) => ownAddress(node, servers));
  if (open.length === 0) return [];
  return [`Open to requests without a token (--insecure-allow-anonymous): ${open.join(", ")}`];
}

function hintLines(nodes: readonly NodeView[]): string[] {
  let count = 0;
  let bytes = 0;
  for (const { hints } of nodes) {
    count += hints.count;
    bytes += hints.bytes;
  }
  return count === 0
    ? []
    : [`Hints: ${counted(count, "write")} for unreachable nodes (${humanBytes(bytes)})`];
}

function repairLine(view: AntiEntropyView): string {
  const { trees, rounds, peers, rowsSent, rowsReceived, mismatches } = view;
  const trouble =
    mismatches === 0 ? "" : `; ${counted(mismatches, "tree was", "trees were")} wrong: see the log`;
  return (
    `Repair by this node: trees ${trees}; ${counted(rounds, "round")} with ${counted(peers.length, "co-owner")}, ` +
    `${counted(rowsSent, "record")} sent, ${rowsReceived} received${trouble}`
  );
}

/** Empty in normal operation. */
export function reapingLines(
  view: Pick<ReapingView, "postponed" | "restoredRows" | "quarantinedRows">,
): string[] {
  const lines: string[] = [];
  if (view.postponed !== null) {
    const { by, sinceMs, reason } = view.postponed;
    lines.push(
      `Reaping of deleted and expired keys has waited for node ${by.slice(0, 8)} (${reason}) since ${isoTime(sinceMs)}`,
    );
  }
  if (view.restoredRows > 0) {
    lines.push(`Restored rows waiting for a response from every other owner: ${view.restoredRows}`);
  }
  if (view.quarantinedRows > 0) {
    lines.push(
      `Quarantine: ${counted(view.quarantinedRows, "restored row")} that may have been deleted since: see \`gyre quarantine list\``,
    );
  }
  return lines;
}

function closedLines(namespaces: readonly NamespaceView[]): string[] {
  const names = namespaces.filter(({ restoring }) => restoring).map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `CLOSED to clients until their restore has passed its check: ${names.join(", ")}`,
    "  If `gyre restore` has stopped, run it again, or give up with `gyre namespace abandon-restore NAME`",
  ];
}

function policyNote(namespace: NamespaceView): string {
  return namespace.policy === "default" ? "" : ` (policy ${policyText(namespace)})`;
}

/** The gaps of a restored cluster (docs/operations/troubleshooting.md#gaps). Empty in normal operation. */
export function restoreLines({ state, waitsFor, gaps, namespaces }: RestoreView): string[] {
  const lines: string[] = [];
  if (state === "checking") {
    const nodes = waitsFor.map((id) => id.slice(0, 8)).join(", ");
    lines.push(
      `Restore: comparing the nodes' backups${nodes === "" ? "" : `, waiting for ${nodes}`}. ` +
        "Give up a member that has no backup with `gyre cluster force NODE`",
    );
  }
  if (gaps.count > 0) {
    lines.push(
      `Restore INCOMPLETE: no backup holds ${counted(gaps.count, "shard")} (policy/partitions): ${shardListText(gaps)}`,
      `  Reads of their keys fail, in the namespaces: ${namespaces.join(", ")}`,
      "  Restore from other backups, or continue without that data: `gyre cluster accept-gaps`",
    );
  }
  return lines;
}
