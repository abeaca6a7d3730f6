/** `--transactions true` cannot be undone, so the commands say that first. */
import type { Platform } from "../../program/platform/platform.ts";
import type { NamespaceView } from "../../program/remote/views.ts";
import { warnOfTransactions } from "../../program/text/transactions-warning.ts";

/**
 * Warns if the PUT body enables transactions, and on a terminal asks unless `yes`. The server refuses them for another
 * kind than atomic. @throws CliError if the user declines
 */
export async function confirmTransactions(
  platform: Platform,
  name: string,
  present: NamespaceView | undefined,
  body: Readonly<Record<string, unknown>>,
  yes: boolean | undefined,
): Promise<void> {
  const isEnabling = body["transactions"] === true && present?.transactions !== true;
  if (!isEnabling || (present?.kind ?? body["kind"]) !== "atomic") return;
  await warnOfTransactions(platform, [name], yes);
}
