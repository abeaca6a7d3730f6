/**
 * Counts the bytes between the nodes of a cluster in three regions: while it is idle, and for a put and a get. It runs
 * in a network namespace of its own, with the MTU of Ethernet. Needs root on Linux, unshare, ip and tcpdump.
 *
 *     npm run bench -- traffic [--members 3,12,24] [--runtime bun] [--seconds N] [--against CHECKOUT]
 */
import { execFileSync, spawnSync } from "node:child_process";
import { join, resolve } from "node:path";
import process from "node:process";
import { setTimeout as pause } from "node:timers/promises";
import {
  LARGE_PROBE_INTERVAL_MS,
  LARGE_PROBE_MS,
} from "../../src/cluster/members/cluster-limits.ts";
import { readCommandLine } from "../../test/support/command-line.ts";
import { declaredKinds } from "../../test/support/golden-messages.ts";
import { keyOf, ScaleCluster } from "../scale/cluster.ts";
import { PEER_PORT, Workspace } from "../servers.ts";
import { row } from "../usual.ts";
import { capture } from "./capture.ts";
import { Ledger, OVERHEADS } from "./ledger.ts";

const values = await readCommandLine({
  name: "npm run bench -- traffic",
  description: "Counts the bytes between nodes: of an idle cluster, of a put and of a get.",
  options: {
    members: {
      type: "choices",
      of: ["3", "6", "12", "24", "48"],
      default: "3,12,24",
      description: "Sizes of the cluster",
    },
    runtime: { type: "choice", of: ["node", "bun"], default: "node", description: "Of the nodes" },
    seconds: {
      type: "count",
      description: "How long to count while idle. By default one period of the large probes",
    },
    against: { type: "text", hint: "CHECKOUT", description: "Also measure these sources" },
    isolated: { type: "flag", hidden: true, description: "It runs in its own namespace" },
  },
});

const PORT = 22_100;
/** Lets the connections that the load has opened become idle. */
const SETTLE_MS = 15_000;
const REQUESTS = 500;
const VALUE = new Uint8Array(200);
const MONTH_SECONDS = 30 * 86_400;

/** Bytes by kind of message. */
type Bytes = ReadonlyMap<string, number>;

interface Traffic {
  /** What one member sends in a second. */
  readonly idle: Bytes;
  /** The processor time of one idle member, as a share of a core. */
  readonly idleCpu: number;
  /** Of all members together, beyond the idle traffic. */
  readonly put: number;
  readonly get: number;
}

const sum = (bytes: Bytes): number => [...bytes.values()].reduce((a, b) => a + b, 0);

/** When the work began and ended, in Unix time. */
async function spanOf(work: () => Promise<unknown>): Promise<readonly [number, number]> {
  const fromMs = Date.now();
  await work();
  return [fromMs, Date.now()];
}

/** One at a time, so that no two share a message. Keys that a put writes are new. */
async function sendRequests(cluster: ScaleCluster, method: "PUT" | "GET"): Promise<void> {
  for (let n = 0; n < REQUESTS; n++) {
    const url = cluster.url(n, `/v1/kv/plain/traffic:${keyOf(n)}`);
    const response = await fetch(url, { method, ...(method === "PUT" && { body: VALUE }) });
    const text = await response.text();
    if (!response.ok) throw new Error(`Cannot ${method} ${url}: ${response.status} ${text}`);
  }
}

async function measure(members: number, root?: string): Promise<Traffic> {
  const options = { runtime: values.runtime, nodes: members, port: PORT };
  const cluster = new ScaleCluster(root === undefined ? options : { ...options, root });
  const names = new Map((await declaredKinds()).map(({ id, name }) => [id, name]));
  const peerPorts = cluster.servers.map(({ port }) => port + PEER_PORT);
  const ledger = new Ledger(peerPorts, names);
  const workspace = new Workspace();
  const endCapture = await capture(join(workspace.path, "packets.pcap"));
  await cluster.start(["plain"]);
  await pause(SETTLE_MS);
  const periodMs = Math.max(LARGE_PROBE_INTERVAL_MS, (members - 1) * LARGE_PROBE_MS);
  const cpuBeforeMs = cluster.cpuMs();
  const idle = await spanOf(() => pause(1000 * (values.seconds ?? periodMs / 1000)));
  const cpuMs = cluster.cpuMs() - cpuBeforeMs;
  const puts = await spanOf(() => sendRequests(cluster, "PUT"));
  const gets = await spanOf(() => sendRequests(cluster, "GET"));
  await cluster.remove();
  for (const packet of await endCapture()) ledger.add(packet);
  workspace.remove();

  const idleMs = idle[1] - idle[0];
  const idleBytes = ledger.between(...idle);
  // Periodic messages come in bursts, so they are left out. Only their headers are estimated.
  const perRequest = ([fromMs, toMs]: typeof idle): number => {
    let total = 0;
    for (const [kind, bytes] of ledger.between(fromMs, toMs)) {
      const usual = ((idleBytes.get(kind) ?? 0) * (toMs - fromMs)) / idleMs;
      if (usual === 0 || OVERHEADS.includes(kind)) total += bytes - usual;
    }
    return total / REQUESTS;
  };
  const memberSeconds = (members * idleMs) / 1000;
  return {
    idle: new Map([...idleBytes].map(([kind, bytes]) => [kind, bytes / memberSeconds])),
    idleCpu: cpuMs / idleMs / members,
    put: perRequest(puts),
    get: perRequest(gets),
  };
}

function print(members: number, ours: Traffic, theirs: Traffic | undefined): void {
  const line = (title: string, figure: (traffic: Traffic) => number, digits = 0): void => {
    const ratio = theirs && figure(theirs) > 0 ? (figure(ours) / figure(theirs)).toFixed(2) : "";
    const compared = theirs === undefined ? [] : [figure(theirs).toFixed(digits), ratio];
    row(title, figure(ours).toFixed(digits), ...compared);
  };
  const others = theirs === undefined ? [] : ["other checkout", "ratio"];
  row(`${members} members on ${values.runtime}`, "this checkout", ...others);
  row("---", "---", ...others.map(() => "---"));
  line("idle: bytes that a member sends in a second", ({ idle }) => sum(idle));
  const kinds = [...ours.idle, ...(theirs?.idle ?? [])].sort(([, a], [, b]) => b - a);
  for (const kind of new Set(kinds.map(([name]) => name)))
    line(`- ${kind}`, ({ idle }) => idle.get(kind) ?? 0);
  line("idle: GB of all in 30 days", ({ idle }) => (sum(idle) * members * MONTH_SECONDS) / 1e9);
  line("idle: % of a core for each member", ({ idleCpu }) => 100 * idleCpu, 1);
  line(`bytes for a put of ${VALUE.length} bytes`, ({ put }) => put);
  line("bytes for a get of it", ({ get }) => get);
  console.log();
}

if (values.isolated) {
  // Without the second limit, the kernel would pass many segments as one packet.
  execFileSync("ip", ["link", "set", "lo", "up", "mtu", "1500", "gso_max_segs", "1"]);
  for (const members of values.members.map(Number)) {
    const { against } = values;
    const theirs =
      against === undefined ? undefined : await measure(members, `${resolve(against)}/`);
    print(members, await measure(members), theirs);
  }
} else {
  const { status, error } = spawnSync("unshare", ["--net", ...process.argv, "--isolated"], {
    stdio: "inherit",
  });
  if (error !== undefined) throw error;
  process.exitCode = status ?? 1;
}
