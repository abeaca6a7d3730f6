/** `gyre dev --add`: starts one more node and joins it to the running cluster immediately. */

import { shellWord } from "../../core/text/shell-word.ts";
import { CliError, type ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { waitForRing } from "../rebalance/wait.ts";
import { joinNow } from "./dev-join.ts";
import { startProcess, stopAll, tryFetch, untilReady } from "./dev-nodes.ts";
import { checkPorts, findRunning } from "./dev-obstacles.ts";
import type { DevNode, DevPlan } from "./dev-plan.ts";
import { readSettings, writeSettings } from "./dev-settings.ts";
import { announce, listenForStop, watchUntilStopped } from "./dev-watch.ts";

/** REQUIRES: the new node is the last one in `plan`. */
export async function addNode(platform: Platform, plan: DevPlan): Promise<ExitCode> {
  const node = plan.nodes.at(-1);
  const running = await findRunning(platform, plan.nodes.slice(0, -1));
  if (running === undefined) await refuseWithoutToken(platform, plan);
  if (node === undefined || running === undefined) {
    throw new CliError(
      `The cluster in ${plan.directory} is not running. Start it first, in another terminal: ` +
        `${platform.command} dev --data ${shellWord(plan.directory)}`,
    );
  }
  await checkPorts(platform, plan, [node]);
  await platform.stderr.write(`Starting node ${node.number} in ${node.region}\n`);
  const stop = listenForStop(platform);
  const started = await startProcess(platform, plan, node);
  // A ready node is in the layout, so the next `gyre dev` must start it, even if this run is stopped at once.
  const rememberAndAnnounce = async (): Promise<void> => {
    if (await untilReady(platform, started, () => stop.asked)) await remember(platform, plan);
    await announce(platform, plan, started, stop);
  };
  try {
    await Promise.all([rememberAndAnnounce(), joinNow(platform, plan, running, [started], stop)]);
  } catch (error) {
    await stopAll(platform, [started]);
    throw error;
  }
  const isMoved = waitForRing(platform, { url: running.url }, false).then(
    () => platform.stderr.write(nextSteps(platform, node, running)),
    (error: unknown) =>
      platform.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`),
  );
  await Promise.race([stop.promise, started.child.exited, isMoved]);
  return await watchUntilStopped(platform, plan, [started], stop);
}

async function refuseWithoutToken(platform: Platform, plan: DevPlan): Promise<void> {
  for (const { url } of plan.nodes) {
    if ((await tryFetch(platform, `${url}/v1/cluster`))?.status !== 401) continue;
    throw new CliError(`${url} requires an admin access token: set GYRE_TOKEN`);
  }
}

/** Records the new node, so that the next `gyre dev` starts it too. */
async function remember(platform: Platform, plan: DevPlan): Promise<void> {
  const settings = (await readSettings(platform, plan.directory)) ?? plan.settings;
  const nodes = Math.max(settings.nodes, plan.settings.nodes);
  await writeSettings(platform, plan.directory, { ...settings, nodes });
}

function nextSteps(platform: Platform, node: DevNode, running: DevNode): string {
  return [
    "It has its share of the data.",
    "",
    "Try:",
    `  ${platform.command} cluster ring --url ${running.url}`,
    `  ${platform.command} cluster leave ${node.port} --url ${running.url}    # it hands off its data and exits`,
    "",
    "Stop with Ctrl-C; the other nodes keep running",
    "",
  ].join("\n");
}
