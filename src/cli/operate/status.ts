import type { GyreClient } from "../../client/client.ts";
import { errorOf } from "../../client/request.ts";
import { shardListText } from "../../core/layout/shard-list.ts";
import type { Api } from "../../http/openapi/api.ts";
import { type Command, makeCommand } from "../kit/command.ts";
import { connect, getJson, JSON_ARG, jsonOf, SERVER_ARGS, urlsOf } from "../kit/connection.ts";
import { CliError, EXIT } from "../kit/errors.ts";
import { cutText } from "../kit/links.ts";
import { bootsText, counted, humanBytes, isoTime, printJson, table } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import { type ClusterView, type NamespaceView, type NodeView, versionOf } from "../kit/views.ts";
import { policyText } from "./namespace-settings.ts";

type RestoreView = Api<"Cluster">["restore"];
/** These two cover only the responding node. */
type ReapingView = Api<"Cluster">["reaping"];
type AntiEntropyView = Api<"Cluster">["antiEntropy"];

export function statusCommand(platform: Platform): Command {
  return makeCommand({
    name: "status",
    description: "Show the nodes, the layout and the namespaces of a cluster",
    args: {
      check: {
        type: "boolean",
        description: "Exit with 1 unless every node is up and no link is cut",
      },
      ...SERVER_ARGS,
      ...JSON_ARG,
    },
    examples: ["gyre status", "gyre status --check"],
    run: async (args) => {
      const client = await connect(platform, args);
      const cluster = await getJson<ClusterView>(client, "/v1/cluster");
      const namespaces = await readNamespaces(client);
      if (args.json === true) await printJson(platform, { ...cluster, namespaces });
      else
        await platform.stdout.write(render(cluster, namespaces, urlsOf(platform, args)[0] ?? ""));
      if (args.check === true) {
        demandAllUp(cluster);
        demandLinks(cluster);
      }
      return EXIT.done;
    },
  });
}

/** @throws CliError */
function demandAllUp({ layout, nodes }: ClusterView): void {
  // A node without a cluster lists only itself, as up.
  if (layout.formed === false) throw new CliError("This node is not in a formed cluster");
  const missing = nodes.filter(({ state }) => state !== "up");
  if (missing.length === 0) return;
  const names = missing.map((node) => `${node.id.slice(0, 8)} (${stateText(node)})`);
  throw new CliError(`Not every node is up: ${names.join(", ")}`);
}

/** @throws CliError */
function demandLinks({ nodes }: ClusterView): void {
  const lines = linkLines(nodes);
  if (lines.length > 0) throw new CliError(`Not every link works. ${lines.join(". ")}`);
}

async function readNamespaces(client: GyreClient): Promise<readonly NamespaceView[]> {
  const response = await client.send({
    method: "GET",
    target: "/v1/namespaces",
    repeatable: true,
    accept: [200, 503],
  });
  if (response.status === 503) {
    const error = errorOf(response);
    // The node has not joined yet. Its status is still worth showing.
    if (error.code === "not_formed") return [];
    throw error;
  }
  return jsonOf<{ readonly namespaces?: readonly NamespaceView[] }>(response).namespaces ?? [];
}

/** Shows at a glance whether the cluster is complete and, if not, which node is missing. */
function render(cluster: ClusterView, namespaces: readonly NamespaceView[], url: string): string {
  const nodes = [...cluster.nodes].sort(
    (a, b) => compare(a.region, b.region) || compare(a.zone, b.zone) || compare(a.url, b.url),
  );
  const up = nodes.filter((node) => node.state === "up").length;
  const regions = new Set(nodes.map((node) => node.region)).size;
  const rows = nodes.map((node) => [
    node.region,
    node.zone,
    stateText(node),
    node.role,
    node.url,
    bootsText(node.incarnation),
    String(node.keys),
    humanBytes(node.bytes),
    node.id.slice(0, 8),
    versionOf(cluster, node),
  ]);
  const { version, state, formed } = cluster.layout;
  return [
    `Cluster ${cluster.clusterId ?? "(none yet)"} as ${url} sees it`,
    `${up} of ${nodes.length} nodes up in ${regions} ${regions === 1 ? "region" : "regions"}; layout version ${version}, ` +
      `${state}${changeNote(state, formed)}`,
    "",
    table(
      ["REGION", "ZONE", "STATE", "ROLE", "URL", "BOOTS", "KEYS", "BYTES", "ID", "VERSION"],
      rows,
    ),
    ...nodes.flatMap(troubleLines),
    ...linkLines(nodes),
    ...nodes.flatMap(diskLines),
    ...openLines(nodes),
    ...hintLines(nodes),
    ...(cluster.antiEntropy === undefined ? [] : [repairLine(cluster.antiEntropy)]),
    ...(cluster.reaping === undefined ? [] : reapingLines(cluster.reaping)),
    ...(cluster.restore === undefined ? [] : restoreLines(cluster.restore)),
    ...(cluster.lastBackupMs === undefined ? [] : [backupLine(cluster.lastBackupMs)]),
    `Namespaces: ${namespaces.map((namespace) => namespace.name + policyNote(namespace)).join(", ") || "none yet"}`,
    "",
  ].join("\n");
}

