/** Applies the plan to this machine, and starts its node (docs/internals/deployment.md#setup-keeps-no-state). */

import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { Platform } from "../program/platform/platform.ts";
import { shellLine } from "../program/remote/command-line.ts";
import { certificateChanges, changesFor, programChanges } from "./changes.ts";
import { coresSummary, idleCoresHint } from "./cores.ts";
import { checkNoOtherNodes } from "./existing-data.ts";
import { userChanges } from "./fixed-user.ts";
import { followStart, nextSteps } from "./follow-start.ts";
import { formatJoinToken } from "./join-token.ts";
import { EXECUTABLE, HTTPS_DROP_IN, OPTIONS_FILE } from "./paths.ts";
import { joinTokenOf, makePlan, type Plan, type SetupFlags } from "./plan.ts";
import { checkCanReplace, leftRequestChanges, replaceMachine } from "./replacement.ts";
import { checkPortsFree, listenersOf, startService, systemdFault, unitState } from "./service.ts";

/** Exists from the first change until the restart, so that the run after an interrupted one still restarts. */
const RESTART_DUE = "/run/gyre-restart-due";

export async function checkMachine(
  platform: Platform,
  machine: Machine,
  isDryRun: boolean,
): Promise<void> {
  if (platform.runtime === "deno") {
    throw new CliError(
      "Cannot set up a node on Deno, which has no TLS between nodes: use Node, Bun or a released executable",
    );
  }
  if (!machine.isRoot && !isDryRun) {
    throw new CliError(
      "Only root can set up a node: run this with sudo. With --dry-run it shows what it would change",
    );
  }
}

export async function setUp(
  platform: Platform,
  machine: Machine,
  flags: SetupFlags,
  isDryRun: boolean,
): Promise<void> {
  const { files } = platform;
  const say = (text: string) => (isDryRun ? platform.stdout : platform.stderr).write(`${text}\n`);
  const noSystemd = await systemdFault(files, machine);
  const hasSystemd = noSystemd === null;
  await checkNoOtherNodes(machine);
  const plan = await makePlan(platform, machine, flags, hasSystemd);
  const { replace } = flags;
  if (replace !== undefined) await checkCanReplace(platform, plan, replace, noSystemd);
  const isRenewal = hasSystemd && (await onlyRenews(platform, machine, flags));
  const mayStart = hasSystemd && !isRenewal;
  const ofUsers = mayStart
    ? await userChanges(files, machine, plan)
    : { changes: [], warnings: [] };
  const changes = isRenewal
    ? await certificateChanges(machine, plan, hasSystemd)
    : [
        ...(await leftRequestChanges(files, machine)),
        ...(await changesFor(files, machine, plan, hasSystemd)),
        ...ofUsers.changes,
      ];
  if (mayStart) await checkCanStart(platform, machine, plan);
  const needsRestart =
    mayStart &&
    (changes.some((change) => change.needsRestart) ||
      (await files.sizeBytes(RESTART_DUE)) !== undefined);

  await say([summaryOf(plan), ...coresSummary(plan.config, plan.cores)].join("\n"));
  for (const warning of ofUsers.warnings) await say(`Warning: ${warning}`);
  if (changes.length === 0) await say("All files are up to date.");
  if (changes.length > 0 || needsRestart || replace !== undefined)
    await say(isDryRun ? "Without --dry-run, this would:" : "Changes:");
  if (needsRestart && !isDryRun) await files.writeText(RESTART_DUE, "");
  for (const change of changes) {
    await say(`  ${change.text}`);
    if (!isDryRun) await change.apply();
  }
  if (needsRestart) await say("  enable gyre.service, and start or restart it");
  if (replace !== undefined)
    await say(`  ask the cluster to replace ${replace}, which must be down`);
  if (flags.peers !== undefined && !isDryRun) await printJoinToken(platform, plan);
  if (!hasSystemd) {
    await say(`${noSystemd}. Have your service manager run:\n  ${serveLine(machine, plan)}`);
  } else if (!isDryRun && replace !== undefined) {
    await say(await replaceMachine(platform, machine, plan, replace));
    await files.remove(RESTART_DUE);
  } else if (!isDryRun) {
    const action = needsRestart ? "restart" : "start";
    await say(await runNode(platform, machine, plan, isRenewal ? null : action));
  }
  // Last, where the list of changes does not hide them.
  const notes = [isRenewal ? null : idleCoresHint(plan.cores), certificateWarning(plan)];
  for (const note of notes) if (note !== null) await say(note);
}

