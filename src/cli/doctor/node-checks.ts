/** The checks of one member, from what it gossips about itself. */

import { counted } from "../../core/base/counted.ts";
import { replicationFactor } from "../../core/layout/layout.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { humanBytes, isoTime } from "../../program/text/output.ts";
import { ADDRESS_TAKEN, cutPeers, cutText, dropsLarge, nameOf } from "../kit/links.ts";
import { downMachines, groupByServer, supervisorOf } from "../kit/machines.ts";
import { isRefusedAsTooOld } from "../kit/upgrade.ts";
import { type Examined, type Finding, some } from "./finding.ts";

const DAY_MS = 86_400_000;
/** The same thresholds as in deploy/monitoring/alerts.yaml. */
const FREE_SHARE = { warning: 0.15, serious: 0.05 } as const;
const CERTIFICATE_LEFT_MS = { warning: 14 * DAY_MS, serious: 3 * DAY_MS } as const;

export function nodeFindings(examined: Examined): Finding[] {
  // With the nodes that wait to join, because one of them may be running on the machine, in place of a member.
  const machines = downMachines(examined.cluster.nodes);
  const others = examined.members.filter(({ machine = "" }) => !machines.has(machine));
  const ofMembers = groupByServer(others).flatMap((nodes) => {
    const running = nodes.filter(({ state }) => state !== "down");
    const ofEach = (check: NodeCheck): Finding[] =>
      running.flatMap((node) => check(node, examined, nameOf(node)) ?? []);
    const shared = (check: NodeCheck): Finding[] => oncePerMachine(check, running, examined);
    return [
      ...nodes.filter(({ state }) => state === "down").map((node) => down(examined, node)),
      ...ofEach(links),
      ...[diskFault, diskSpace, inodes, diskSpeed, reads].flatMap(shared),
      ...ofEach(reaping),
      ...[clock, expiry, refusedFiles, durability].flatMap(shared),
      ...ofEach(rebuilding),
    ];
  });
  const ofMachines = Array.from(machines, ([label, nodes]) => machineDown(examined, label, nodes));
  return [...ofMachines, ...ofMembers, ...stalledIntents(examined)];
}

/** One finding for all members, because every owner of a key reports its intent. */
function stalledIntents({ members, commandLine }: Examined): Finding[] {
  const holders = members.flatMap((node) => {
    if (node.state === "down" || node.stalledIntents === undefined) return [];
    return `${counted(node.stalledIntents, "key")} on ${nameOf(node)}`;
  });
  if (holders.length === 0) return [];
  return [
    {
      check: "transactions",
      severity: "serious",
      problem: `Unresolved transactions have locked keys for over a minute, so their writes fail and their gets may: ${some(holders)}`,
      advice:
        "They are resolved by themselves once a majority of the owners of each of their keys is reachable and has disk space. The log event intent-stalled names a key. To see which members are down:",
      command: commandLine("status"),
    },
  ];
}

/** Only a warning, like a shared host: the node ran in the same way before it reported this. */
function durability(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.lacksFullFsync !== true) return null;
  return {
    check: "durability",
    severity: "warning",
    problem: `A power cut can lose acknowledged writes of ${name}, despite --durability power: Bun on macOS does not flush the drive's cache`,
    advice: "Run it on Node, with the same options and data directory. In a checkout:",
    command: "node runtimes/node.ts serve ...",
  };
}

/** `name` is what the finding calls the node. */
type NodeCheck = (node: NodeView, examined: Examined, name: string) => Finding | null;

/**
 * The members of a supervisor share their disk, memory, clock and certificates. So what several of them report is one
 * finding about their machine, and the most severe one.
 */
function oncePerMachine(
  check: NodeCheck,
  nodes: readonly NodeView[],
  examined: Examined,
): Finding[] {
  const own = nodes.flatMap((node) => check(node, examined, nameOf(node)) ?? []);
  if (own.length < 2) return own;
  const all = nodes.flatMap((node) => check(node, examined, `machine ${supervisorOf(node)}`) ?? []);
  const serious = all.filter(({ severity }) => severity === "serious");
  return [...serious, ...all].slice(0, 1);
}

/** The node that waits to join at this member's address, such as a pod with a new volume. */
function successorOf({ cluster }: Examined, member: NodeView): NodeView | undefined {
  return cluster.nodes.find(
    ({ inLayout, peerUrl }) => inLayout === false && peerUrl === member.peerUrl,
  );
}

