/** Generates completion scripts from the command definitions, so that they cannot go out of date. */

import { EXIT, usageError } from "../../program/platform/errors.ts";
import { operand } from "../kit/arguments.ts";
import { type Command, type Group, makeCommand } from "../kit/command.ts";
import { completionWords } from "./completion-words.ts";
import { bash } from "./completions-bash.ts";
import { fish } from "./completions-fish.ts";
import { zsh } from "./completions-zsh.ts";

const SCRIPTS = { bash, zsh, fish };

export function completionsCommand(loadAll: () => Promise<readonly (Command | Group)[]>): Command {
  return makeCommand({
    name: "completions",
    description: "Print a completion script for bash, zsh or fish",
    args: { shell: operand("bash, zsh or fish") },
    examples: ["source <(gyre completions bash)"],
    run: async ({ shell }, platform) => {
      if (!Object.hasOwn(SCRIPTS, shell)) {
        throw usageError(`Cannot complete for ${JSON.stringify(shell)}, want bash, zsh or fish`);
      }
      const script = SCRIPTS[shell as keyof typeof SCRIPTS];
      await platform.stdout.write(script(completionWords(await loadAll())));
      return EXIT.done;
    },
  });
}