function backupLine(atMs: number | null): string {
  return `Last cluster backup: ${atMs === null ? "none reported" : isoTime(atMs)}`;
}

function stateText(node: NodeView): string {
  const { state, unreachable, refused, inLayout, clockIsOff, disk, links } = node;
  const reach = unreachable === undefined ? state : "unreachable";
  return [
    refused === undefined ? reach : "refused",
    ...(inLayout === false ? ["not joined"] : []),
    ...((links?.cutCount ?? 0) > 0 ? ["cut link"] : []),
    ...(clockIsOff === true ? ["clock off"] : []),
    ...(disk?.isSlow === true ? ["slow disk"] : []),
  ].join(", ");
}

function troubleLines({ id, unreachable, refused }: NodeView): string[] {
  const reason = refused ?? unreachable;
  return reason === undefined ? [] : [`Node ${id.slice(0, 8)}: ${reason}`];
}

function linkLines(nodes: readonly NodeView[]): string[] {
  return nodes.flatMap((node) => {
    const text = cutText(node, nodes);
    return text === null ? [] : [`Node ${node.id.slice(0, 8)} ${text}`];
  });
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
  const open = nodes.filter((node) => node.openAnyway === true).map((node) => node.url);
  if (open.length === 0) return [];
  return [`Open to requests without a token (--insecure-allow-anonymous): ${open.join(", ")}`];
}

function hintLines(nodes: readonly NodeView[]): string[] {
  let count = 0;
  let bytes = 0;
  for (const { hints } of nodes) {
    count += hints?.count ?? 0;
    bytes += hints?.bytes ?? 0;
  }
  return count === 0
    ? []
    : [`Hints: ${counted(count, "write")} for unreachable nodes (${humanBytes(bytes)})`];
}

function repairLine(view: AntiEntropyView): string {
  const { trees, rounds, peers, rowsSent, rowsReceived, mismatches } = view;
  const trouble = mismatches === 0 ? "" : `; ${mismatches} trees were wrong: see the log`;
  return (
    `Repair by this node: trees ${trees}; ${rounds} rounds with ${peers.length} co-owners, ` +
    `${rowsSent} records sent, ${rowsReceived} received${trouble}`
  );
}

/** Empty in normal operation. */
function reapingLines(view: ReapingView): string[] {
  const lines: string[] = [];
  if (view.postponed !== null) {
    const { by, sinceMs, reason } = view.postponed;
    lines.push(`Reaping postponed by node ${by.slice(0, 8)} (${reason}) since ${isoTime(sinceMs)}`);
  }
  if (view.restoredRows > 0) {
    lines.push(`Restored rows waiting for a response from every other owner: ${view.restoredRows}`);
  }
  if (view.quarantinedRows > 0) {
    lines.push(
      `Quarantine: ${view.quarantinedRows} restored rows that may have been deleted since, at GET /v1/quarantine`,
    );
  }
  return lines;
}

function policyNote(namespace: NamespaceView): string {
  return namespace.policy === "default" ? "" : ` (policy ${policyText(namespace)})`;
}

function compare(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}

/** The gaps of a restored cluster (docs/operations/backup.md). Empty in normal operation. */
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