function machineDown(examined: Examined, label: string, nodes: readonly NodeView[]): Finding {
  const problem = `Machine ${label} is down, with ${counted(nodes.length, "member")}: ${some(nodes.map(nameOf))}`;
  const [successor] = nodes.flatMap((node) => successorOf(examined, node) ?? []);
  const newLabel = successor && supervisorOf(successor);
  if (newLabel !== undefined) {
    return {
      check: "members",
      severity: "serious",
      problem,
      advice: "A machine without its data waits at its address. If the data is lost:",
      command: examined.commandLine(`cluster replace ${shellWord(label)} ${shellWord(newLabel)}`),
    };
  }
  const join = examined.members.find(({ state }) => state === "up")?.peerUrl;
  const rest = `--join ${shellWord(join ?? "PEER_URL")} ...`;
  return {
    check: "members",
    severity: "serious",
    problem,
    ...(nodes.some(({ cores }) => cores !== undefined)
      ? {
          advice:
            "Start it again. If it will never return, replace it as in docs/operations/production.md, or start a new machine in its place:",
          command: `gyre serve --cores ${nodes.length} --replace ${shellWord(label)} ${rest}`,
        }
      : {
          advice:
            "Start it again. If it will never return, start a new node in place of each member:",
          command: `gyre serve --machine MACHINE --replace NODE ${rest}`,
        }),
  };
}

function down(examined: Examined, node: NodeView): Finding {
  const { members, commandLine } = examined;
  const reason = node.refused ?? node.dnsFailure ?? node.unreachable;
  const id = node.id.slice(0, 8);
  const problem = `Member ${nameOf(node)} in ${node.region}/${node.zone} is down${reason === undefined ? "" : `. ${reason}`}`;
  if (isRefusedAsTooOld(examined.cluster, node)) {
    return {
      check: "members",
      severity: "serious",
      problem: `Member ${nameOf(node)} in ${node.region}/${node.zone} is refused, and counts in no quorum. ${reason}`,
      advice: `Stop no other node. Restart this one with Gyre ${examined.cluster.version} and its own data directory, as in docs/operations/upgrading.md. Then check:`,
      command: commandLine("status --wait"),
    };
  }
  const successor = successorOf(examined, node);
  if (successor !== undefined) {
    return {
      check: "members",
      severity: "serious",
      problem,
      advice: "A node without its data waits at its address. If the data is lost:",
      command: commandLine(`cluster replace ${id} ${successor.id.slice(0, 8)}`),
    };
  }
  const machine = supervisorOf(node);
  if (machine !== undefined) {
    return {
      check: "members",
      severity: "serious",
      problem,
      advice: `It is member ${node.stripe} of machine ${machine}. ${
        reason === undefined
          ? "The supervisor's log says why it does not run. Under systemd, on that machine:"
          : "Each member has a peer port of its own, which the firewall must let through. To see the log, on that machine:"
      }`,
      command: "journalctl --unit gyre --lines 50",
    };
  }
  const join = members.find(({ state }) => state === "up")?.peerUrl;
  const label = node.machine === undefined ? "" : " --machine MACHINE";
  const command = `gyre serve${label} --replace ${id} --join ${shellWord(join ?? "PEER_URL")} ...`;
  if (node.isAddressTaken === true) {
    return {
      check: "members",
      severity: "serious",
      command,
      problem: `${problem}. ${ADDRESS_TAKEN}`,
      advice:
        "Stop that node, and keep its data directory, which may hold writes. Start the member on its own data. If that is lost, on an empty directory:",
    };
  }
  return {
    check: "members",
    severity: "serious",
    problem,
    advice: `${reason === undefined ? "Start it again" : "Correct that, and restart it"}. If it will never return, start a new node in its place:`,
    command,
  };
}

function links(node: NodeView, { members }: Examined): Finding | null {
  const text = cutText(node, members);
  if (text === null) return null;
  const [peer] = cutPeers(node, members);
  return {
    check: "links",
    severity: "serious",
    problem: `Member ${nameOf(node)} ${text}, although both ends are up`,
    ...(peer !== undefined && dropsLarge(node, peer)
      ? {
          advice:
            "Stop no other node. Small packets arrive, but writes and repair fail. Lower the MTU of both machines to that of the path, or let ICMP through. With an MTU of 1500, this must get replies on the first one's machine:",
          command: fullSizePing(peer),
        }
      : {
          advice:
            "Stop no other node. Check firewalls, routes, MTU and DNS between them. On the first one's machine, this must connect:",
          command: `curl --verbose --globoff --max-time 5 ${shellWord(peer?.peerUrl ?? "PEER_URL")}`,
        }),
  };
}

