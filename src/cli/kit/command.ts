/** The definition of a command: arguments, help and action. */
import { type ArgsDef, type ParsedArgs, parseArguments } from "./arguments.ts";
import type { ExitCode } from "./errors.ts";

export interface Command {
  /** As typed after `gyre`: one word, or two as in `namespace list`. */
  readonly name: string;
  readonly description: string;
  /** A paragraph for the command's own help. */
  readonly details: string;
  readonly args: ArgsDef;
  /** Accepted, but not shown in the help. */
  readonly hiddenFlags: readonly string[];
  /** Complete command lines for the help. */
  readonly examples: readonly string[];
  run(rawArgs: readonly string[]): Promise<ExitCode>;
}

/** Two-word commands that share their first word, such as `namespace`. */
export interface Group {
  readonly name: string;
  readonly description: string;
  readonly commands: readonly Command[];
}

export interface CommandDefinition<Args extends ArgsDef> {
  readonly name: string;
  readonly description: string;
  readonly details?: string;
  readonly args: Args;
  readonly hiddenFlags?: readonly string[];
  readonly examples?: readonly string[];
  run(args: ParsedArgs<Args>): Promise<ExitCode>;
}

export function makeCommand<const Args extends ArgsDef>(
  definition: CommandDefinition<Args>,
): Command {
  const { name, description, details = "", args, hiddenFlags = [], examples = [] } = definition;
  return {
    name,
    description,
    details,
    args,
    hiddenFlags,
    examples,
    run: async (rawArgs) => await definition.run(parseArguments(rawArgs, args, hiddenFlags)),
  };
}
