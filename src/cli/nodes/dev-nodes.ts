/** Starts the processes of `gyre dev`, polls them until they are ready, and stops them together. */

import { sleep } from "../../env/worker.ts";
import { CliError } from "../../program/platform/errors.ts";
import type { ChildNode, Platform } from "../../program/platform/platform.ts";
import type { ClusterView } from "../../program/remote/views.ts";
import { type DevNode, type DevPlan, serveFlags } from "./dev-plan.ts";

const POLL_INTERVAL_MS = 100;
const POLL_TIMEOUT_MS = 2_000;
/** Generous, because six nodes start at once on what may be a slow machine. */
const START_TIMEOUT_MS = 120_000;
/** Longer than a node's own stop timeout, so that the node can still report it. */
const STOP_TIMEOUT_MS = 20_000;

const LOG_TAIL_LINES = 8;
const SERVE_PREFIX = "gyre serve: ";

export interface DevProcess {
  readonly node: DevNode;
  readonly child: ChildNode;
  ended: { readonly code: number | null; readonly signal: string | null } | null;
  /** True if the process exited because the node left the cluster. */
  hasLeft: boolean;
}

export async function startProcess(
  platform: Platform,
  plan: DevPlan,
  node: DevNode,
): Promise<DevProcess> {
  await platform.files.makeDirectory(node.directory);
  // The node then does the same for its files.
  platform.keepOwnerOf(plan.directory, node.directory);
  const firstStart = !plan.settings.created;
  const child = await platform.spawnGyre({
    runtime: plan.settings.runtime,
    args: ["serve", ...serveFlags(plan, node, firstStart)],
    logPath: node.logPath,
  });
  platform.keepOwnerOf(plan.directory, node.logPath);
  const started: DevProcess = { node, child, ended: null, hasLeft: false };
  void child.exited.then((end) => {
    started.ended = end;
  });
  return started;
}

/** Resolves with true once the node's view passes the check, or false if aborted first. @throws as untilReady */
export async function untilSees(
  platform: Platform,
  started: DevProcess,
  aborted: () => boolean,
  check: (view: ClusterView) => boolean,
): Promise<boolean> {
  return await poll(platform, started, aborted, async () => {
    const cluster = await tryFetch(platform, `${started.node.url}/v1/cluster`);
    if (cluster?.status === 401) return await isReady(platform, started.node);
    if (cluster === undefined || !cluster.ok) return false;
    return check((await cluster.json()) as ClusterView);
  });
}

/**
 * Resolves with true when the node is a member of a formed cluster and accepts requests, or false if aborted first.
 * @throws CliError with the end of its log if the process exits first or the wait times out.
 */
export async function untilReady(
  platform: Platform,
  started: DevProcess,
  aborted: () => boolean,
): Promise<boolean> {
  return await poll(platform, started, aborted, () => isReady(platform, started.node));
}

/** Needs no access token, so it is also the fallback check after a 401. */
export async function isReady(platform: Platform, node: DevNode): Promise<boolean> {
  return (await tryFetch(platform, `${node.url}/readyz`))?.ok === true;
}

/** Checks once more after an abort, so that progress since the last poll still counts. */
async function poll(
  platform: Platform,
  started: DevProcess,
  aborted: () => boolean,
  isDone: () => Promise<boolean>,
): Promise<boolean> {
  const deadlineMs = platform.clock.monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    if (started.ended !== null && !aborted()) {
      throw new CliError(
        `node ${started.node.number} ${describeEnd(started)}${await failureDetail(platform, started.node)}`,
      );
    }
    if (await isDone()) return true;
    if (aborted()) return false;
    if (platform.clock.monotonicMs() > deadlineMs) {
      throw new CliError(
        `node ${started.node.number} is not ready after ${START_TIMEOUT_MS / 1000} s${await failureDetail(platform, started.node)}`,
      );
    }
    await sleep(platform.clock, POLL_INTERVAL_MS);
  }
}

/** Undefined if there is no response. */
export async function tryFetch(platform: Platform, url: string): Promise<Response | undefined> {
  try {
    const token = platform.environment["GYRE_TOKEN"];
    return await platform.fetch(url, {
      signal: AbortSignal.timeout(POLL_TIMEOUT_MS),
      ...(token && { headers: { authorization: `Bearer ${token.trim()}` } }),
    });
  } catch {
    return undefined;
  }
}

/** True if the node's log shows that it was removed from the cluster, which is permanent. */
export async function isRemoved(platform: Platform, { node, ended }: DevProcess): Promise<boolean> {
  const log = (await platform.files.readLossyText(node.logPath)) ?? "";
  if (node.members.length === 0) return log.includes('"event":"removed-from-cluster"');
  // Single members are removed when --cores is lowered. A supervisor ends unasked with 0 only after the last one.
  const lastRun = log.slice(Math.max(0, log.lastIndexOf('"event":"supervisor-started"')));
  return ended?.code === 0 && !lastRun.includes('"event":"supervisor-stopping"');
}

export function describeEnd(started: DevProcess): string {
  if (started.ended === null) return "is running";
  const { code, signal } = started.ended;
  return signal === null ? `ended with exit code ${code}` : `was ended by ${signal}`;
}

/** The node's final error message, or else the end of its log. */
async function failureDetail(platform: Platform, node: DevNode): Promise<string> {
  const text = (await platform.files.readLossyText(node.logPath)) ?? "";
  const lines = text.trimEnd().split("\n").slice(-LOG_TAIL_LINES);
  // Log lines are JSON. Anything before the last one belongs to an earlier run.
  const said = lines.slice(lines.findLastIndex((line) => line.startsWith("{")) + 1);
  const sentence = said.findLast((line) => line.startsWith(SERVE_PREFIX));
  if (sentence !== undefined)
    return `: ${sentence.slice(SERVE_PREFIX.length)}\nIts log: ${node.logPath}`;
  return `; its log, ${node.logPath}, ends with:\n${lines.map((line) => `  ${line}`).join("\n")}`;
}

/** Sends SIGTERM, then SIGKILL to those that hang. Returns the numbers of the killed nodes. */
export async function stopAll(
  platform: Platform,
  processes: readonly DevProcess[],
): Promise<number[]> {
  const running = processes.filter((started) => started.ended === null);
  for (const started of running) started.child.signal("SIGTERM");
  const late = sleep(platform.clock, STOP_TIMEOUT_MS).then(() => "late" as const);
  await Promise.race([late, Promise.all(running.map((started) => started.child.exited))]);
  const hanging = running.filter((started) => started.ended === null);
  for (const started of hanging) started.child.signal("SIGKILL");
  await Promise.all(hanging.map((started) => started.child.exited));
  return hanging.map((started) => started.node.number);
}