/** Sends packets of 1,500 bytes, of which the headers take 28, or 48 with IPv6. */
function fullSizePing({ peerUrl = "" }: NodeView): string {
  const host = URL.canParse(peerUrl) ? new URL(peerUrl).hostname : "HOST";
  const isIpv6 = host.startsWith("[");
  return `ping -c 3 -M do -s ${isIpv6 ? 1452 : 1472} ${shellWord(isIpv6 ? host.slice(1, -1) : host)}`;
}

function diskFault(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.disk?.fault === undefined) return null;
  return {
    check: "disk-health",
    severity: "serious",
    problem: `${name === nameOf(node) ? "Member" : "The"} ${name} is not ready, because its disk fails: ${node.disk.fault}`,
    advice:
      "Stop no other node. Check that its volume is still attached. If the disk is lost, see docs/operations/troubleshooting.md#a-lost-disk. On that machine:",
    command: "dmesg --level err,warn && findmnt -T DATA_DIR",
  };
}

function severityOf(freeShare: number): Finding["severity"] {
  return freeShare < FREE_SHARE.serious ? "serious" : "warning";
}

function diskSpace(node: NodeView, examined: Examined, name: string): Finding | null {
  const { bytes = 0, freeBytes = 0, isFull } = node.disk ?? {};
  const share = bytes === 0 ? 1 : freeBytes / bytes;
  const free = `${humanBytes(freeBytes)} free, ${Math.floor(share * 100)} % of ${humanBytes(bytes)}`;
  if (isFull === true) {
    return {
      check: "disk-space",
      severity: "serious",
      problem: `The disk of ${name} has refused writes in the last five minutes${bytes === 0 ? "" : `. It has ${free}`}`,
      advice:
        "Free some space or enlarge the disk: a rebalance needs space there too. With free bytes, it lacks inodes or has reached a quota, as its log event disk-full says. On that machine:",
      command: "df -h DATA_DIR && df -i DATA_DIR",
    };
  }
  if (share >= FREE_SHARE.warning) return null;
  const enlarge = "Enlarge the disk, or move old backups off it";
  return {
    check: "disk-space",
    severity: severityOf(share),
    problem: `The disk of ${name} has ${free}`,
    ...(isRelievedByNewNode(node, examined)
      ? {
          advice: `${enlarge}. Or, before it is full, add a ${node.machine === undefined ? "node" : "machine"} in its zone, which takes over some data:`,
          command: `gyre serve --region ${node.region} --zone ${shellWord(node.zone)}${node.machine === undefined ? "" : " --machine MACHINE"} --join ${shellWord(node.peerUrl ?? "PEER_URL")} ...`,
        }
      : {
          advice: `${enlarge}. To see what uses it, on that machine:`,
          command: "du -sh DATA_DIR/*",
        }),
  };
}

/** While shards lack copies, a new node gets further ones, and takes none over. */
function isRelievedByNewNode({ role }: NodeView, { ring }: Examined): boolean {
  const lacksCopies = Object.values(ring?.policies ?? {}).some(
    ({ placement, owners: [first = []] }) =>
      placement !== null && first.length < replicationFactor(placement),
  );
  return role === "storage" && !lacksCopies;
}

function inodes(node: NodeView, _: Examined, name: string): Finding | null {
  const percent = node.disk?.freeInodesPercent ?? 100;
  if (percent / 100 >= FREE_SHARE.warning) return null;
  const free =
    node.disk?.isOutOfInodes === true ? "no free inodes" : `${percent} % of its inodes free`;
  return {
    check: "disk-space",
    severity: severityOf(percent / 100),
    problem: `The disk of ${name} has ${free}, and each value above 256 KiB needs one`,
    advice:
      "Enlarge the file system, or move other files off it. To see which has many, on that machine:",
    command: "du --inodes --one-file-system --max-depth 2 MOUNT_POINT",
  };
}

function diskSpeed(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.disk?.isSlow !== true) return null;
  const { fsyncMs, peersFsyncMs, checkpointObstacle } = node.disk;
  const duration = (ms: number | null): string => `${Number((ms ?? 0).toPrecision(3))} ms`;
  const peers = peersFsyncMs === null ? "" : `, and ${duration(peersFsyncMs)} on its peers`;
  const blocks =
    checkpointObstacle === undefined
      ? ""
      : `. Each checkpoint also blocks all its requests, because ${checkpointObstacle}`;
  return {
    check: "disk-speed",
    severity: "warning",
    problem: `The disk of ${name} is slow: an fsync takes ${duration(fsyncMs)}${peers}${blocks}`,
    advice: "Check the disk's health, its I/O quota and what else uses it. On that machine:",
    command: "iostat -x 1",
  };
}

