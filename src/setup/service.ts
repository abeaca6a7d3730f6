/** Starts the node under systemd. */
import type { ServeConfig } from "../config/config.ts";
import { type MachineListener, machineListeners } from "../config/config-members.ts";
import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles, Platform } from "../program/platform/platform.ts";
import { shellLine } from "../program/remote/command-line.ts";
import { readVariables } from "./options-file.ts";
import { DATA_DIRECTORY, OPTIONS_FILE, UNIT_DIRECTORY } from "./paths.ts";

/** That of Ubuntu 22.04. */
const SYSTEMD_VERSION_MIN = 249;
/** Below this version, an installed node may run from a service of the operator's, beside which ours would start. */
const SYSTEMD_VERSION_WITHOUT_OWN_SERVICES = 251;

/** Why the units cannot be used here, or null. */
export async function systemdFault(files: CliFiles, machine: Machine): Promise<string | null> {
  if ((await machine.realPath("/run/systemd/system")) === undefined)
    return "This machine does not run systemd";
  const { output } = await machine.run(["systemctl", "--version"]);
  const version = Number(/^systemd (\d+)/.exec(output)?.[1]);
  if (version < SYSTEMD_VERSION_MIN)
    return `The unit needs systemd ${SYSTEMD_VERSION_MIN}, and this machine has ${version}`;
  return version < SYSTEMD_VERSION_WITHOUT_OWN_SERVICES && (await hasOwnService(files))
    ? "The node has a service of your own (to switch, see docs/reference/systemd.md#a-service-of-your-own)"
    : null;
}

async function hasOwnService(files: CliFiles): Promise<boolean> {
  const options = await files.readText(OPTIONS_FILE);
  const unit = await files.readText(`${UNIT_DIRECTORY}/gyre.service`);
  if (options === undefined || unit?.includes("\nDynamicUser=")) return false;
  const data = readVariables(options)["GYRE_DATA"] ?? DATA_DIRECTORY;
  return unit !== undefined || (await files.sizeBytes(`${data}/identity.json`)) !== undefined;
}

export async function runOrFail(machine: Machine, command: readonly string[]): Promise<void> {
  const { isOk, output } = await machine.run(command);
  if (!isOk) throw new CliError(`Cannot run ${shellLine(command)}: ${output}`);
}

export async function unitState(machine: Machine): Promise<string> {
  return (await machine.run(["systemctl", "is-active", "gyre"])).output;
}

/** Another node on these ports would otherwise pass for the new one. @throws CliError */
export async function checkPortsFree(
  platform: Platform,
  config: ServeConfig,
  members: number,
  held: readonly number[],
): Promise<void> {
  for (const { address, member } of listenersOf(config, members)) {
    if (held.includes(address.port) || (await platform.isPortFree(address.host, address.port)))
      continue;
    const ofMember = member !== null && members > 0;
    throw new CliError(
      `Cannot listen on port ${address.port} of ${address.host}${ofMember ? `, for member ${member}` : ""}: ` +
        "another program uses it, or this machine lacks that address" +
        (ofMember ? `. GYRE_MEMBER_PORT_STEP in ${OPTIONS_FILE} moves the members' ports` : ""),
    );
  }
}

/** With 0 members, those of a single node. */
export function listenersOf(config: ServeConfig, members: number): MachineListener[] {
  if (members > 0) return machineListeners(config, members);
  return machineListeners(config, 1).filter(
    ({ flag, member }) => member === null || flag === "peer-listen",
  );
}

/** `start` leaves a running node alone. @throws CliError */
export async function startService(machine: Machine, verb: "start" | "restart"): Promise<void> {
  await runOrFail(machine, ["systemctl", "daemon-reload"]);
  await runOrFail(machine, ["systemctl", "enable", "gyre"]);
  // Earlier failures count towards systemd's limit of starts. This fails if the unit was never loaded.
  await machine.run(["systemctl", "reset-failed", "gyre"]);
  const { isOk, output } = await machine.run(["systemctl", verb, "gyre"]);
  if (!isOk) throw await stopped(machine, output);
}

export async function stopped(machine: Machine, why: string): Promise<CliError> {
  const command = ["journalctl", "--unit", "gyre", "--lines", "10", "--output", "cat"];
  const { output } = await machine.run(command);
  return new CliError(
    `The node did not start: ${why}. The end of its log:\n${output}\nCorrect that, and run this command again`,
  );
}
