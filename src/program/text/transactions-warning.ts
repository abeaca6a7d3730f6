/** Transactions cannot be switched off, so a command that enables them says that first. */
import { CliError } from "../platform/errors.ts";
import type { Platform } from "../platform/platform.ts";

const WARNING = "warning: transactions cannot be switched off again\n";

/** Asks only on a terminal, and not with `yes`, so that scripts keep working. @throws CliError if the user declines */
export async function warnOfTransactions(
  platform: Platform,
  namespaces: readonly string[],
  yes: boolean | undefined,
): Promise<void> {
  await platform.stderr.write(WARNING);
  if (yes === true || !platform.stdin.isTerminal) return;
  if (await platform.confirm(`Enable transactions in ${namespaces.join(", ")}?`)) return;
  throw new CliError("Nothing was changed");
}
