/** Follows a started node until it is ready or waits for other machines, and says what to do next. */
import {
  ADMISSION_DUE,
  AWAITS_ORDER,
  HAS_MEMBER_ADDRESS,
  NOT_ADMITTED,
  NOT_IN_LAYOUT,
} from "../core/text/admission-text.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { sleep } from "../env/worker.ts";
import { CliError, EXIT } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { Platform } from "../program/platform/platform.ts";
import { DEFAULT_URL } from "../program/remote/connection.ts";
import { localUrl, stepsAfterChange } from "./cores.ts";
import type { Plan } from "./plan.ts";
import { listenersOf, stopped, unitState } from "./service.ts";

/** After this time the command ends with the node's reason, and the node keeps trying. */
const START_TIMEOUT_MS = 60_000;
/** Members admit a node within two minutes, also if none has confirmed that nothing blocks it. */
const ADMISSION_TIMEOUT_MS = 150_000;
const REQUEST_TIMEOUT_MS = 2_000;
const POLL_MS = 250;
/** An obstacle must last this long, because members need some seconds to notice that one of them is gone or back. */
const OBSTACLE_MS = 12_000;

/** Reasons of `/readyz` that only the operator can mend. */
const MISCONFIGURED =
  /secret|TLS|another list|another cluster|same node|not as a node|(?:without|lacks|correct --join or) --founders/;
/** The normal state until the last founder has been set up. */
const FOUNDER_ABSENT = /^waiting for founders: .*(?:cannot be reached|does not respond)/;
/** These name their own remedy. */
const BLOCKED = new RegExp(
  `^${NOT_ADMITTED}|refuses this node|has this node's id|was removed|empty their data`,
);

type Started =
  | { readonly kind: "ready" | "joining" | "held" }
  | { readonly kind: "waiting"; readonly reason: string };

/** The caller stops a replacement that fails, so it is followed until it is a member. */
interface Replacing {
  /** Gets each result of `whyNotReady` but the last. It may throw, to give up. */
  onReason(reason: string | undefined): void;
}

/** @throws CliError if the node exits, does not fit its peers, is not admitted, or is not ready in time. */
export async function followStart(
  platform: Platform,
  machine: Machine,
  plan: Plan,
  replacing?: Replacing,
): Promise<Started> {
  const { clock } = platform;
  const url = localUrl(plan.config);
  const startMs = clock.monotonicMs();
  const goesOn = (text: string): string => (replacing === undefined ? text : "");
  let unblockedMs = clock.monotonicMs();
  for (;;) {
    const reason = await whyNotReady(platform, url);
    if (reason === null) return { kind: "ready" };
    replacing?.onReason(reason);
    const started = replacing === undefined ? startedBy(reason ?? "") : null;
    if (started !== null) return started;
    const isBlocked = BLOCKED.test(reason ?? "");
    if (!isBlocked) unblockedMs = clock.monotonicMs();
    if (reason === undefined) {
      const state = await unitState(machine);
      if (state !== "active") throw await stopped(machine, `its unit is ${state}`);
    } else if (isBlocked) {
      if (clock.monotonicMs() - unblockedMs >= OBSTACLE_MS) {
        throw new CliError(
          `The node runs, but the cluster does not admit it: ${reason.replace(NOT_ADMITTED, "")}` +
            goesOn(whileNotAdmitted(reason, plan)),
        );
      }
    } else if (MISCONFIGURED.test(reason)) {
      throw new CliError(
        `The node runs, but is not ready: ${reason}. Use --peers on one machine only, and its newest ` +
          `join token on all others${goesOn(". The node keeps trying, and this command can be run again")}`,
      );
    }
    const timeoutMs = reason === NOT_IN_LAYOUT ? ADMISSION_TIMEOUT_MS : START_TIMEOUT_MS;
    if (clock.monotonicMs() - startMs >= timeoutMs) {
      throw new CliError(
        `The node runs, but is not ready after ${timeoutMs / 1000} s: ${reason ?? `${url} does not respond`}. ` +
          `${goesOn("It keeps trying. ")}See: journalctl --unit gyre`,
        { exitCode: EXIT.notReached },
      );
    }
    await sleep(clock, POLL_MS);
  }
}

