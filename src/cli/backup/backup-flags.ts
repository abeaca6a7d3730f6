/** The flags that `gyre backup`, `gyre restore` and `gyre verify` share. */
import { booleanFlag, refuseFlags, valueFlag } from "../kit/arguments.ts";
import { RETRY_ARG } from "../kit/flags.ts";

export const SESSION_ARGS = {
  "cluster-secret-file": valueFlag(
    "FILE",
    "On an open cluster, in place of an admin token: read or load access tokens with this secret",
  ),
  ...RETRY_ARG,
  quiet: booleanFlag("Print only the summary, no progress"),
} as const;

export const CHOICE_ARGS = {
  at: valueFlag("TIME", "The newest restore point that had ended by then, as in 2026-03-01T09:00Z"),
  point: valueFlag("ID", "This restore point, even if it has gaps"),
  "identity-file": valueFlag("FILE", "The secret age key for encrypted restore points"),
} as const;

/** For a place that is no repository. @throws CliError (usage) */
export function refuseChoice(flags: Readonly<Record<string, unknown>>, place: string): void {
  const why = `needs a repository of restore points, and ${place} is none`;
  refuseFlags(flags, Object.keys(CHOICE_ARGS), why);
}
