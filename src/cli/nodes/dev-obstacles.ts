/** Preflight checks of `gyre dev`: nodes that are already running, and ports in use. */

import { CliError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { tryFetch } from "./dev-nodes.ts";
import { type DevNode, type DevPlan, portsOf } from "./dev-plan.ts";
import { holdsNodeWithId } from "./dev-registry.ts";

const HOST = "127.0.0.1";
/** The search for free ports tries this many steps of this size. */
const PORT_STEP = 100;
const PORT_STEPS_MAX = 20;

/** Returns a node of the previous run that is still running on its old port. */
export async function findRunning(
  platform: Platform,
  before: readonly DevNode[],
): Promise<DevNode | undefined> {
  for (const node of before) if (await isRunning(platform, node)) return node;
  return undefined;
}

/** True if the server on the node's port has the identity stored in the node's directory. */
async function isRunning(platform: Platform, node: DevNode): Promise<boolean> {
  const identity = await platform.files.readText(`${node.directory}/identity.json`);
  if (identity === undefined || (await platform.isPortFree(HOST, node.port))) return false;
  const response = await tryFetch(platform, `${node.url}/v1/cluster`);
  if (response?.ok !== true) return false;
  const { self } = (await response.json()) as { readonly self?: unknown };
  return await holdsNodeWithId(platform, node.directory, self);
}

/** @throws CliError if a port of these nodes is in use. The message suggests a free one. */
export async function checkPorts(
  platform: Platform,
  plan: DevPlan,
  nodes: readonly DevNode[],
): Promise<void> {
  const taken = await findTaken(platform, nodes, 0);
  if (taken === undefined) return;
  const way = nodes.length < plan.nodes.length ? undefined : await findFree(platform, plan);
  throw new CliError(
    `Port ${taken.port} (${taken.use} of node ${taken.node.number}) is in use by another program; stop it` +
      (way === undefined ? "" : `, or choose other ports: --port ${way}`),
  );
}

async function findFree(platform: Platform, plan: DevPlan): Promise<number | undefined> {
  for (let step = 1; step <= PORT_STEPS_MAX; step++) {
    const shift = step * PORT_STEP;
    if (Math.max(...plan.nodes.flatMap(portsOf).map(({ port }) => port)) + shift > 65_535)
      return undefined;
    if ((await findTaken(platform, plan.nodes, shift)) === undefined)
      return plan.settings.port + shift;
  }
  return undefined;
}

interface Taken {
  readonly node: DevNode;
  readonly port: number;
  readonly use: string;
}

async function findTaken(
  platform: Platform,
  nodes: readonly DevNode[],
  shift: number,
): Promise<Taken | undefined> {
  for (const node of nodes) {
    for (const { port, use } of portsOf(node)) {
      if (!(await platform.isPortFree(HOST, port + shift))) return { node, port, use };
    }
  }
  return undefined;
}
