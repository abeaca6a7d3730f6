/** The definition of a command: arguments, help and action. */

import type { ExitCode } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { type ArgsDef, type ParsedArgs, parseArguments } from "./arguments.ts";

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
  run(rawArgs: readonly string[], platform: Platform): Promise<ExitCode>;
}

/** Two-word commands that share their first word, such as `namespace`. */
export interface Group {
  readonly name: string;
  readonly description: string;
  readonly commands: readonly Command[];
}

export interface CommandDefinition<Args extends ArgsDef> extends Partial<Omit<Command, "run">> {
  readonly name: string;
  readonly description: string;
  readonly args: Args;
  run(args: ParsedArgs<Args>, platform: Platform): Promise<ExitCode>;
}

export function makeCommand<const Args extends ArgsDef>(
  definition: CommandDefinition<Args>,
): Command {
  const { details = "", args, hiddenFlags = [], examples = [] } = definition;
  const run: Command["run"] = async (rawArgs, platform) =>
    await definition.run(parseArguments(rawArgs, args, hiddenFlags), platform);
  return { ...definition, details, hiddenFlags, examples, run };
}