/** Returns what is left to do. Without an action, the node is left as it is. @throws CliError, as followStart */
async function runNode(
  platform: Platform,
  machine: Machine,
  plan: Plan,
  action: "start" | "restart" | null,
): Promise<string> {
  if (action !== null) {
    await startService(machine, action);
    await platform.files.remove(RESTART_DUE);
  } else if ((await unitState(machine)) !== "active") {
    return "The node is stopped, and a renewal does not start it. To start it, run: gyre setup";
  }
  return nextSteps(await followStart(platform, machine, plan), plan);
}

/** Finds what would keep the node from starting while the present one still runs. @throws CliError */
async function checkCanStart(
  platform: Platform,
  machine: Machine,
  { config, cores: { before, after, running } }: Plan,
): Promise<void> {
  if (["inactive", "failed"].includes(await unitState(machine))) {
    await checkPortsFree(platform, config, after, []);
    return;
  }
  if (before === null) return;
  const held = listenersOf(config, running).map(({ address }) => address.port);
  await checkPortsFree(platform, config, after, held);
}

/** A renewal comes from a hook at any time, even during a restore, so it must not start or stop the node. */
async function onlyRenews(
  { files }: Platform,
  machine: Machine,
  flags: SetupFlags,
): Promise<boolean> {
  const others = [
    flags.peers,
    flags["join-token"],
    flags.region,
    flags.zone,
    flags.machine,
    flags.cores,
    flags.address,
    flags.replace,
  ];
  if (flags["https-cert"] === undefined || others.some((flag) => flag !== undefined)) return false;
  if ((await files.sizeBytes(HTTPS_DROP_IN)) === undefined) return false;
  const isInterrupted = (await files.sizeBytes(RESTART_DUE)) !== undefined;
  if (isInterrupted && (await unitState(machine)) === "active") return false;
  return (await programChanges(machine, true)).length === 0;
}

export async function printJoinToken(platform: Platform, plan: Plan): Promise<void> {
  const token = formatJoinToken(platform.crypto, joinTokenOf(plan));
  await platform.stderr.write(
    "The join token, on standard output, contains the cluster secret. Keep it out of logs.\n",
  );
  await platform.stdout.write(`${token}\n`);
}

function summaryOf({ config: { node } }: Plan): string {
  const machine = node.machine === undefined ? "" : `, machine ${node.machine}`;
  // Without the scheme, which is `http` also where peers use TLS.
  const { host } = new URL(node.peerUrl);
  return `Node ${host} in region ${node.region}, zone ${node.zone}${machine}.`;
}

function certificateWarning({ config: { node }, certificate }: Plan): string | null {
  if (certificate === null || certificate.url !== null) return null;
  return (
    `Warning: the certificate is for ${certificate.names}, so clients will refuse it at ${node.url}. ` +
    `Give this machine's certificate, or set GYRE_ADVERTISE in ${OPTIONS_FILE} to an address that it is valid for.`
  );
}

function serveLine({ program }: Machine, { environment }: Plan): string {
  const variables = Object.entries(environment).map(([name, value]) => `${name}=${value}`);
  const command = program.kind === "executable" ? [EXECUTABLE] : program.command;
  return shellLine(["env", ...variables, ...command, "serve"]);
}
