/** Starts the node under systemd, and follows it until it is ready or waits for other machines. */
import type { ServeConfig } from "../../config/config.ts";
import { isWildcard, urlOf } from "../../config/config-values.ts";
import { sleep } from "../../env/worker.ts";
import { shellLine } from "../kit/command-line.ts";
import { CliError, EXIT } from "../kit/errors.ts";
import type { Machine } from "../kit/machine.ts";
import type { Platform } from "../kit/platform.ts";

/** The units name their credentials with `%d`, which is new in this version. */
const SYSTEMD_VERSION_MIN = 251;
/** After this time the command ends with the node's reason, and the node keeps trying. */
const START_TIMEOUT_MS = 60_000;
const REQUEST_TIMEOUT_MS = 2_000;
const POLL_MS = 250;

/** Reasons of `/readyz` that only the operator can mend. */
const MISCONFIGURED = /secret|TLS|another list|another cluster|same node|not as a node|--founders/;
/** The normal state until the last founder has been set up. */
const FOUNDER_ABSENT = /^waiting for founders: .*(?:cannot be reached|does not respond)/;
const NOT_ADMITTED = "not in the layout yet";

export type Started =
  | { readonly kind: "ready" | "joining" }
  | { readonly kind: "waiting"; readonly reason: string };

/** Why the units cannot be used here, or null. */
export async function systemdFault(machine: Machine): Promise<string | null> {
  if ((await machine.realPath("/run/systemd/system")) === undefined)
    return "This machine does not run systemd";
  const { output } = await machine.run(["systemctl", "--version"]);
  const version = Number(/^systemd (\d+)/.exec(output)?.[1]);
  return version < SYSTEMD_VERSION_MIN
    ? `The unit needs systemd ${SYSTEMD_VERSION_MIN}, and this machine has ${version}`
    : null;
}

export async function runOrFail(machine: Machine, command: readonly string[]): Promise<void> {
  const { isOk, output } = await machine.run(command);
  if (!isOk) throw new CliError(`Cannot run ${shellLine(command)}: ${output}`);
}

async function unitState(machine: Machine): Promise<string> {
  return (await machine.run(["systemctl", "is-active", "gyre"])).output;
}

/** Another node on these ports would otherwise pass for the new one. @throws CliError */
export async function checkPortsFree(
  platform: Platform,
  machine: Machine,
  { listen, peerListen, healthListen, https }: ServeConfig,
): Promise<void> {
  if (!["inactive", "failed"].includes(await unitState(machine))) return;
  for (const address of [listen, peerListen, healthListen, https?.listen]) {
    if (!address || (await platform.isPortFree(address.host, address.port))) continue;
    throw new CliError(
      `Cannot listen on port ${address.port} of ${address.host}: another program uses it, or this machine lacks that address`,
    );
  }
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

async function stopped(machine: Machine, why: string): Promise<CliError> {
  const command = ["journalctl", "--unit", "gyre", "--lines", "10", "--output", "cat"];
  const { output } = await machine.run(command);
  return new CliError(
    `The node did not start: ${why}. The end of its log:\n${output}\nCorrect that, and run this command again`,
  );
}

/** @throws CliError if the node exits, does not fit its peers, or is not ready in time. */
export async function followStart(
  platform: Platform,
  machine: Machine,
  { listen, peerListen, node }: ServeConfig,
): Promise<Started> {
  const { clock } = platform;
  const { host, port } = listen ?? peerListen;
  const url = urlOf({ host: isWildcard(host) ? "127.0.0.1" : host, port });
  const isFounder = node.founders?.includes(node.peerUrl) === true;
  const endMs = clock.monotonicMs() + START_TIMEOUT_MS;
  for (;;) {
    const reason = await whyNotReady(platform, url);
    if (reason === null) return { kind: "ready" };
    if (reason === undefined) {
      const state = await unitState(machine);
      if (state !== "active") throw await stopped(machine, `its unit is ${state}`);
    } else if (MISCONFIGURED.test(reason)) {
      throw new CliError(
        `The node runs, but is not ready: ${reason}. Use --peers on one machine only, and its newest ` +
          "join token on all others. The node keeps trying, and this command can be run again",
      );
    } else if (FOUNDER_ABSENT.test(reason)) return { kind: "waiting", reason };
    else if (reason === NOT_ADMITTED && !isFounder) return { kind: "joining" };
    if (clock.monotonicMs() >= endMs) {
      throw new CliError(
        `The node runs, but is not ready after ${START_TIMEOUT_MS / 1000} s: ${reason ?? `${url} does not respond`}. ` +
          "It keeps trying. See: journalctl --unit gyre",
        { exitCode: EXIT.notReached },
      );
    }
    await sleep(clock, POLL_MS);
  }
}

/** Null if the node is ready, and undefined if it does not respond. */
async function whyNotReady(platform: Platform, url: string): Promise<string | null | undefined> {
  const abort = new AbortController();
  const timer = platform.clock.after(REQUEST_TIMEOUT_MS, () => abort.abort());
  try {
    const response = await platform.fetch(`${url}/readyz`, { signal: abort.signal });
    const body = await response.text();
    return response.ok ? null : String(JSON.parse(body).detail);
  } catch {
    // It does not listen yet, or has exited. The caller asks systemd which.
    return undefined;
  } finally {
    timer.cancel();
  }
}
