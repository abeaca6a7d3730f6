/** `gyre cluster can-stop`: says whether the cluster stays available without one node. It changes nothing. */

import type { GyreClient } from "../../client/client.ts";
import type { NodeId } from "../../core/base/ids.ts";
import { nodesNamed, plainName } from "../../core/text/node-names.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ConnectionFlags, connect, urlsOf } from "../../program/remote/connection.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { printJson, terminalName } from "../../program/text/output.ts";
import { booleanFlag, optionalOperand } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { CONNECTION_ARGS, JSON_ARG } from "../kit/flags.ts";
import { nameOf } from "../kit/links.ts";
import { GIVE_UP_ARG, waitFor, waitMsOf } from "../kit/waiting.ts";
import { type ClusterState, some } from "./finding.ts";
import { surveyMembers } from "./member-survey.ts";
import { readState } from "./read-state.ts";
import { judgeStop, type Verdict } from "./stop-checks.ts";

export const canStopCommand = makeCommand({
  name: "cluster can-stop",
  description: "Say whether a node can be stopped now, as for an upgrade",
  args: {
    node: optionalOperand("a prefix of its id, or its address (default: the node at --url)"),
    wait: booleanFlag("Wait until it can"),
    ...GIVE_UP_ARG,
    "allow-unchecked": booleanFlag(
      "Accept older members that are up, but cannot be asked from here",
    ),
    ...CONNECTION_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre cluster can-stop 129b5f54", "gyre cluster can-stop --wait --give-up-after 10m"],
  run: async (args, platform) => {
    const waitMs = waitMsOf(args);
    if (args.node === undefined && urlsOf(platform, args).length > 1) {
      throw usageError("Name the node to stop: any of several servers may respond");
    }
    const allowsUnchecked = args["allow-unchecked"] === true;
    const check = checker(platform, args, await connect(platform, args), allowsUnchecked);
    const verdict = await waitFor(platform, waitMs, check);
    const canStop = verdict.obstacles.length === 0;
    if (args.json === true) {
      await printJson(platform, { ...verdict, node: verdict.node?.id ?? null, canStop });
    } else await platform.stdout.write(render(verdict));
    return canStop ? EXIT.done : EXIT.failed;
  },
});

/** Returns one round of checks. All rounds are about the node that the first one found. */
function checker(
  platform: Platform,
  flags: ConnectionFlags & { readonly node?: string | undefined },
  client: GyreClient,
  allowsUnchecked: boolean,
): () => Promise<Verdict> {
  let name = flags.node;
  return async () => {
    const state = await readState(client);
    if (state.cluster.layout.formed === false) {
      return blocked("The node that responded is not in a formed cluster");
    }
    const node =
      name === undefined ? respondingNode(state, urlsOf(platform, flags)) : find(name, state);
    name = node.id;
    const survey = await surveyMembers(platform, flags, state.cluster, node);
    return judgeStop(node, state, survey, allowsUnchecked);
  };
}

function blocked(obstacle: string): Verdict {
  return { node: null, obstacles: [obstacle], warnings: [], unchecked: [] };
}

/** @throws CliError (usage) if the address is that of a load balancer. */
function respondingNode(state: ClusterState, [url = ""]: readonly string[]): NodeView {
  const behind = state.cluster.nodes.filter((node) => plainName(node.url) === plainName(url));
  if (behind.length > 1) throw usageError(`Name the node to stop: several nodes advertise ${url}`);
  return find(state.cluster.self, state);
}

/** @throws CliError (usage) unless exactly one node has this name. */
function find(name: string, { cluster: { nodes } }: ClusterState): NodeView {
  const meant = nodes.filter(
    ({ id, url, peerUrl = "" }) =>
      nodesNamed(name, [{ id: id as NodeId, url, peerUrl }]).length > 0,
  );
  const [node] = meant;
  if (node !== undefined && meant.length === 1) return node;
  throw usageError(
    node === undefined
      ? `There is no node ${JSON.stringify(name)}: want an id prefix or address of one of ${some(nodes.map(nameOf))}`
      : `${JSON.stringify(name)} is ambiguous, it matches ${some(meant.map(nameOf))}: give its id`,
  );
}

function render({ node, obstacles, warnings, unchecked }: Verdict): string {
  const name = node === null ? "The node" : `Node ${nameOf(node)}`;
  return [
    obstacles.length === 0 ? `${name} can be stopped now` : `${name} must not be stopped now:`,
    ...obstacles.map((obstacle) => `  ${obstacle}`),
    ...warnings.map((warning) => `Warning: ${warning}`),
    ...unchecked.map((note) => `Not checked: ${note}`),
  ]
    .map((line) => `${terminalName(line)}\n`)
    .join("");
}