function reads(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.disk?.isReadBound !== true) return null;
  return {
    check: "memory",
    severity: "warning",
    problem: `Requests at ${name} have waited for disk reads for most of a minute`,
    advice: "It needs more memory for the page cache, or a faster disk. On that machine:",
    command: "free -h && iostat -x 1",
  };
}

function reaping(node: NodeView, { commandLine }: Examined): Finding | null {
  if (node.isReapingBehind !== true) return null;
  return {
    check: "reaping",
    severity: "warning",
    problem: `Deleted and expired keys wait too long to be reaped by ${nameOf(node)}`,
    advice: "Reaping needs every member. Look for one that is slow, overloaded or often down:",
    command: commandLine("status"),
  };
}

function clock(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.clockIsOff !== true) return null;
  return {
    check: "clocks",
    severity: "serious",
    problem: `The clock of ${name} is more than 5 s away from its peers' clocks`,
    advice: "Synchronize it. On that machine:",
    command: "timedatectl set-ntp true",
  };
}

/** Issues a key and its certificate into a new directory, so that it cannot overwrite a file that a node uses. */
function renewal({ id }: NodeView): string {
  const folder = `renewed-${id.slice(0, 8)}`;
  const curve = "-pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve";
  return (
    `mkdir ${folder} && openssl req -new -newkey ec ${curve} -nodes -subj /CN=${id.slice(0, 8)} -keyout ${folder}/node.key | ` +
    `openssl x509 -req -CA ca.pem -CAkey ca.key -CAcreateserial -sha256 -days 365 -out ${folder}/node.pem`
  );
}

function expiry(node: NodeView, { nowMs }: Examined, name: string): Finding | null {
  const atMs = node.peerTls?.expiresAtMs;
  if (atMs === undefined || atMs - nowMs >= CERTIFICATE_LEFT_MS.warning) return null;
  return {
    check: "certificates",
    severity: atMs - nowMs < CERTIFICATE_LEFT_MS.serious ? "serious" : "warning",
    problem: `The peer certificate of ${name}, or its CA, ${atMs < nowMs ? "expired" : "expires"} at ${isoTime(atMs)}`,
    advice:
      "Replace the files of --peer-cert and --peer-key, which needs no restart. For the CA, see docs/reference/security.md#change-the-ca. To issue new ones, where ca.key is:",
    command: renewal(node),
  };
}

function refusedFiles(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.peerTls?.isReloadRefused !== true) return null;
  return {
    check: "certificates",
    severity: "serious",
    problem: `The certificate files of ${name} are unusable, so it would not start again`,
    advice:
      "Its log event peer-certificate-refused says why. To issue a new key and certificate, where ca.key is:",
    command: renewal(node),
  };
}

function rebuilding(node: NodeView, { commandLine }: Examined): Finding | null {
  if (node.isRebuilding !== true) return null;
  return {
    check: "rebuilding",
    severity: "serious",
    problem: `Member ${nameOf(node)} is rebuilding its data, and does not count in reads`,
    advice:
      "It needs its co-owners, so stop no other node until it is done. To see which are down:",
    command: commandLine("status"),
  };
}

/** The checks of the certificates that members show to HTTPS clients. */
export function httpsFindings(examined: Examined): Finding[] {
  const running = examined.members.filter(({ state }) => state !== "down");
  return groupByServer(running).flatMap((nodes) =>
    [httpsExpiry, refusedHttpsFiles].flatMap((check) => oncePerMachine(check, nodes, examined)),
  );
}

function httpsExpiry(node: NodeView, { nowMs }: Examined, name: string): Finding | null {
  const atMs = node.https?.expiresAtMs;
  if (atMs === undefined || atMs - nowMs >= CERTIFICATE_LEFT_MS.warning) return null;
  return {
    check: "certificates",
    severity: atMs - nowMs < CERTIFICATE_LEFT_MS.serious ? "serious" : "warning",
    problem: `The HTTPS certificate of ${name} ${atMs < nowMs ? "expired" : "expires"} at ${isoTime(atMs)}`,
    advice:
      "Replace the files of --https-cert and --https-key, which needs no restart: see docs/operations/security.md#renewal. If certbot issues them, on that machine:",
    command: "certbot renew",
  };
}

function refusedHttpsFiles(node: NodeView, _: Examined, name: string): Finding | null {
  if (node.https?.isReloadRefused !== true) return null;
  return {
    check: "certificates",
    severity: "serious",
    problem: `The HTTPS certificate files of ${name} are unusable, so a restart would fail or lock out its clients`,
    advice: "It still serves the previous certificate. Its log says why, on that machine:",
    command: "journalctl --unit 'gyre*' --grep https-certificate-refused",
  };
}
