/** Computes which nodes `gyre dev` starts, from its flags and the settings of an earlier run. */
import * as z from "zod";
import { CORES_MAX } from "../../config/config-cores.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { RuntimeName } from "../../program/platform/platform.ts";
import { parseCount } from "../../program/remote/connection.ts";

const HOST = "127.0.0.1";
/** Distance from a node's client port to its peer port. */
const PEER_PORT_OFFSET = 1000;
const NODES_MAX = 64;
/**
 * Distances from one member's ports to the next's. Both leave room for all nodes in between. With the first, the tenth
 * member's client port would be a peer port. The second keeps the two kinds 200 apart for any number of members.
 */
const MEMBER_PORT_STEP = { near: 100, far: 400 } as const;
const REGION = /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/;

export interface DevNode {
  /** 1-based. */
  readonly number: number;
  readonly region: string;
  readonly zone: string;
  readonly port: number;
  readonly peerPort: number;
  readonly url: string;
  readonly peerUrl: string;
  readonly directory: string;
  readonly logPath: string;
  /** With `--cores`, each member that it may run, also one that still drains. Otherwise empty. */
  readonly members: readonly DevMember[];
}

export interface DevMember {
  readonly ownPort: number;
  readonly peerPort: number;
}

export interface DevPlan {
  readonly directory: string;
  readonly secretPath: string;
  readonly settings: DevSettings;
  readonly nodes: readonly DevNode[];
}

/** Kept in DIR/dev.json, so that `--only N` and later runs start the same cluster. */
const SETTINGS = z.strictObject({
  nodes: z.int().min(1).max(NODES_MAX),
  regions: z.array(z.string()).min(1),
  port: z.int(),
  wanMs: z.int(),
  runtime: z.enum(["node", "bun", "deno"]),
  /** Absent if each node is one process. `most` is the highest `now` of all runs. */
  cores: z.strictObject({ now: z.int().min(1), most: z.int().min(1).max(CORES_MAX) }).optional(),
  /**
   * True once the layout is formed, even if that run died before reporting it. From then on the directories belong to a
   * cluster of this shape, and node 1 joins it instead of creating a second one.
   */
  created: z.boolean(),
  /** Numbers of the nodes that have left the cluster. Absent if there are none. */
  gone: z.array(z.int()).optional(),
});
export type DevSettings = z.infer<typeof SETTINGS>;

/** Unparsed flags. */
export interface DevFlags {
  readonly nodes?: string | undefined;
  readonly regions?: string | undefined;
  readonly port?: string | undefined;
  readonly cores?: string | undefined;
  readonly wan?: string | undefined;
  readonly runtime?: string | undefined;
}

export function settingsPath(directory: string): string {
  return `${directory}/dev.json`;
}

/** @throws CliError when the file is not one that `gyre dev` wrote. */
export function parseSettings(directory: string, text: string): DevSettings {
  try {
    return SETTINGS.parse(JSON.parse(text));
  } catch (error) {
    throw new CliError(
      `Cannot parse ${settingsPath(directory)}: it is damaged, or a newer Gyre wrote it. Use that version, or choose another ` +
        `directory with --data; the data of the cluster is still in ${directory}`,
      { cause: error },
    );
  }
}

/**
 * Flags override saved settings, which override defaults. An existing cluster keeps its nodes and regions. @throws
 * CliError
 */
export function makePlan(
  directory: string,
  flags: DevFlags,
  earlier: DevSettings | undefined,
  runtime: RuntimeName,
): DevPlan {
  const gone = earlier?.gone ?? [];
  const asked =
    parseCount("--nodes", flags.nodes, 1, NODES_MAX) ?? (earlier?.nodes ?? 6) - gone.length;
  const now = parseCount("--cores", flags.cores, 1, CORES_MAX) ?? earlier?.cores?.now;
  const settings: DevSettings = {
    nodes: asked + gone.length,
    regions: parseRegions(flags.regions) ?? earlier?.regions ?? ["eu", "us", "ap"],
    port: parseCount("--port", flags.port, 1, 65_535) ?? earlier?.port ?? 7101,
    wanMs: parseCount("--wan", flags.wan, 0, 60_000) ?? earlier?.wanMs ?? 0,
    runtime: parseRuntime(flags.runtime) ?? runtime,
    ...(now !== undefined && { cores: { now, most: Math.max(now, earlier?.cores?.most ?? 0) } }),
    created: earlier?.created ?? false,
    ...(gone.length === 0 ? {} : { gone }),
  };
  if (earlier?.created === true) refuseOtherShape(directory, settings, earlier);
  if (settings.port + PEER_PORT_OFFSET + settings.nodes - 1 > 65_535) {
    throw usageError(
      `Cannot use --port ${settings.port}: the peer ports, ${PEER_PORT_OFFSET} higher, would exceed 65535`,
    );
  }
  const nodes = Array.from({ length: settings.nodes }, (_, index) =>
    makeNode(directory, settings, index),
  ).filter(({ number }) => !gone.includes(number));
  if (nodes.some((node) => portsOf(node).some(({ port }) => port > 65_535))) {
    throw usageError(`Cannot use --port ${settings.port}: the members' ports would exceed 65535`);
  }
  return { directory, secretPath: `${directory}/cluster-secret`, settings, nodes };
}

