/** docs/reference/commands.md, from the definitions that the commands parse and `--help` shows. */
import { loadAll } from "../../../src/cli/catalog.ts";
import { type ArgDef, operandName } from "../../../src/cli/kit/arguments.ts";
import type { Command } from "../../../src/cli/kit/command.ts";
import type { Platform } from "../../../src/program/platform/platform.ts";
import { code, link, page, prose, table } from "./markdown.ts";

/** An operand or a flag, as Markdown. */
interface Argument {
  readonly label: string;
  readonly meaning: string;
}

/** Commands keep the platform for when they run. One that read it earlier could make the page differ by machine. */
const NO_PLATFORM = new Proxy({} as Platform, {
  get(_, name): never {
    throw new Error(`The definition of a command reads platform.${String(name)}`);
  },
});

export async function commandsPage(): Promise<string> {
  const entries = await loadAll(NO_PLATFORM);
  const commands = entries.flatMap((entry) => ("commands" in entry ? entry.commands : [entry]));
  const common = commonFlags(commands);
  return page("Commands and flags", "the definitions in `src/cli/`", [
    "Every command of `gyre`, with its operands and flags. `gyre <command> --help` prints the same, with examples.\n" +
      "[The command line](cli.md) has the exit codes, sample output, and the rules that this page leaves out.",
    table(
      ["command", "what it does"],
      commands.map(({ name, description }) => [link(code(name), name), prose(description)]),
    ),
    "## Common flags",
    "Each command says which of these it takes. All take `-h` or `--help`.",
    argumentTable(common),
    ...commands.flatMap((command) => commandSection(command, common)),
  ]);
}

/** The flags that most commands take with the same meaning. */
function commonFlags(commands: readonly Command[]): readonly Argument[] {
  const all = commands.flatMap(argumentsOf);
  const uses = Map.groupBy(all, ({ label, meaning }) => `${label} ${meaning}`);
  return [...uses.values()]
    .filter((same) => same.length > commands.length / 2)
    .flatMap((same) => same.slice(0, 1));
}

function commandSection(command: Command, common: readonly Argument[]): readonly string[] {
  const isCommon = (each: Argument): boolean =>
    common.some(({ label, meaning }) => label === each.label && meaning === each.meaning);
  const all = argumentsOf(command);
  const shared = all.filter(isCommon).map(({ label }) => label);
  return [
    `## ${command.name}`,
    code(usageOf(command)),
    prose(`${command.description}. ${command.details}`).trim(),
    argumentTable(all.filter((each) => !isCommon(each))),
    shared.length === 0 ? "" : `${link("Common flags", "Common flags")}: ${shared.join(", ")}.`,
  ];
}

function argumentTable(all: readonly Argument[]): string {
  return table(
    ["argument", "meaning"],
    all.map(({ label, meaning }) => [label, meaning]),
  );
}

/** Operands come first, as in the help. */
function shownArguments({ args, hiddenFlags }: Command): readonly (readonly [string, ArgDef])[] {
  const shown = Object.entries(args).filter(([name]) => !hiddenFlags.includes(name));
  return [
    ...shown.filter(([, arg]) => arg.type === "positional"),
    ...shown.filter(([, arg]) => arg.type !== "positional"),
  ];
}

function argumentsOf(command: Command): readonly Argument[] {
  return shownArguments(command).map(([name, arg]) => {
    const alias = arg.alias === undefined ? "" : `${code(`-${arg.alias}`)}, `;
    // A flag with a hint of its own explains its choices there or in its description.
    const choices = arg.valueHint === undefined ? (arg.options ?? []) : [];
    const listed = choices.length === 0 ? "" : `: ${choices.map(code).join(", ")}`;
    return {
      label: alias + code(typed(name, arg)),
      meaning: prose(arg.description ?? "") + listed,
    };
  });
}

function usageOf(command: Command): string {
  const words = shownArguments(command).flatMap(([name, arg]) => {
    if (arg.type !== "positional") return arg.required === true ? [typed(name, arg)] : [];
    return [arg.required === false ? `[${typed(name, arg)}]` : typed(name, arg)];
  });
  return ["gyre", command.name, ...words, "[options]"].join(" ");
}

/** `KEY`, `--json` or `--ttl SECONDS`. */
function typed(name: string, arg: ArgDef): string {
  if (arg.type === "positional") return operandName(name, arg);
  return arg.type === "boolean" ? `--${name}` : `--${name} ${arg.valueHint ?? "NAME"}`;
}
