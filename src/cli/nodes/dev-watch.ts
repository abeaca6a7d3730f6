/** Reports when the nodes of `gyre dev` become ready or exit. */
import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, EXIT, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import {
  type DevProcess,
  describeEnd,
  isRemoved,
  stopAll,
  untilReady,
  untilSees,
} from "./dev-nodes.ts";
import type { DevPlan } from "./dev-plan.ts";
import { registerNode, unregisterNode } from "./dev-registry.ts";
import { forgetNode, writeSettings } from "./dev-settings.ts";

/** Triggered by the first SIGINT, SIGTERM or SIGHUP. */
export interface StopRequest {
  asked: boolean;
  readonly promise: Promise<void>;
}

export function listenForStop(platform: Platform): StopRequest {
  const { promise, resolve } = Promise.withResolvers<void>();
  const request: StopRequest = { asked: false, promise };
  platform.onStopSignal(() => {
    request.asked = true;
    resolve();
  });
  return request;
}

export async function announce(
  platform: Platform,
  plan: DevPlan,
  started: DevProcess,
  stop: StopRequest,
): Promise<void> {
  const aborted = () => stop.asked;
  // Once the node knows a layout with all expected nodes, its directory belongs to that cluster.
  const isFormed = ({ layout }: ClusterView) => layout.formed;
  // Save before announcing: a user who stops this run now must not be able to start another shape on these directories.
  if (!plan.settings.created && (await untilSees(platform, started, aborted, isFormed)))
    await writeSettings(platform, plan.directory, { ...plan.settings, created: true });
  await untilReady(platform, started, aborted);
  if (stop.asked) return;
  const { node, child } = started;
  await registerNode(platform, node);
  await platform.stdout.write(
    `node=${node.number} region=${node.region} url=${node.url} pid=${child.pid} ready\n`,
  );
}

/** Like `announce`, for a former member. If it has left the cluster since, it exits at once. */
export async function announceMember(
  platform: Platform,
  plan: DevPlan,
  started: DevProcess,
  stop: StopRequest,
): Promise<void> {
  try {
    await announce(platform, plan, started, stop);
  } catch (error) {
    if (started.ended === null || !(await isRemoved(platform, started))) throw error;
    started.hasLeft = true;
  }
}

/** Reports nodes that exit. Like dead machines, they stay down until the user restarts them. */
export async function watchUntilStopped(
  platform: Platform,
  plan: DevPlan,
  processes: readonly DevProcess[],
  stop: StopRequest,
): Promise<ExitCode> {
  const ends = processes.map((started) =>
    started.child.exited.then(async () => {
      const wasAsked = stop.asked;
      await unregisterNode(platform, started.node.port);
      if (wasAsked) return;
      started.hasLeft ||= await isRemoved(platform, started);
      if (started.hasLeft) await forgetNode(platform, plan, started.node.number);
      await platform.stderr.write(reportEnd(platform, plan, started));
    }),
  );
  await Promise.race([stop.promise, Promise.all(ends)]);
  if (!stop.asked) {
    if (processes.every(({ hasLeft }) => hasLeft)) return EXIT.done;
    throw new CliError(processes.length > 1 ? "No node is left running" : "The node has ended");
  }
  const killed = await stopAll(platform, processes);
  await Promise.all(ends);
  if (killed.length === 0) return EXIT.done;
  throw new CliError(`Had to kill node ${killed.join(", ")}, which did not shut down cleanly`);
}

function reportEnd(platform: Platform, plan: DevPlan, started: DevProcess): string {
  const { node } = started;
  const name = `node=${node.number} region=${node.region} url=${node.url}`;
  if (started.hasLeft) return `${name} has left the cluster\n`;
  return (
    `${name} down: ${describeEnd(started)}; start it again with: ` +
    `${platform.command} dev --data ${shellWord(plan.directory)} --only ${node.number}\n`
  );
}
