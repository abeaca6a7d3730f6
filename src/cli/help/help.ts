/** Renders `--help`. */
import { type ArgDef, operandName } from "../kit/arguments.ts";
import type { Command, Group } from "../kit/command.ts";

/** Longer labels go above their description instead of beside it. */
const LABEL_WIDTH = 26;

const LINE_WIDTH = 100;

type Row = readonly [label: string, description: string];

export function overview(commands: readonly (Command | Group)[]): string {
  return sections([
    ["Gyre: a self-hosted, multi-region key-value store"],
    ["USAGE  gyre <command> [options]"],
    rows(commands.map(({ name, description }) => [name, description])),
    examples([
      "gyre dev                                 # a whole cluster on this machine",
      "export GYRE_URL=http://127.0.0.1:7101    # its first node",
      "gyre put greeting hello",
      "gyre get greeting",
    ]),
    ["Run `gyre <command> --help` for the options of a command."],
  ]);
}

export function groupHelp({ name, description, commands }: Group): string {
  return sections([
    [description],
    [`USAGE  gyre ${name} <command> [options]`],
    rows(commands.map((each) => [lastWord(each.name), each.description])),
    examples(commands.flatMap((command) => command.examples.slice(0, 1))),
    [`Run \`gyre ${name} <command> --help\` for the options of a command.`],
  ]);
}

export function commandHelp(command: Command): string {
  const args = Object.entries(command.args).filter(([name]) => !command.hiddenFlags.includes(name));
  const operands = args.filter(([, arg]) => arg.type === "positional");
  const flags = args.filter(([, arg]) => arg.type !== "positional");
  const usage = [
    ...operands.map(([name, arg]) => optional(operandName(name, arg), arg.required !== false)),
    ...flags
      .filter(([, arg]) => arg.required === true)
      .map(([name, arg]) => `--${name}${hintOf(arg)}`),
  ];
  return sections([
    [command.description],
    wrapped(command.details, LINE_WIDTH),
    [["USAGE ", "gyre", command.name, ...usage, "[options]"].join(" ")],
    rows(operands.map(([name, arg]) => [operandName(name, arg), arg.description ?? ""])),
    examples(command.examples),
    ["OPTIONS", ...rows([...flags.map(flagRow), ["-h, --help", "Show this help"]])],
  ]);
}

function flagRow([name, arg]: readonly [string, ArgDef]): Row {
  const alias = arg.alias === undefined ? "" : `-${arg.alias}, `;
  const isListed = arg.type === "enum" && arg.valueHint === undefined;
  const choices = isListed ? `: ${(arg.options ?? []).join(", ")}` : "";
  return [`${alias}--${name}${hintOf(arg)}`, `${arg.description ?? ""}${choices}`];
}

function hintOf(arg: ArgDef): string {
  if (arg.type === "boolean") return "";
  return ` ${arg.valueHint ?? "NAME"}`;
}

function optional(text: string, isRequired: boolean): string {
  return isRequired ? text : `[${text}]`;
}

function examples(lines: readonly string[]): readonly string[] {
  return lines.length === 0 ? [] : ["EXAMPLES", ...lines.map((line) => `  ${line}`)];
}

function rows(all: readonly Row[]): readonly string[] {
  const widths = all.map(([label]) => label.length).filter((width) => width <= LABEL_WIDTH);
  const width = Math.max(0, ...widths);
  const indent = " ".repeat(width + 4);
  return all.flatMap(([label, description]) => {
    const [first = "", ...more] = wrapped(description, LINE_WIDTH - indent.length);
    const beside = label.length <= width;
    return [
      `  ${beside ? `${label.padEnd(width)}  ${first}` : label}`.trimEnd(),
      ...(beside ? more : [first, ...more]).map((line) => indent + line),
    ];
  });
}

function wrapped(text: string, width: number): readonly string[] {
  return text.match(new RegExp(`\\S.{0,${width - 1}}(?=\\s|$)`, "g")) ?? [];
}

/** Joins the non-empty sections with blank lines. */
function sections(all: readonly (readonly string[])[]): string {
  const said = all.filter((lines) => lines.length > 0);
  return `${said.map((lines) => lines.join("\n")).join("\n\n")}\n`;
}

/** `namespace list` -> `list`. */
export function lastWord(name: string): string {
  return name.slice(name.lastIndexOf(" ") + 1);
}