/** Null unless the node needs nothing more on this machine. */
function startedBy(reason: string): Started | null {
  if (reason === ADMISSION_DUE) return { kind: "joining" };
  if (reason === NOT_ADMITTED + AWAITS_ORDER) return { kind: "held" };
  const isFault = BLOCKED.test(reason) || MISCONFIGURED.test(reason);
  return !isFault && FOUNDER_ABSENT.test(reason) ? { kind: "waiting", reason } : null;
}

function whileNotAdmitted(reason: string, { config, secretFile }: Plan): string {
  const own = shellWord(new URL(config.node.peerUrl).hostname);
  const replace = reason.includes(HAS_MEMBER_ADDRESS)
    ? `\nOr let setup replace that member's machine: gyre setup --replace ${own}`
    : "";
  return `${replace}\nThe node keeps asking. To see whether it has joined: gyre status --cluster-secret-file ${shellWord(secretFile)}`;
}

/** Null if the node is ready, and undefined if it does not respond. */
export async function whyNotReady(
  platform: Platform,
  url: string,
): Promise<string | null | undefined> {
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

/** Sets up a further machine like this one. */
function joinCommand({ config, cores }: Plan): string {
  return [
    "./gyre setup --join-token -",
    ...(cores.after === 0 ? [] : [`--cores ${cores.after}`]),
    ...(config.https === null ? [] : ["--https-cert FILE --https-key FILE"]),
  ].join(" ");
}

function urlFlag({ config }: Plan): string {
  const url = localUrl(config);
  return url === DEFAULT_URL ? "" : ` --url ${shellWord(url)}`;
}

/** With these, a command on this machine reaches its node without a token. */
export function observingFlags(plan: Plan): string {
  return `--cluster-secret-file ${shellWord(plan.secretFile)}${urlFlag(plan)}`;
}

export function nextSteps(started: Started, plan: Plan): string {
  const { config, cores, secretFile } = plan;
  const at = urlFlag(plan);
  const secretFlag = `--cluster-secret-file ${shellWord(secretFile)}`;
  const secret = observingFlags(plan);
  const change = stepsAfterChange(cores, (words) => `gyre ${words}${at}`, secretFlag);
  if (change !== null && started.kind === "ready") return `The node is ready. ${change}`;
  const peerPorts = listenersOf(config, cores.after)
    .filter(({ flag }) => flag === "peer-listen")
    .map(({ address }) => address.port);
  const ports =
    peerPorts.length > 1 ? `the ports ${peerPorts.join(", ")} are` : `port ${peerPorts[0]} is`;
  switch (started.kind) {
    case "waiting":
      return [
        `The node runs, and is ${started.reason}`,
        "On each of those machines, run this, and give it the join token:",
        `  ${joinCommand(plan)}`,
        `If one is set up already, check its address, and that ${ports} open between the machines.`,
      ].join("\n");
    case "held":
      return `The node has found the cluster. ${AWAITS_ORDER}`;
    case "joining":
      return `The node has found the cluster, which admits it within two minutes. To see that:\n  gyre status ${secret}`;
    case "ready":
      return [
        readyText(plan),
        ...(cores.before === null
          ? [
              "If the cluster has no access token yet, create one, and then see what is left to do:",
              `  gyre token create operator --allow admin ${secret}`,
            ]
          : ["To see what is left to do:"]),
        `  gyre doctor ${secret}`,
      ].join("\n");
  }
}

function readyText({ config, certificate }: Plan): string {
  if (config.https === null)
    return "The node is ready. For HTTPS, run this again with --https-cert and --https-key.";
  if (certificate?.url === null) return "The node is ready.";
  return `The node is ready, and serves clients at ${certificate?.url ?? config.node.url}.`;
}
