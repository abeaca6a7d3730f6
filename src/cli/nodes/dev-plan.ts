/** Computes which nodes `gyre dev` starts, from its flags and the settings of an earlier run. */
import { z } from "zod";
import { CliError, usageError } from "../../program/platform/errors.ts";
import type { RuntimeName } from "../../program/platform/platform.ts";
import { parseCount } from "../../program/remote/connection.ts";

const HOST = "127.0.0.1";
/** Distance from a node's client port to its peer port. */
const PEER_PORT_OFFSET = 1000;
const NODES_MAX = 64;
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
  const settings: DevSettings = {
    nodes: asked + gone.length,
    regions: parseRegions(flags.regions) ?? earlier?.regions ?? ["eu", "us", "ap"],
    port: parseCount("--port", flags.port, 1, 65_535) ?? earlier?.port ?? 7101,
    wanMs: parseCount("--wan", flags.wan, 0, 60_000) ?? earlier?.wanMs ?? 0,
    runtime: parseRuntime(flags.runtime) ?? runtime,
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
  if (plan.settings.wanMs > 0) {
    const map = plan.nodes.map((each) => `${each.peerUrl}=${each.region}`).join(",");
    flags.push("--wan-delay-ms", String(plan.settings.wanMs), "--wan-map", map);
  }
  return flags;
}

function makeNode(directory: string, settings: DevSettings, index: number): DevNode {
  const { regions, port } = settings;
  const peerPort = port + PEER_PORT_OFFSET + index;
  const nodeDirectory = `${directory}/${index + 1}`;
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
  };
}

function refuseOtherShape(directory: string, asked: DevSettings, earlier: DevSettings): void {
  if (asked.nodes === earlier.nodes && asked.regions.join() === earlier.regions.join()) return;
  const gone = earlier.gone?.length ?? 0;
  throw usageError(
    `The cluster in ${directory} has ${earlier.nodes - gone} nodes in ${earlier.regions.join(",")}, not ${asked.nodes - gone} in ` +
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
