/** The table of nodes in `gyre status`. The members of a supervisor share a row while nothing tells them apart. */

import { counted } from "../../core/base/counted.ts";
import { idPrefix, ownAddress } from "../../core/text/node-names.ts";
import { versionText } from "../../core/text/version-text.ts";
import type { ClusterView, NodeView } from "../../program/remote/views.ts";
import { bootsText, humanBytes, table } from "../../program/text/output.ts";
import { groupByServer, supervisorOf } from "../kit/machines.ts";

type Row = readonly [NodeView, ...NodeView[]];

interface Column {
  readonly title: string;
  readonly isShown?: boolean;
  readonly text: (row: Row) => string;
}

export function inTableOrder(nodes: readonly NodeView[]): NodeView[] {
  return nodes.toSorted(
    (a, b) =>
      compare(a.region, b.region) ||
      compare(a.zone, b.zone) ||
      compare(labelOf(a) ?? "", labelOf(b) ?? "") ||
      (a.stripe ?? 0) - (b.stripe ?? 0) ||
      compare(ownAddress(a, nodes), ownAddress(b, nodes)),
  );
}

export function nodeTable(cluster: ClusterView, listsMembers: boolean): string {
  const nodes = inTableOrder(cluster.nodes);
  const rows = groupByServer(nodes).flatMap((members): Row[] =>
    !listsMembers && areAlike(members) ? [members] : members.map((node) => [node]),
  );
  const isWholeMachine = (node: NodeView): boolean =>
    node.cores === 1 && nodes.filter((each) => labelOf(each) === labelOf(node)).length === 1;
  const urlOf = ([node, ...others]: Row): string =>
    others.length > 0 || (!listsMembers && isWholeMachine(node))
      ? node.url
      : (node.ownUrl ?? node.url);
  const addresses = rows.map((row) => ({ url: urlOf(row), peerUrl: row[0].peerUrl }));
  const columns: readonly Column[] = [
    { title: "REGION", text: ([node]) => node.region },
    { title: "ZONE", text: ([node]) => node.zone },
    {
      title: "MACHINE",
      isShown: nodes.some((node) => labelOf(node) !== undefined),
      text: ([node]) => labelOf(node) ?? "-",
    },
    { title: "STRIPE", isShown: nodes.some(({ cores }) => cores !== undefined), text: stripesText },
    { title: "STATE", text: ([node]) => stateText(node) },
    { title: "ROLE", text: ([node]) => node.role },
    { title: "URL", text: urlOf },
    {
      title: "PEER",
      isShown: addresses.some((each) => ownAddress(each, addresses) !== each.url),
      text: ([node]) => node.peerUrl,
    },
    { title: "BOOTS", text: (row) => bootsText(Math.max(...row.map((node) => node.incarnation))) },
    { title: "KEYS", text: (row) => String(row.reduce((sum, node) => sum + node.keys, 0)) },
    { title: "BYTES", text: (row) => humanBytes(row.reduce((sum, node) => sum + node.bytes, 0)) },
    {
      title: "ID",
      text: (row) => (row.length > 1 ? counted(row.length, "node") : idPrefix(row[0].id)),
    },
    { title: "VERSION", text: ([node]) => versionText(node.version) },
  ];
  const shown = columns.filter(({ isShown = true }) => isShown);
  return table(
    shown.map(({ title }) => title),
    rows.map((row) => shown.map(({ text }) => text(row))),
  );
}

function labelOf(node: NodeView): string | undefined {
  return supervisorOf(node) ?? node.machine;
}

/** REQUIRES: the members are sorted by stripe. */
function areAlike(members: Row): boolean {
  const looks = members.map((node) => `${stateText(node)} ${versionText(node.version)}`);
  return new Set(looks).size === 1 && members.every(({ stripe }, index) => stripe === index);
}

function stripesText(row: Row): string {
  return row.length > 1 ? `0-${row.length - 1}` : String(row[0].stripe ?? "-");
}

export function stateText(node: NodeView): string {
  const { state, unreachable, refused, inLayout, clockIsOff, disk, links } = node;
  const reach = unreachable === undefined ? state : "unreachable";
  return [
    refused === undefined ? reach : "refused",
    ...(inLayout === false ? ["not joined"] : []),
    ...(node.pendingMachine === undefined ? [] : ["label waits"]),
    ...((links?.cutCount ?? 0) > 0 ? ["cut link"] : []),
    ...(clockIsOff === true ? ["clock off"] : []),
    ...(disk?.fault === undefined ? [] : ["disk failing"]),
    ...(disk?.isOutOfInodes === true ? ["no inodes"] : []),
    ...(disk?.isFull === true ? ["disk full"] : []),
    ...(disk?.isSlow === true ? ["slow disk"] : []),
  ].join(", ");
}

function compare(a: string, b: string): number {
  if (a === b) return 0;
  return a < b ? -1 : 1;
}
