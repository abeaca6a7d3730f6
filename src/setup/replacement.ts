/**
 * `gyre setup --replace`: starts the node with the `--replace` of `gyre serve`, which the cluster grants only for a
 * machine that is down. A refused node would keep asking, and take the place of a live machine during its next reboot.
 * So the request lasts only as long as this command (docs/decisions/0119-recovery-in-one-step.md).
 */
import { NOT_ADMITTED, NOT_IN_LAYOUT } from "../core/text/admission-text.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { CliError, usageError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { Platform } from "../program/platform/platform.ts";
import { optionChanges } from "./changes.ts";
import { localUrl } from "./cores.ts";
import { followStart, observingFlags, whyNotReady } from "./follow-start.ts";
import { withoutVariable, withVariables } from "./options-file.ts";
import type { Plan } from "./plan.ts";
import { runOrFail, startService } from "./service.ts";

const VARIABLE = "GYRE_REPLACE";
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
  const reason = await whyNotReady(platform, localUrl(plan.config));
  if (reason === undefined || OUTSIDE.test(reason ?? "") || SEARCHING.test(reason ?? "")) return;
  const state = reason === null ? "is a member already" : `may be a member already (${reason})`;
  throw new CliError(
    `This machine's node ${state}, and --replace is for a new one. Nothing was changed. ${handOver(plan, old)}`,
  );
}

/** Returns what is left to do. @throws CliError unless the node has become ready. It is then stopped. */
export async function replaceMachine(
  platform: Platform,
  machine: Machine,
  plan: Plan,
  old: string,
): Promise<string> {
  const writeOptions = async (options: string): Promise<void> => {
    for (const change of await optionChanges(platform.files, machine, { options }))
      await change.apply();
  };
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
    await writeOptions(withVariables(plan.options, { [VARIABLE]: old }));
    await startService(machine, "restart");
    await followStart(platform, machine, plan, { onReason });
  } catch (error) {
    throw await withdraw(machine, error);
  } finally {
    // Also after a success: a later start on an empty disk would repeat the request.
    await writeOptions(withoutVariable(plan.options, VARIABLE)).finally(forget);
  }
  return isNew
    ? `The node has replaced ${old}, and now receives its data from the other machines. To follow that:\n  gyre status ${observingFlags(plan)}`
    : `The node is ready, but seems to have been a member before, and --replace is for a new one. ${handOver(plan, old)}`;
}

/** Returns the error to report. The unit is disabled too, because after a reboot it would join as a further machine. */
async function withdraw(machine: Machine, error: unknown): Promise<unknown> {
  await runOrFail(machine, ["systemctl", "disable", "--now", "gyre"]);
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
