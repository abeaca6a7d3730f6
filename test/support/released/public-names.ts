/**
 * Lists the names that programs and operators rely on, one per line, each starting with its kind. The same code lists them for a
 * release and for today's program.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { loadAll } from "../../../src/cli/catalog.ts";
import type { Command } from "../../../src/cli/kit/command.ts";
import type { Platform } from "../../../src/program/platform/platform.ts";
import { gyreCommand } from "../harness/dev-cluster.ts";
import { COMMITS, PREVIOUS_RELEASE } from "../harness/versions.ts";
import { namesOfCluster } from "./cluster-names.ts";
import { namesInSources } from "./source-names.ts";

export interface Program {
  /** The directory of its sources, with a trailing slash. */
  readonly root: string;
  readonly loadCommands: typeof loadAll;
  readonly configKeys: readonly string[];
  readonly environmentName: (key: string) => string;
}

/** Sorted, without duplicates. */
export async function publicNames(program: Program): Promise<string[]> {
  const { root, configKeys, environmentName } = program;
  // A command uses its platform only when it runs.
  const catalog = await program.loadCommands({} as Platform);
  const commands = catalog.flatMap((each) => ("commands" in each ? each.commands : [each]));
  const names = [
    ...commands.flatMap(namesOfCommand),
    ...configKeys.flatMap((key) => [`config ${key}`, `environment ${environmentName(key)}`]),
    ...namesInSources(root, entriesOfPackage(root)),
    ...(await namesOfCluster(gyreCommand("bun", root))),
  ];
  return [...new Set(names)].toSorted();
}

function namesOfCommand({ name, args }: Command): string[] {
  const flags = Object.entries(args).flatMap(([flag, arg]) => {
    if (arg.type === "positional") return [];
    const aliases = "alias" in arg ? [arg.alias ?? []].flat() : [];
    const values = "options" in arg ? (arg.options ?? []) : [];
    return [`--${flag}`, ...aliases.map((a) => `-${a}`), ...values.map((v) => `--${flag}=${v}`)];
  });
  return [`command ${name}`, ...flags.map((flag) => `command ${name} ${flag}`)];
}

/** The source file of each import path, such as `gyre/client`. */
function entriesOfPackage(root: string): Record<string, string> {
  const { name, exports } = JSON.parse(readFileSync(`${root}package.json`, "utf8")) as {
    name: string;
    exports: Record<string, { default?: string }>;
  };
  return Object.fromEntries(
    Object.entries(exports).flatMap(([path, { default: built }]) =>
      built === undefined
        ? []
        : [[name + path.slice(1), built.replace(/^\.\/dist\/(.*)\.js$/, "$1.ts")]],
    ),
  );
}

export const NAMES_FILE = `${COMMITS[PREVIOUS_RELEASE]}.names.txt`;
const NAMES_PATH = join(import.meta.dirname, "../../fixtures/released", NAMES_FILE);

/** The names of the previous release. */
export function readReleasedNames(): string[] {
  return readFileSync(NAMES_PATH, "utf8").trimEnd().split("\n");
}

export function writeReleasedNames(names: readonly string[]): void {
  writeFileSync(NAMES_PATH, `${names.join("\n")}\n`);
}
