/** `gyre cluster can-stop`: says whether the cluster can do without a node or machine. It changes nothing. */

import type { GyreClient } from "../../client/client.ts";
import { counted } from "../../core/base/counted.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ConnectionFlags, connect, urlsOf } from "../../program/remote/connection.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import { printJson, terminalName } from "../../program/text/output.ts";
import { booleanFlag, optionalOperand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, JSON_ARG } from "../kit/flags.ts";
import { nameOf } from "../kit/links.ts";
import { GIVE_UP_ARG, waitFor, waitMsOf } from "../kit/waiting.ts";
import { surveyMembers } from "./member-survey.ts";
import { readState } from "./read-state.ts";
import { judgeStop, type Verdict } from "./stop-checks.ts";
import {
  findMachine,
  findNode,
  findTarget,
  respondingNode,
  type StopTarget,
} from "./stop-target.ts";

export const canStopCommand = makeCommand({
  name: "cluster can-stop",
  description: "Say whether a node or machine can be stopped now, as for an upgrade",
  args: {
    node: optionalOperand(
      "a prefix of its id, its address, or the name of a machine (default: the node at --url)",
    ),
    machine: valueFlag("NAME", "Ask about this machine, even if its name also matches a node"),
    wait: booleanFlag("Wait until it can"),
    ...GIVE_UP_ARG,
    "allow-unchecked": booleanFlag(
      "Accept members that are up, but have sent no report and cannot be asked from here",
    ),
    ...CONNECTION_ARGS,
    ...JSON_ARG,
  },
  examples: [
    "gyre cluster can-stop 129b5f54",
    "gyre cluster can-stop db1",
    "gyre cluster can-stop --wait --give-up-after 10m",
  ],
  run: async (args, platform) => {
    const waitMs = waitMsOf(args);
    if (args.node !== undefined && args.machine !== undefined) {
      throw usageError("Name either a node or --machine, not both");
    }
    if ((args.node ?? args.machine) === undefined && urlsOf(platform, args).length > 1) {
      throw usageError("Name the node to stop: any of several servers may respond");
    }
    const allowsUnchecked = args["allow-unchecked"] === true;
    const check = checker(platform, args, await connect(platform, args), allowsUnchecked);
    const verdict = await waitFor(platform, waitMs, check);
    const canStop = verdict.obstacles.length === 0;
    if (args.json === true) {
      const { target, ...reasons } = verdict;
      await printJson(platform, { ...targetJson(target), ...reasons, canStop });
    } else await platform.stdout.write(render(verdict));
    return canStop ? EXIT.done : EXIT.failed;
  },
});

interface TargetFlags {
  readonly node?: string | undefined;
  readonly machine?: string | undefined;
}

/** Returns one round of checks. All rounds are about the node or machine that the first one found. */
function checker(
  platform: Platform,
  flags: ConnectionFlags & TargetFlags,
  client: GyreClient,
  allowsUnchecked: boolean,
): () => Promise<Verdict> {
  let find = (cluster: ClusterView): StopTarget => {
    if (flags.machine !== undefined) return findMachine(flags.machine, cluster);
    if (flags.node !== undefined) return findTarget(flags.node, cluster);
    return respondingNode(cluster, urlsOf(platform, flags));
  };
  return async () => {
    const state = await readState(client);
    if (state.cluster.layout.formed === false) {
      return blocked("The node that responded is not in a formed cluster");
    }
    const target = find(state.cluster);
    find = (cluster) =>
      target.machine === null
        ? findNode(target.nodes[0].id, cluster)
        : findMachine(target.machine, cluster);
    const stopping = new Set(target.nodes.map(({ id }) => id));
    const survey = await surveyMembers(platform, flags, state.cluster, stopping);
    return judgeStop(target, state, survey, allowsUnchecked);
  };
}

function blocked(obstacle: string): Verdict {
  return { target: null, obstacles: [obstacle], warnings: [], unchecked: [] };
}

interface TargetJson {
  readonly node: string | null;
  readonly machine?: string;
  readonly nodes?: readonly string[];
}

function targetJson(target: StopTarget | null): TargetJson {
  if (target === null) return { node: null };
  if (target.machine === null) return { node: target.nodes[0].id };
  return { node: null, machine: target.machine, nodes: target.nodes.map(({ id }) => id) };
}

function targetText(target: StopTarget | null): string {
  if (target === null) return "The node";
  if (target.machine === null) return `Node ${nameOf(target.nodes[0])}`;
  return `Machine ${target.machine} (${counted(target.nodes.length, "node")})`;
}

function render({ target, obstacles, warnings, unchecked }: Verdict): string {
  const name = targetText(target);
  return [
    obstacles.length === 0 ? `${name} can be stopped now` : `${name} must not be stopped now:`,
    ...obstacles.map((obstacle) => `  ${obstacle}`),
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...unchecked.map((note) => `Not checked: ${note}`),
  ]
    .map((line) => `${terminalName(line)}\n`)
    .join("");
}
