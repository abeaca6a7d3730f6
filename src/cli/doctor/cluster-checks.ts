/** The checks of the cluster as a whole. */

import { counted } from "../../core/base/counted.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { NO_EXPIRY_MS } from "../../env/peer-tls-status.ts";
import { formatDuration } from "../../program/text/duration.ts";
import { isoTime } from "../../program/text/output.ts";
import { nameOf } from "../kit/links.ts";
import { groupByServer } from "../kit/machines.ts";
import { outdatedNotes } from "../kit/outdated.ts";
import { clusterVersionText, unfinishedUpgrade } from "../kit/upgrade.ts";
import { isBlocked, waitNote } from "../rebalance/render.ts";
import { type Examined, type Finding, some } from "./finding.ts";

export function clusterFindings(examined: Examined): Finding[] {
  const checks = [
    ...[formation, restore, outdated, open, openAnyway],
    ...[rebalance, backup, encryption, versions],
  ];
  return [
    ...checks.flatMap((check): Finding | Finding[] => check(examined) ?? []),
    ...waiting(examined),
  ];
}

/** What could not be examined, so that silence is not taken for health. */
export function uncheckedNotes({ members }: Examined): string[] {
  const topics = "links, disks, certificates, encryption";
  const running = members.filter(({ state }) => state !== "down");
  const silent = running.filter(({ peerTls }) => peerTls === undefined).map(nameOf);
  const storage = running.filter(({ role }) => role === "storage");
  const hostless = storage.filter(({ host }) => host === undefined).map(nameOf);
  return [
    // Where no node reports a host, as in `gyre dev`, the note would only be noise.
    ...(hostless.length === 0 || hostless.length === storage.length
      ? []
      : [`hosts of ${some(hostless)}, which reported none`]),
    ...(silent.length === 0
      ? []
      : [`${topics} and rebuilding of ${some(silent)}, which sent no report`]),
  ];
}

function isLocal(url: string): boolean {
  return /^https?:\/\/(?:localhost|127(?:\.\d+){3}|\[::1\])(?:[:/]|$)/.test(url);
}

function formation({ cluster: { layout }, members }: Examined): Finding | null {
  if (layout.formed !== false) return null;
  // A supervisor counts as one, once all its members have joined.
  const joined = groupByServer(members.filter(({ role }) => role === "storage")).filter(
    (nodes) => nodes.length >= (nodes[0].cores ?? 1),
  ).length;
  return {
    check: "formation",
    severity: "serious",
    problem:
      layout.version === 0
        ? "This node has not joined a cluster, and serves nothing"
        : `The cluster accepts no data yet: ${joined} of ${counted(layout.expect, "storage node")} ${joined === 1 ? "has" : "have"} joined`,
    advice: "Read the newest error in each node's log. All but the first node need:",
    command: `gyre serve --cluster-secret-file FILE --join ${shellWord(members[0]?.peerUrl ?? "PEER_URL")} ...`,
  };
}

/** One finding for each reason. */
function waiting({ cluster: { nodes: all, layout }, commandLine }: Examined): Finding[] {
  const groups = Map.groupBy(
    all.filter(({ inLayout }) => !inLayout),
    ({ refused, notAdmitted }) => refused ?? notAdmitted,
  );
  if (layout.formed === false) groups.delete(undefined);
  return [...groups].map(([reason, nodes]) => ({
    check: "formation",
    severity: "warning",
    problem: `Not a member yet: ${some(nodes.map(nameOf))}${reason === undefined ? "" : `. ${reason}`}`,
    advice:
      reason === undefined
        ? "A new node is added within two minutes. If it is not, this says why:"
        : "It keeps asking to join. Once you have done that, check:",
    command: commandLine(reason === undefined ? "cluster ring" : "status"),
  }));
}

function restore({ cluster, commandLine }: Examined): Finding | null {
  const { gaps, namespaces } = cluster.restore;
  if (gaps.count === 0) return null;
  return {
    check: "restore",
    severity: "serious",
    problem: `No restored backup held ${counted(gaps.count, "shard")}, so reads fail in: ${some(namespaces)}`,
    advice: "Restore from other backups, or continue without that data:",
    command: commandLine("cluster accept-gaps"),
  };
}

function outdated({ members, commandLine }: Examined): Finding[] {
  const command = commandLine("cluster accept-gaps");
  return outdatedNotes(members).map((note) => ({
    check: "restore",
    severity: "serious",
    ...note,
    command,
  }));
}

function open({ cluster, members, commandLine }: Examined): Finding | null {
  if (!cluster.isOpen) return null;
  // The HTTPS listener is never open. A node of 0.8.0 is, even behind a proxy.
  const isLocalOnly =
    (cluster.clusterVersion ?? 0) >= 9 ||
    members.every(({ url, https }) => url === "" || isLocal(url) || https);
  return {
    check: "access",
    severity: isLocalOnly ? "warning" : "serious",
    problem: `The cluster has no access token, so ${isLocalOnly ? "every local program" : "anyone who reaches it"} can read and delete everything`,
    advice:
      "Create the first token (without a secret file, give the node's --data DIR). From then on, every client needs one:",
    command: commandLine("token create operator --allow admin --cluster-secret-file FILE"),
  };
}

