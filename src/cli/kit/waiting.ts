/** `--wait` and `--give-up-after`, for the commands that check a condition of the cluster. */
import { sleep } from "../../env/worker.ts";
import { CliError, EXIT, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { explainClientError } from "../../program/remote/client-errors.ts";
import { parseDuration } from "../../program/text/duration.ts";
import { terminalName } from "../../program/text/output.ts";
import { type FlagsOf, valueFlag } from "./arguments.ts";

const POLL_MS = 2_000;

export const GIVE_UP_ARG = {
  "give-up-after": valueFlag(
    "DURATION",
    "With --wait: fail after this time, such as 10m (default: never)",
  ),
} as const;

/** 0 without `--wait`. @throws CliError (usage) */
export function waitMsOf(
  flags: FlagsOf<typeof GIVE_UP_ARG> & { readonly wait?: boolean | undefined },
): number {
  const waitMs = parseDuration("--give-up-after", flags["give-up-after"]);
  if (flags.wait === true) return waitMs ?? Number.POSITIVE_INFINITY;
  if (waitMs !== undefined) throw usageError("Cannot use --give-up-after without --wait");
  return 0;
}

/** Repeats `check` until nothing is in the way or the time is up, and prints each new obstacle. */
export async function waitFor<T extends { readonly obstacles: readonly string[] }>(
  { clock, stderr }: Platform,
  waitMs: number,
  check: () => Promise<T>,
): Promise<T> {
  const endMs = clock.monotonicMs() + waitMs;
  let shown: readonly string[] = [];
  for (;;) {
    let obstacles: readonly string[];
    try {
      const result = await check();
      if (result.obstacles.length === 0 || clock.monotonicMs() >= endMs) return result;
      obstacles = result.obstacles;
    } catch (error) {
      // The node at --url may be starting.
      const known = error instanceof CliError ? error : explainClientError(error);
      if (known?.exitCode !== EXIT.notReached || clock.monotonicMs() >= endMs) throw error;
      obstacles = [known.message];
    }
    for (const obstacle of obstacles) {
      if (!shown.includes(obstacle)) await stderr.write(`waiting: ${terminalName(obstacle)}\n`);
    }
    shown = obstacles;
    await sleep(clock, POLL_MS);
  }
}
