/** `--allow-partial-prefix`, for the commands that change or export the keys of a `--prefix`. */
import { isPartialPrefix } from "../../core/base/partial-prefix.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { usageError } from "../../program/platform/errors.ts";
import { booleanFlag, type FlagsOf, refuseFlags } from "./arguments.ts";

export const PARTIAL_PREFIX_ARG = {
  "allow-partial-prefix": booleanFlag(
    "Accept a --prefix that ends in a letter or digit, although user:4 also selects user:42",
  ),
} as const;

/** @throws CliError (usage) */
export function refusePartialPrefix(
  flags: FlagsOf<typeof PARTIAL_PREFIX_ARG> & { readonly prefix?: string | undefined },
): void {
  const { prefix } = flags;
  if (prefix === undefined) refuseFlags(flags, ["allow-partial-prefix"], "needs --prefix");
  else if (isPartialPrefix(prefix) && flags["allow-partial-prefix"] !== true) {
    throw usageError(
      `Cannot use --prefix ${shellWord(prefix)}: it also selects keys such as ${JSON.stringify(`${prefix}2`)}. ` +
        `End it with your keys' separator, as in --prefix ${shellWord(`${prefix}:`)}, or add --allow-partial-prefix`,
    );
  }
}
