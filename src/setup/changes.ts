/** Lists the changes that take a machine to a plan. None of them touches the data directory. */

import { CliError } from "../program/platform/errors.ts";
import type { InstalledFile, Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { shellLine } from "../program/remote/command-line.ts";
import { type Change, running, withoutRestart, writing, writingIfChanged } from "./change.ts";
import { readVariables } from "./options-file.ts";
import {
  CERT_FILE,
  CORES_DROP_IN,
  EXECUTABLE,
  HTTPS_DIRECTORY,
  HTTPS_DROP_IN,
  KEY_FILE,
  OPTIONS_FILE,
  UNIT_DIRECTORY,
} from "./paths.ts";
import type { Plan } from "./plan.ts";
import { UNITS } from "./units.ts";

/** Settings that a released unit had, and today's has not. */
const RETIRED_LINES = ["ProcSubset=pid"];

const HTTPS_GROUP = "gyre-https";
/** The unit's ProtectHome and PrivateTmp hide these from the node. */
const HIDDEN = /^\/(?:home|root|run\/user|tmp|var\/tmp)\//;

/** In an order that is safe to interrupt: no file refers to a later one. @throws CliError */
export async function changesFor(
  files: CliFiles,
  machine: Machine,
  plan: Plan,
  hasSystemd: boolean,
): Promise<readonly Change[]> {
  const content = plan.secrets.map((secret) => `${secret}\n`).join("");
  const secret = { path: plan.secretFile, content, mode: 0o600, isExclusive: true } as const;
  const unit = (name: keyof typeof UNITS, path = `${UNIT_DIRECTORY}/${name}`) =>
    hasSystemd ? unitChanges(files, machine, path, name) : [];
  return [
    ...(await programChanges(machine, hasSystemd)),
    ...(plan.isSecretNew ? [writing(machine, secret)] : []),
    ...(await certificateChanges(machine, plan, hasSystemd)),
    ...(plan.certificate === null ? [] : await unit("gyre-https.conf", HTTPS_DROP_IN)),
    ...(plan.cores.after === 0 ? [] : await unit("gyre-cores.conf", CORES_DROP_IN)),
    ...(await optionChanges(files, machine, plan)),
    ...(await unit("gyre.service")),
    ...(await unit("gyre-backup.service")).map(withoutRestart),
  ];
}

export async function programChanges(machine: Machine, hasSystemd: boolean): Promise<Change[]> {
  const { program } = machine;
  let content: InstalledFile["content"];
  if (program.kind === "executable") content = { copyOf: program.path };
  else {
    if (!hasSystemd) return [];
    const hidden = [program.root, ...program.command].find((path) => HIDDEN.test(path));
    if (hidden !== undefined) {
      throw new CliError(
        `Cannot run a service from ${hidden}, because the unit hides home and temporary directories. ` +
          "Use a released executable, or install the runtime and the package for the whole system (npm install --global)",
      );
    }
    // npm's own link, which it needs for its next upgrade.
    if ((await machine.realPath(EXECUTABLE))?.startsWith(program.root)) return [];
    content = `#!/bin/sh\nexec ${shellLine(program.command)} "$@"\n`;
  }
  return writingIfChanged(machine, EXECUTABLE, content, 0o755);
}

export async function certificateChanges(
  machine: Machine,
  { certificate }: Plan,
  hasSystemd: boolean,
): Promise<Change[]> {
  if (certificate === null) return [];
  const changes: Change[] = [];
  const group = hasSystemd ? { group: HTTPS_GROUP } : {};
  if (hasSystemd && !(await machine.run(["getent", "group", HTTPS_GROUP])).isOk) {
    changes.push(running(machine, ["groupadd", "--system", HTTPS_GROUP]));
  }
  const contents = { [CERT_FILE]: certificate.cert, [KEY_FILE]: certificate.key };
  for (const [path, content] of Object.entries(contents)) {
    const file = { path, content, mode: 0o640, ...group };
    if (await machine.isInstalled(file)) continue;
    const apply = async () => {
      await machine.installDirectory(HTTPS_DIRECTORY, { mode: 0o750, ...group });
      await machine.install(file);
    };
    // The node reloads these files.
    changes.push({ ...withoutRestart(writing(machine, file)), apply });
  }
  return changes;
}

async function optionChanges(files: CliFiles, machine: Machine, plan: Plan): Promise<Change[]> {
  const before = (await files.readText(OPTIONS_FILE)) ?? "";
  if (before === plan.options) return [];
  const present = readVariables(before);
  const lines = Object.entries(readVariables(plan.options))
    .filter(([name, value]) => present[name] !== value)
    .map(([name, value]) => `\n    ${name}=${value}`);
  const file = { path: OPTIONS_FILE, content: before, mode: 0o644 };
  // The operator may have hidden the file for lines of their own.
  const mode = before === "" || (await machine.isInstalled(file)) ? file.mode : 0o600;
  const change = writing(machine, { ...file, content: plan.options, mode });
  return [{ ...change, text: change.text + lines.join("") }];
}

export async function unitChanges(
  files: CliFiles,
  machine: Machine,
  path: string,
  name: keyof typeof UNITS,
): Promise<Change[]> {
  const before = await files.readText(path);
  const content = UNITS[name];
  if (before === content) return [];
  const change = writing(machine, { path, content, mode: 0o644 });
  if (before === undefined) return [change];
  refuseEdits(path, before, content);
  // The operator may have removed lines, or added comments. systemd ignores a file with this ending.
  const copy = writing(machine, { path: `${path}.old`, content: before, mode: 0o600 });
  return [{ ...copy, text: `keep the previous file as ${path}.old` }, change];
}

/**
 * Without a setting such as GYRE_DATA, the node would start on an empty directory. Today's units have every line of
 * those of earlier versions, which wrote `%d` for the credentials, except RETIRED_LINES. So any other line is the
 * operator's.
 * @throws CliError
 */
function refuseEdits(path: string, before: string, content: string): void {
  const linesOf = (unit: string): string[] => unit.split("\n").map((line) => line.trim());
  const known = new Set([...linesOf(content), ...RETIRED_LINES]);
  const numbers = linesOf(before.replaceAll("%d/", "/run/credentials/%n/")).flatMap(
    (line, index) => (known.has(line) || /^(?:[#;]|$)/.test(line) ? [] : [index + 1]),
  );
  if (numbers.length === 0) return;
  // The lines themselves may hold secrets.
  throw new CliError(
    `Cannot replace ${path}: it has settings of your own, in line ${numbers.join(", ")}. ` +
      "Move them to a drop-in (systemctl edit), and run this again. Nothing was changed",
  );
}
