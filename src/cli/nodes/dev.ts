import { bytesToHex } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { CliError, type ExitCode, usageError } from "../../program/platform/errors.ts";
import { checkPath, warnOfNodeDirectory } from "../../program/platform/paths.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import { booleanFlag, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { addNode } from "./dev-add.ts";
import { joinNow } from "./dev-join.ts";
import { type DevProcess, startProcess, stopAll, untilSees } from "./dev-nodes.ts";
import { checkPorts, findRunning } from "./dev-obstacles.ts";
import {
  type DevFlags,
  type DevNode,
  type DevPlan,
  makePlan,
  nodeOfNumber,
  withOneMore,
} from "./dev-plan.ts";
import { readSettings, writeSettings } from "./dev-settings.ts";
import { announceMember, listenForStop, type StopRequest, watchUntilStopped } from "./dev-watch.ts";

const SECRET_BYTES = 32;

export const devCommand = makeCommand({
  name: "dev",
  description: "Run a whole cluster on this machine, one process per node",
  args: {
    nodes: valueFlag("N", "Number of nodes (default: 6)"),
    regions: valueFlag("NAME,...", "Regions, assigned round robin (default: eu,us,ap)"),
    cores: valueFlag("N", "Make each node a machine with N members, as gyre serve --cores does"),
    port: valueFlag(
      "PORT",
      "Client port of node 1; the others follow, and peer ports are 1000 higher (default: 7101)",
    ),
    data: { ...valueFlag("DIR", "Data directory; node N uses DIR/N"), default: "data" },
    wan: valueFlag("MS", "One-way delay between regions in milliseconds (default: 0)"),
    runtime: valueFlag("NAME", "node, bun or deno (default: the runtime of this command)"),
    only: valueFlag("N", "Restart only node N of the cluster in DIR"),
    add: booleanFlag("Add a node to the running cluster in DIR"),
  },
  run: async (args, platform) => {
    await checkPath(platform, "--data", args.data);
    await warnOfNodeDirectory(platform, args.data);
    const earlier = await readSettings(platform, args.data);
    if (args.only !== undefined && earlier === undefined) {
      throw usageError(
        `Cannot start node ${args.only} alone: ${args.data} holds no gyre dev cluster (see --data)`,
      );
    }
    if (args.only !== undefined && args.cores !== undefined)
      throw usageError(
        "Cannot use --cores with --only: start the whole cluster again to change it",
      );
    const flags: DevFlags = args;
    if (args.add === true) {
      refuseShape(args);
      const { runtime } = flags;
      const more = withOneMore(args.data, earlier);
      const plan = makePlan(args.data, { runtime }, more, platform.runtime);
      return await addNode(platform, plan);
    }
    const plan = makePlan(args.data, flags, earlier, platform.runtime);
    // Use the ports of the previous run, regardless of --port.
    const before =
      earlier === undefined ? [] : makePlan(args.data, {}, earlier, platform.runtime).nodes;
    return args.only === undefined
      ? await runCluster(platform, plan, before)
      : await runOne(platform, plan, before, args.only);
  },
});

/** A running cluster already has its shape. */
function refuseShape(flags: DevFlags & { readonly only?: string | undefined }): void {
  const given = (["nodes", "regions", "cores", "port", "wan", "only"] as const).find(
    (name) => flags[name] !== undefined,
  );
  if (given !== undefined) throw usageError(`Cannot use --${given} with --add`);
}

