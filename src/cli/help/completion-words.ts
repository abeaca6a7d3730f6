/** The shell-independent description from which completion scripts are generated. */
import type { ArgDef } from "../kit/arguments.ts";
import type { Command, Group } from "../kit/command.ts";
import { lastWord } from "./help.ts";

/** Candidates for one argument: fixed words, a path, or nothing that a shell can know. */
export type Values = readonly string[] | "path" | "unknown";

export interface FlagWords {
  /** `--json` */
  readonly flag: string;
  readonly description: string;
  /** Null for a flag without a value. */
  readonly values: Values | null;
}

export interface CommandWords {
  /** As typed: `["list"]`, `["namespace", "list"]`. */
  readonly path: readonly string[];
  readonly description: string;
  readonly flags: readonly FlagWords[];
  readonly operands: Values;
}

export interface GroupWords {
  readonly name: string;
  readonly commands: readonly (readonly [name: string, description: string])[];
}

export interface CompletionWords {
  /** The top-level commands. */
  readonly first: readonly (readonly [name: string, description: string])[];
  readonly groups: readonly GroupWords[];
  readonly commands: readonly CommandWords[];
}

const PATHS: ReadonlySet<string> = new Set(["FILE", "DIR", "DIRECTORY", "BACKUP"]);

export function completionWords(all: readonly (Command | Group)[]): CompletionWords {
  const groups = all.filter((each) => "commands" in each);
  return {
    first: all.map(({ name, description }) => [name, description]),
    groups: groups.map(({ name, commands }) => ({
      name,
      commands: commands.map((each) => [lastWord(each.name), each.description]),
    })),
    commands: all.flatMap((each) => ("commands" in each ? each.commands : [each])).map(wordsOf),
  };
}

function wordsOf({ name, description, args, hiddenFlags }: Command): CommandWords {
  const all = Object.entries(args).filter(([flag]) => !hiddenFlags.includes(flag));
  const operand = all.find(([, arg]) => arg.type === "positional");
  const flags = all
    .filter(([, arg]) => arg.type !== "positional")
    .map(([flag, arg]) => ({
      flag: `--${flag}`,
      description: arg.description ?? "",
      values: arg.type === "boolean" ? null : valuesOf(flag, arg),
    }));
  return {
    path: name.split(" "),
    description,
    flags: [...flags, { flag: "--help", description: "Show the options", values: null }],
    operands: operand === undefined ? [] : valuesOf(...operand),
  };
}

function valuesOf(name: string, arg: ArgDef): Values {
  if (arg.options !== undefined) return arg.options;
  if (name === "shell") return ["bash", "zsh", "fish"];
  return PATHS.has(arg.valueHint ?? name.toUpperCase()) ? "path" : "unknown";
}
