/** Takes new nodes and members of `gyre dev` into the layout at once. Left alone, the cluster would wait for more. */

import type { GyreClient } from "../../client/client.ts";
import { GyreError } from "../../client/contract/errors.ts";
import { sleep } from "../../env/worker.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { connect } from "../../program/remote/connection.ts";
import { readCluster } from "../../program/remote/node-version.ts";
import type { NodeView } from "../../program/remote/views.ts";
import { runningMachine } from "../kit/machines.ts";
import { applyPlan, makePlan } from "../rebalance/requests.ts";
import { type DevProcess, isReady } from "./dev-nodes.ts";
import { type DevNode, type DevPlan, machineName } from "./dev-plan.ts";
import type { StopRequest } from "./dev-watch.ts";

const POLL_MS = 200;

/** Orders the join at the node `running` until all members of `started` are in the layout, or one process has ended. */
export async function joinNow(
  platform: Platform,
  plan: DevPlan,
  running: DevNode,
  started: readonly DevProcess[],
  stop: StopRequest,
): Promise<void> {
  const client = await connect(platform, { url: running.url });
  const nodes = started.map(({ node }) => node);
  const cores = plan.settings.cores?.now;
  while (!stop.asked && started.every(({ ended }) => ended === null)) {
    const progress = await (cores === undefined
      ? nodesProgress(platform, nodes)
      : membersProgress(client, nodes, cores));
    if (progress === "joined") return;
    if (progress === "waiting") await orderJoin(client);
    await sleep(platform.clock, POLL_MS);
  }
}

type Progress = "starting" | "waiting" | "joined";

async function nodesProgress(platform: Platform, nodes: readonly DevNode[]): Promise<Progress> {
  const areReady = await Promise.all(nodes.map((node) => isReady(platform, node)));
  return areReady.every(Boolean) ? "joined" : "waiting";
}

/** A machine is ready without its new members. They wait until all have started, so that data moves once. */
async function membersProgress(
  client: GyreClient,
  nodes: readonly DevNode[],
  cores: number,
): Promise<Progress> {
  const cluster = await readCluster(client);
  const machines = nodes.map((node) =>
    cluster.nodes.filter((member) => runningMachine(member) === machineName(node)),
  );
  if (machines.some((members) => members.length < cores)) return "starting";
  const hasJoined = ({ inLayout, pendingMachine }: NodeView): boolean =>
    inLayout !== false && pendingMachine === undefined;
  return machines.flat().every(hasJoined) ? "joined" : "waiting";
}

async function orderJoin(client: GyreClient): Promise<void> {
  try {
    await applyPlan(client, (await makePlan(client, { join: true })).id);
  } catch (error) {
    const code = error instanceof GyreError ? error.code : "";
    // The cluster has not seen the new node yet, or has just changed.
    if (code !== "ring_unchanged" && code !== "plan_outdated") throw error;
  }
}