async function runCluster(
  platform: Platform,
  plan: DevPlan,
  before: readonly DevNode[],
): Promise<ExitCode> {
  const running = await findRunning(platform, before);
  if (running !== undefined) {
    throw new CliError(
      `The cluster in ${plan.directory} is running already: node ${running.number} responds at ${running.url}. Stop that ` +
        "gyre dev first, or start another cluster with its own --data and --port",
    );
  }
  await checkPorts(platform, plan, plan.nodes);
  await platform.stderr.write(startupLine(plan));
  await prepareDirectory(platform, plan);
  const stop = listenForStop(platform);
  const processes: DevProcess[] = [];
  try {
    for (const node of plan.nodes) {
      if (stop.asked) break;
      processes.push(await startProcess(platform, plan, node));
    }
    await Promise.all(processes.map((started) => announceMember(platform, plan, started, stop)));
    // Save only once the nodes run: if the directories are in use, the ports of their current users must stay on
    // record.
    if (!stop.asked)
      await writeSettings(platform, plan.directory, { ...plan.settings, created: true });
    const members = processes.filter(({ hasLeft }) => !hasLeft);
    if (plan.settings.cores !== undefined && plan.settings.created)
      await joinMembers(platform, plan, members, stop);
    const expected = members.length * (plan.settings.cores?.now ?? 1);
    const areAllUp = ({ nodes }: ClusterView) =>
      nodes.filter(({ state }) => state === "up").length >= expected;
    await Promise.all(members.map((each) => untilSees(platform, each, () => stop.asked, areAllUp)));
  } catch (error) {
    stop.asked = true;
    await stopAll(platform, processes);
    throw error;
  }
  if (!stop.asked) {
    await platform.stdout.write("cluster ready\n");
    await platform.stderr.write(nextSteps(platform, plan));
  }
  return await watchUntilStopped(platform, plan, processes, stop);
}

/** After a change of `--cores`. The cluster serves without this, so a failure only leaves the plan to the user. */
async function joinMembers(
  platform: Platform,
  plan: DevPlan,
  started: readonly DevProcess[],
  stop: StopRequest,
): Promise<void> {
  const [first] = started;
  if (first === undefined) return;
  try {
    await joinNow(platform, plan, first.node, started, stop);
  } catch (error) {
    if (stop.asked) return;
    await platform.stderr.write(
      `Cannot check for new members: ${error instanceof Error ? error.message : String(error)}\n` +
        `If you have raised --cores, see: ${platform.command} cluster plan --url ${first.node.url}\n`,
    );
  }
}

/** Runs one node. The others run under another `gyre dev`, or not yet. */
async function runOne(
  platform: Platform,
  plan: DevPlan,
  before: readonly DevNode[],
  number: string,
): Promise<ExitCode> {
  const node = nodeOfNumber(plan, number);
  const running = await findRunning(
    platform,
    before.filter((each) => each.number === node.number),
  );
  if (running !== undefined)
    throw new CliError(`Node ${node.number} is running already: it responds at ${running.url}`);
  await checkPorts(platform, plan, [node]);
  const stop = listenForStop(platform);
  const started = await startProcess(platform, plan, node);
  try {
    await announceMember(platform, plan, started, stop);
  } catch (error) {
    await stopAll(platform, [started]);
    throw error;
  }
  return await watchUntilStopped(platform, plan, [started], stop);
}

async function prepareDirectory(platform: Platform, plan: DevPlan): Promise<void> {
  await platform.files.makeDirectory(plan.directory);
  platform.ignoreInGit(plan.directory);
  if ((await platform.files.sizeBytes(plan.secretPath)) === undefined) {
    const secret = bytesToHex(platform.random.bytes(SECRET_BYTES));
    await platform.files.writeText(plan.secretPath, `${secret}\n`, { secret: true });
    platform.keepOwnerOf(plan.directory, plan.secretPath);
  }
  if (!plan.settings.created) await writeSettings(platform, plan.directory, plan.settings);
}

function startupLine(plan: DevPlan): string {
  const { created, wanMs, cores } = plan.settings;
  const regions = [...new Set(plan.nodes.map(({ region }) => region))];
  const each = cores === undefined ? "" : ` of ${counted(cores.now, "core")}`;
  const shape = `${counted(plan.nodes.length, "node")}${each} in ${regions.join(",")}`;
  const delay = wanMs === 0 ? "" : `, with ${wanMs} ms between regions`;
  return `Starting ${shape}${created ? " again" : ""}${delay}; data in ${plan.directory}/\n`;
}

function nextSteps(platform: Platform, plan: DevPlan): string {
  const [first] = plan.nodes;
  const other = plan.nodes.find((node) => node.region !== first?.region) ?? first;
  if (first === undefined || other === undefined) return "";
  return [
    "",
    "Try:",
    `  curl -X PUT --data 'hello' ${first.url}/v1/kv/default/greeting    # put in ${first.region}`,
    `  curl ${other.url}/v1/kv/default/greeting                          # get in ${other.region}`,
    `  ${platform.command} status --url ${first.url}`,
    "",
    `Dashboard: ${first.url}/    Stop with Ctrl-C; data stays in ${plan.directory}/`,
    "",
  ].join("\n");
}
