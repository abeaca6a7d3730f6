/**
 * `gyre setup --replace`: starts the node with the `--replace` of `gyre serve`, which the cluster grants only for a
 * machine that is down. A refused node would keep asking, and take the place of a live machine during its next reboot.
 * So this command withdraws the request, and systemd does if the command is killed
 * (docs/internals/deployment.md#replacing-a-machine-takes-one-step).
 */
import { NOT_ADMITTED, NOT_IN_LAYOUT } from "../core/text/admission-text.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { CliError, usageError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles, Platform } from "../program/platform/platform.ts";
import type { Change } from "./change.ts";
import { localUrl } from "./cores.ts";
import { followStart, observingFlags, whyNotReady } from "./follow-start.ts";
import { OPTIONS_FILE, REPLACE_DROP_IN } from "./paths.ts";
import type { Plan } from "./plan.ts";
import { runOrFail, startService } from "./service.ts";

const VARIABLE = "GYRE_REPLACE";
/** Longer than `followStart` waits. */
const REQUEST_SECONDS = 240;
/** Reasons of `/readyz` of a node that has found the cluster, and is no member. */
const OUTSIDE = new RegExp(`^(?:${NOT_IN_LAYOUT}|${NOT_ADMITTED})`);
/** Those of a node that has yet to find it. */
const SEARCHING = /^(?:no layout yet|waiting for founders)/;

/** A running member must not be restarted or stopped. `noSystemd` is from `systemdFault`. @throws CliError */
export async function checkCanReplace(
  platform: Platform,
  plan: Plan,
  old: string,
  noSystemd: string | null,
): Promise<void> {
  if (noSystemd !== null) {
    throw usageError(
      `${noSystemd}, so setup cannot start the replacement. Leave out --replace, and add it to the command that setup prints`,
    );
  }
  if (plan.environment[VARIABLE] !== undefined) {
    throw new CliError(
      `Cannot use --replace, because ${OPTIONS_FILE} or a drop-in sets ${VARIABLE}. Remove that setting, and run this again`,
    );
  }
  // The node of a killed setup may have joined, and still needs its time limit lifted.
  if (await isRequestLeft(platform.files)) return;
  const reason = await whyNotReady(platform, localUrl(plan.config));
  if (reason === undefined || OUTSIDE.test(reason ?? "") || SEARCHING.test(reason ?? "")) return;
  const state = reason === null ? "is a member already" : `may be a member already (${reason})`;
  throw new CliError(
    `This machine's node ${state}, and --replace is for a new one. Nothing was changed. ${handOver(plan, old)}`,
  );
}

/** Ends the request of a setup that was killed. The node stops first, because it would keep asking without a limit. */
export async function leftRequestChanges(files: CliFiles, machine: Machine): Promise<Change[]> {
  if (!(await isRequestLeft(files))) return [];
  const apply = async (): Promise<void> => {
    await runOrFail(machine, ["systemctl", "stop", "gyre"]);
    await removeRequest(files, machine);
  };
  return [{ text: `stop the node, and remove ${REPLACE_DROP_IN}`, needsRestart: true, apply }];
}

async function isRequestLeft(files: CliFiles): Promise<boolean> {
  return (await files.sizeBytes(REPLACE_DROP_IN)) !== undefined;
}

function requestFor(old: string): string {
  return `# From \`gyre setup --replace\`, which removes this file. If that command was killed, run it again.
[Service]
Environment=${VARIABLE}=${old.replaceAll("%", "%%")}
RuntimeMaxSec=${REQUEST_SECONDS}
Restart=no
`;
}

/** The reload also lifts the time limit of a running node. */
async function removeRequest(files: CliFiles, machine: Machine): Promise<void> {
  await files.remove(REPLACE_DROP_IN);
  await runOrFail(machine, ["systemctl", "daemon-reload"]);
}

/** Returns what is left to do. @throws CliError unless the node has become ready. It is then stopped. */
export async function replaceMachine(
  platform: Platform,
  machine: Machine,
  plan: Plan,
  old: string,
): Promise<string> {
  // A directory with a node may be a member's, which ignores the request.
  let isNew = plan.cores.before === null;
  let isInterrupted = false;
  const onReason = (reason: string | undefined): void => {
    isNew ||= OUTSIDE.test(reason ?? "");
    if (isInterrupted) throw new CliError("Interrupted before the node had joined");
  };
  const forget = platform.onStopSignal(() => {
    isInterrupted = true;
  });
  try {
    await machine.install({ path: REPLACE_DROP_IN, content: requestFor(old), mode: 0o644 });
    await startService(machine, "restart");
    await followStart(platform, machine, plan, { onReason });
  } catch (error) {
    throw await withdraw(platform.files, machine, error);
  } finally {
    forget();
  }
  await removeRequest(platform.files, machine);
  return isNew
    ? `The node has replaced ${old}, and now receives its data from the other machines. To follow that:\n  gyre status ${observingFlags(plan)}`
    : `The node is ready, but seems to have been a member before, and --replace is for a new one. ${handOver(plan, old)}`;
}

/** Returns the error to report. The unit is disabled too, because after a reboot it would join as a further machine. */
async function withdraw(files: CliFiles, machine: Machine, error: unknown): Promise<unknown> {
  await runOrFail(machine, ["systemctl", "disable", "--now", "gyre"]);
  await removeRequest(files, machine);
  if (!(error instanceof CliError)) return error;
  return new CliError(
    `${error.message}\nSetup has stopped the node, so that it replaces nothing later. Run this again to retry, ` +
      "or without --replace to start the node and use `gyre cluster replace`",
    { cause: error, exitCode: error.exitCode },
  );
}

function handOver({ config }: Plan, old: string): string {
  const own = new URL(config.node.peerUrl).hostname;
  return `If the lost machine is still in the cluster, run this with an admin token: gyre cluster replace ${shellWord(old)} ${shellWord(own)}`;
}
