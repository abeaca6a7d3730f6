/**
 * Reads the operator's drop-ins as systemd.unit(5) and systemd.exec(5) define them. `systemctl show` cannot serve:
 * it knows nothing before the unit is installed and loaded, and all checks come before the first change.
 */
import { environmentName, flagName, SERVE_OPTION_KEYS } from "../config/config-options.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { readVariables, type Variables } from "./options-file.ts";
import { OWN_DROP_INS, UNIT_DIRECTORY, type UnitName } from "./paths.ts";

/** A file in a later directory replaces one of the same name in an earlier one. */
const SEARCH_PATH = [
  "/lib/systemd/system",
  "/usr/lib/systemd/system",
  "/usr/local/lib/systemd/system",
  "/run/systemd/system",
  UNIT_DIRECTORY,
];

export interface Setting {
  readonly name: string;
  readonly value: string;
  /** The file that has it. */
  readonly path: string;
}

/** In the order in which they apply, without the drop-ins that `gyre setup` installs. */
export async function readDropIns(
  files: CliFiles,
  unit: UnitName,
  hostName: string,
): Promise<readonly Setting[]> {
  const paths = new Map<string, string>();
  for (const folder of ["service.d", `${unit}.service.d`]) {
    for (const directory of SEARCH_PATH.map((root) => `${root}/${folder}`)) {
      for (const { name } of await files.list(directory)) paths.set(name, `${directory}/${name}`);
    }
  }
  const specifiers: Variables = {
    "%": "%",
    S: "/var/lib",
    E: "/etc",
    t: "/run",
    d: `/run/credentials/${unit}.service`,
    n: `${unit}.service`,
    N: unit,
    i: "",
    p: unit,
    H: hostName,
    l: hostName.replace(/\..*/, ""),
  };
  const settings: Setting[] = [];
  for (const [file, path] of [...paths].sort(([a], [b]) => (a < b ? -1 : 1))) {
    if (!file.endsWith(".conf") || OWN_DROP_INS.includes(path)) continue;
    const text = ((await files.readLossyText(path)) ?? "")
      .replaceAll("\r\n", "\n")
      .replaceAll(/^[ \t]*[#;].*\n?/gm, "")
      .replaceAll("\\\n", " ")
      .replaceAll(/%(.)/g, (all, letter: string) => specifiers[letter] ?? all);
    for (const [, name = "", value = ""] of text.matchAll(/^\s*(\w+)[ \t]*=(.*)/gm))
      settings.push({ name, value: value.trim(), path });
  }
  return settings;
}

/** The values since the last empty one, which resets a list. */
export function valuesOf(settings: readonly Setting[], key: string): readonly string[] {
  const values = settings.filter(({ name }) => name === key).map(({ value }) => value);
  return values.slice(values.lastIndexOf("") + 1);
}

function wordsOf(settings: readonly Setting[], key: string): readonly string[] {
  return valuesOf(settings, key)
    .flatMap((value) => value.match(/(?:"[^"]*"|'[^']*'|\S)+/g) ?? [])
    .map((word) => word.replaceAll(/"([^"]*)"|'([^']*)'/g, "$1$2"));
}

/**
 * The variables that the service runs with. Flags in its command count as variables.
 * @param ofUnit those of the unit's own `Environment=`
 * @param ownFile the unit's own `EnvironmentFile=`, which need not be written yet
 */
export async function environmentOf(
  files: CliFiles,
  settings: readonly Setting[],
  ofUnit: Variables,
  ownFile: { readonly path: string; readonly variables: Variables },
): Promise<Variables> {
  const isReset = (key: string) => settings.some(({ name, value }) => name === key && value === "");
  const variables: Record<string, string> = {
    ...(!isReset("Environment") && ofUnit),
    ...readVariables(wordsOf(settings, "Environment").join("\n")),
    ...(!isReset("EnvironmentFile") && ownFile.variables),
  };
  for (const path of valuesOf(settings, "EnvironmentFile").map((each) => each.replace(/^-/, ""))) {
    const text = (await files.readLossyText(path)) ?? "";
    Object.assign(variables, path === ownFile.path ? ownFile.variables : readVariables(text));
  }
  for (const name of wordsOf(settings, "UnsetEnvironment")) delete variables[name];
  const command = wordsOf(settings, "ExecStart")
    .map((word) => word.replaceAll(/\$\{?(\w+)\}?/g, (_, name: string) => variables[name] ?? ""))
    .flatMap((word) => /^(--[\w-]+)=(.*)/.exec(word)?.slice(1) ?? word);
  for (const key of [...SERVE_OPTION_KEYS, "config"]) {
    const at = command.lastIndexOf(`--${flagName(key)}`);
    const value = command[at + 1] ?? "--";
    if (at !== -1) variables[environmentName(key)] = value.startsWith("--") ? "true" : value;
  }
  return variables;
}
