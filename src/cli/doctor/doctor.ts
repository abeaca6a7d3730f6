/** `gyre doctor`: reads the state of a running cluster, and prints what is wrong or risky. It changes nothing. */

import { backupAgeMaxMs } from "../../core/base/backup-age.ts";
import { counted } from "../../core/base/counted.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import { observe } from "../../program/remote/admin-key.ts";
import { commandLineFor } from "../../program/remote/command-line.ts";
import { parseDuration } from "../../program/text/duration.ts";
import { printJson, terminalName } from "../../program/text/output.ts";
import { valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, OBSERVER_ARGS } from "../kit/flags.ts";
import { clusterFindings, uncheckedNotes } from "./cluster-checks.ts";
import { CHECKS, type Check, type Examined, type Finding } from "./finding.ts";
import { machineFindings } from "./machine-checks.ts";
import { httpsFindings, nodeFindings } from "./node-checks.ts";
import { placementFindings } from "./placement-checks.ts";
import { quotaFindings, readQuotaUsage, uncheckedQuotas } from "./quota-checks.ts";
import { readUnlessUnjoined } from "./unjoined-check.ts";

export const doctorCommand = makeCommand({
  name: "doctor",
  description: "Find what is wrong or risky in a cluster, and how to mend it",
  args: {
    "backup-within": valueFlag(
      "DURATION",
      "How old the last cluster backup may be (default: by its interval, or 26h)",
    ),
    ignore: valueFlag("CHECK,...", "Leave out these checks, for a risk that you have accepted"),
    ...OBSERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre doctor", "gyre doctor --backup-within 1h --ignore encryption --json"],
  run: async (args, platform) => {
    const ignored = parseChecks(args.ignore);
    const withinMs = parseDuration("--backup-within", args["backup-within"]);
    const report = async (all: Finding[], unchecked: string[], members: number) => {
      const findings = all
        .filter(({ check }) => !ignored.includes(check))
        .sort((a, b) => urgency(a) - urgency(b));
      if (args.json === true) await printJson(platform, { findings, unchecked });
      else await platform.stdout.write(render(findings, unchecked, members));
      return findings.some(({ severity }) => severity === "serious") ? EXIT.failed : EXIT.done;
    };
    const state = await observe(platform, args, async (client) => {
      const found = await readUnlessUnjoined(client);
      if ("check" in found) return found;
      const quotas = ignored.includes("quotas") ? [] : await readQuotaUsage(client, found);
      return { ...found, quotas };
    });
    if ("check" in state) return report([state], ["the cluster, until this node is ready"], 0);
    const examined: Examined = {
      ...state,
      nowMs: platform.clock.wallMs(),
      backupAgeMaxMs: withinMs ?? backupAgeMaxMs(state.cluster.backupIntervalMs),
      commandLine: commandLineFor(platform, args),
    };
    const checks = [
      clusterFindings,
      nodeFindings,
      httpsFindings,
      placementFindings,
      machineFindings,
      quotaFindings,
    ];
    const findings = checks.flatMap((find) => find(examined));
    const unchecked = [...uncheckedNotes(examined), ...uncheckedQuotas(examined)];
    return report(findings, unchecked, examined.members.length);
  },
});

/** @throws CliError (usage) */
function parseChecks(text: string | undefined): Check[] {
  return (text?.split(",") ?? []).map((name) => {
    const check = CHECKS.find((known) => known === name);
    if (check !== undefined) return check;
    throw usageError(`Cannot ignore ${JSON.stringify(name)}, want any of ${CHECKS.join(", ")}`);
  });
}

/** Lower is more urgent. */
function urgency({ severity, check }: Finding): number {
  return (severity === "serious" ? 0 : CHECKS.length) + CHECKS.indexOf(check);
}

/** The cluster does not tell how its nodes are started. */
const SERVE_NOTE = [
  "In gyre serve, ... stands for a node's other options. If you use gyre setup, those are in /etc/gyre/gyre.env,",
  "and docs/operations/production.md has the steps to add or replace a machine.",
  "",
];

function render(
  findings: readonly Finding[],
  unchecked: readonly string[],
  members: number,
): string {
  const serious = findings.filter(({ severity }) => severity === "serious").length;
  const summary =
    findings.length === 0
      ? "nothing to mend"
      : `${serious} serious, ${counted(findings.length - serious, "warning")}`;
  const lines = [
    ...findings.flatMap(({ severity, check, problem, advice, command }) => [
      `${severity.toUpperCase()} (${check}) ${problem}`,
      `  ${advice}`,
      `    ${command}`,
      "",
    ]),
    ...(findings.some(({ command }) => command.startsWith("gyre serve ")) ? SERVE_NOTE : []),
    ...unchecked.map((note) => `Not checked: ${note}`),
    `Examined ${counted(members, "member")}: ${summary}`,
  ];
  return lines.map((line) => `${terminalName(line)}\n`).join("");
}