function openAnyway({ members, commandLine }: Examined): Finding | null {
  const nodes = members.filter((node) => node.openAnyway === true);
  if (nodes.length === 0) return null;
  return {
    check: "access",
    severity: "serious",
    problem: `Requests need no token at ${some(nodes.map(nameOf))}`,
    advice:
      "Give each application a token, then restart these nodes without --insecure-allow-anonymous:",
    command: commandLine("token create NAME --namespace NAMESPACE"),
  };
}

function rebalance({ change, commandLine }: Examined): Finding | null {
  if (change?.state === "paused") {
    return {
      check: "rebalance",
      severity: "warning",
      problem: `A rebalance was stopped with ${counted(change.unitsLeft, "shard")} to go`,
      advice: "To continue it:",
      command: commandLine("cluster plan"),
    };
  }
  if (change === null || change.state === "settled" || !isBlocked(change)) return null;
  return {
    check: "rebalance",
    severity: "serious",
    problem: `The rebalance is ${waitNote(change)}`,
    advice: "This names each cause and its remedy:",
    command: commandLine("cluster ring"),
  };
}

function backup({ cluster, nowMs, backupAgeMaxMs, commandLine }: Examined): Finding | null {
  const atMs = cluster.lastBackupMs;
  if (atMs !== null && nowMs - atMs <= backupAgeMaxMs) return null;
  const { backupIntervalMs: intervalMs } = cluster;
  const due = intervalMs === null ? "" : `, and one is due every ${formatDuration(intervalMs)}`;
  return {
    check: "backup",
    severity: "warning",
    problem:
      atMs === null
        ? "No cluster backup has been reported"
        : `The last complete cluster backup ended at ${isoTime(atMs)}${due}`,
    // No --keep: only the operator knows how long the repository's restore points are needed.
    ...(atMs === null
      ? {
          advice: "Schedule one, as in docs/operations/backups.md:",
          command: commandLine(
            "backup --cluster s3://BUCKET/PREFIX --every 15m --encrypt-to PUBLIC_KEY",
          ),
        }
      : {
          advice: "Read the log of the backup job. To add one restore point now, and delete none:",
          command: commandLine("backup --cluster REPOSITORY --incremental --encrypt-to PUBLIC_KEY"),
        }),
  };
}

function encryption({ members }: Examined): Finding | null {
  if (members.length < 2 || members.every(({ peerUrl }) => peerUrl === "" || isLocal(peerUrl))) {
    return null;
  }
  const plain = members.filter(({ peerTls }) => peerTls === null);
  const lenient = members.filter(({ peerTls }) => peerTls?.allowsPlain === true);
  if (plain.length + lenient.length === 0) return null;
  // A switch to TLS that began with certificate files must continue with files.
  const needsFiles = members.some(({ peerTls }) => peerTls && peerTls.expiresAtMs < NO_EXPIRY_MS);
  const flags = needsFiles ? "--peer-cert node.pem --peer-key node.key --peer-ca ca.pem " : "";
  return {
    check: "encryption",
    severity: "warning",
    ...(plain.length > 0
      ? {
          problem: `Keys and values travel unencrypted to and from ${some(plain.map(nameOf))}`,
          advice:
            "Restart these nodes one by one with this release, on Node or Bun, and without --peer-tls off (docs/reference/security.md#when-plaintext-ends):",
          command: needsFiles ? `gyre serve ${flags}--peer-allow-plain ...` : "gyre serve ...",
        }
      : {
          problem: `Unencrypted peer connections are still accepted by ${some(lenient.map(nameOf))}`,
          advice:
            "By default that ends once all members are up and upgraded, and no HTTP proxy is between them. Restart nodes that have --peer-allow-plain one by one without it:",
          command: `gyre serve ${flags}...`,
        }),
  };
}

function versions({ cluster, commandLine }: Examined): Finding | null {
  const lagging = unfinishedUpgrade(cluster);
  // The cluster version also waits for a member that is down, whatever it runs.
  const waiting = cluster.clusterVersionWait === undefined ? null : clusterVersionText(cluster);
  const finding = { check: "versions", severity: "warning" } as const;
  if (lagging !== null) {
    return {
      ...finding,
      problem: lagging,
      advice: "Upgrade the rest one by one, as in docs/operations/upgrading.md. Before each:",
      command: commandLine("cluster can-stop NODE --wait"),
    };
  }
  if (waiting === null) return null;
  return {
    ...finding,
    problem: waiting,
    advice: "New features wait for it. It rises within seconds after all members are up. To check:",
    command: commandLine("status --wait"),
  };
}