/** @throws CliError (usage) unless `gyre dev` has made a cluster there. */
export function withOneMore(directory: string, earlier: DevSettings | undefined): DevSettings {
  if (earlier?.created !== true) {
    throw usageError(`Cannot add a node: ${directory} holds no gyre dev cluster (see --data)`);
  }
  if (earlier.nodes < NODES_MAX) return { ...earlier, nodes: earlier.nodes + 1 };
  throw usageError(
    `Cannot add a node: gyre dev allows at most ${NODES_MAX}, including those that have left`,
  );
}

/** The flags of `gyre serve` for one node of the plan. */
export function serveFlags(plan: DevPlan, node: DevNode, firstStart: boolean): string[] {
  const flags = [
    ...["--data", node.directory],
    ...["--listen", `${HOST}:${node.port}`],
    ...["--peer-listen", `${HOST}:${node.peerPort}`],
    ...["--region", node.region, "--zone", node.zone],
    ...["--cluster-secret-file", plan.secretPath],
    ...["--bootstrap-expect", String(plan.nodes.length)],
    ...["--log-format", "json"],
    "--until-stdin-closes",
  ];
  const creates = node.number === 1 && firstStart;
  const others = plan.nodes.filter((other) => other !== node).map((other) => other.peerUrl);
  if (!creates && others.length > 0) flags.push("--join", others.join(","));
  const { cores } = plan.settings;
  if (cores !== undefined) {
    flags.push("--cores", String(cores.now), "--machine", machineName(node));
    flags.push("--member-port-step", String(portStep(cores.most)));
  }
  if (plan.settings.wanMs > 0) {
    const map = plan.nodes
      .flatMap((each) =>
        portsOf(each)
          .filter(({ use }) => use === "peers")
          .map(({ port }) => `http://${HOST}:${port}=${each.region}`),
      )
      .join(",");
    flags.push("--wan-delay-ms", String(plan.settings.wanMs), "--wan-map", map);
  }
  return flags;
}

export function machineName({ number }: DevNode): string {
  return `node-${number}`;
}

export function portsOf(node: DevNode): { port: number; use: "clients" | "peers" }[] {
  const clients = [node.port, ...node.members.map(({ ownPort }) => ownPort)];
  const peers = [node.peerPort, ...node.members.slice(1).map(({ peerPort }) => peerPort)];
  return [
    ...clients.map((port) => ({ port, use: "clients" as const })),
    ...peers.map((port) => ({ port, use: "peers" as const })),
  ];
}

function portStep(members: number): number {
  const { near, far } = MEMBER_PORT_STEP;
  return members * near < PEER_PORT_OFFSET ? near : far;
}

function makeNode(directory: string, settings: DevSettings, index: number): DevNode {
  const { regions, port } = settings;
  const peerPort = port + PEER_PORT_OFFSET + index;
  const nodeDirectory = `${directory}/${index + 1}`;
  const most = settings.cores?.most ?? 0;
  const members = Array.from({ length: most }, (_, member) => ({
    ownPort: port + index + (member + 1) * portStep(most),
    peerPort: peerPort + member * portStep(most),
  }));
  return {
    number: index + 1,
    region: regions[index % regions.length] ?? "local",
    // Each node of a region gets its own zone: z1, z2, ...
    zone: `z${Math.floor(index / regions.length) + 1}`,
    port: port + index,
    peerPort,
    url: `http://${HOST}:${port + index}`,
    peerUrl: `http://${HOST}:${peerPort}`,
    directory: nodeDirectory,
    logPath: `${nodeDirectory}/log`,
    members,
  };
}

function refuseOtherShape(directory: string, asked: DevSettings, earlier: DevSettings): void {
  if (asked.nodes === earlier.nodes && asked.regions.join() === earlier.regions.join()) return;
  const gone = earlier.gone?.length ?? 0;
  throw usageError(
    `The cluster in ${directory} has ${counted(earlier.nodes - gone, "node")} in ${earlier.regions.join(",")}, not ${asked.nodes - gone} in ` +
      `${asked.regions.join(",")}; leave out --nodes and --regions, or choose another directory with --data. ` +
      "To add a node to the running cluster, use gyre dev --add",
  );
}

function parseRegions(given: string | undefined): string[] | undefined {
  if (given === undefined) return undefined;
  const regions = given.split(",");
  if (!regions.every((region) => REGION.test(region)) || new Set(regions).size !== regions.length) {
    throw usageError(
      `Cannot use --regions ${JSON.stringify(given)}, want different names of a-z, 0-9 and - separated by commas`,
    );
  }
  return regions;
}

function parseRuntime(given: string | undefined): RuntimeName | undefined {
  if (given === undefined || given === "node" || given === "bun" || given === "deno") return given;
  throw usageError(`Cannot use --runtime ${JSON.stringify(given)}, want node, bun or deno`);
}

/** @throws CliError unless there is a node of this number. */
export function nodeOfNumber(plan: DevPlan, given: string): DevNode {
  const node = plan.nodes.find((each) => String(each.number) === given);
  if (node !== undefined) return node;
  const numbers = plan.nodes.map(({ number }) => number);
  const hasLeft = plan.settings.gone?.some((number) => String(number) === given) === true;
  const want =
    plan.settings.gone === undefined
      ? `a whole number from 1 to ${numbers.length}`
      : `one of ${numbers.join(", ")}`;
  throw usageError(
    `Cannot use --only ${JSON.stringify(given)}${hasLeft ? ", which has left the cluster" : ""}, want ${want}`,
  );
}
