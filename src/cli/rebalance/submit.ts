/** The steps shared by commands that change the ring: plan, show, confirm, apply and optionally wait. */

import { GyreError } from "../../client/contract/errors.ts";
import { CliError, EXIT, type ExitCode, usageError } from "../../program/platform/errors.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { commandLineFor } from "../../program/remote/command-line.ts";
import { type ConnectionFlags, connect } from "../../program/remote/connection.ts";
import { connectChecked } from "../../program/remote/node-version.ts";
import type { ChangeView } from "../../program/remote/views.ts";
import { printJson } from "../../program/text/output.ts";
import { booleanFlag, type FlagsOf } from "../kit/arguments.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { planText } from "./render.ts";
import { applyPlan, makePlan, type Order, readChange } from "./requests.ts";
import { waitForRing } from "./wait.ts";

export const WAIT_ARG = {
  wait: booleanFlag("Wait until the rebalance is complete"),
} as const;

export const FEWER_COPIES_ARG = {
  "accept-fewer-copies": booleanFlag(
    "Proceed even if too few nodes or machines remain for the replication factor",
  ),
} as const;

export const ORDER_ARGS = {
  yes: booleanFlag("Do not ask for confirmation"),
  ...WAIT_ARG,
  ...SERVER_ARGS,
  ...JSON_ARG,
} as const;

export type ActFlags = ConnectionFlags & FlagsOf<typeof ORDER_ARGS>;

/** Limits replanning when the cluster changes between plan and apply. */
const PLANS_MAX = 5;

export async function submitOrder(
  platform: Platform,
  flags: ActFlags,
  question: string,
  order: Order,
): Promise<ExitCode> {
  const client = await connectChecked(platform, flags);
  for (let plans = 1; ; plans++) {
    const plan = await makePlan(client, order).catch(unchanged);
    if (typeof plan === "string") return await finish(platform, flags, plan);
    if (flags.json !== true) await platform.stderr.write(planText(plan));
    await confirmed(platform, flags, question);
    try {
      const outcome = await applyPlan(client, plan.id).catch(unchanged);
      return await finish(platform, flags, outcome ?? "submitted");
    } catch (error) {
      const isOutdated = error instanceof GyreError && error.code === "plan_outdated";
      if (!isOutdated || plans === PLANS_MAX) throw error;
    }
  }
}

/** @throws CliError unless the user confirms, or gave --yes. */
export async function confirmed(
  platform: Platform,
  { yes }: ActFlags,
  question: string,
): Promise<void> {
  if (yes === true) return;
  if (!platform.stdin.isTerminal) throw usageError("Nothing has changed: confirm with --yes");
  if (!(await platform.confirm(question))) throw new CliError("Nothing has changed");
}

/** Returns the message of `ring_unchanged`, which is no failure: scripts may repeat a command. Rethrows the rest. */
export function unchanged(error: unknown): string {
  if (error instanceof GyreError && error.code === "ring_unchanged") return error.message;
  throw error;
}

export async function finish(
  platform: Platform,
  flags: ActFlags,
  outcome: string,
): Promise<ExitCode> {
  const isJson = flags.json === true;
  const hint =
    flags.wait === true ? "" : `; see ${commandLineFor(platform, flags)("cluster ring")}`;
  if (!isJson) await platform.stderr.write(`${outcome}${hint}\n`);
  let view: ChangeView | null = null;
  if (flags.wait === true) view = await waitForRing(platform, flags, isJson);
  else if (isJson) view = await readChange(await connect(platform, flags));
  if (isJson) await printJson(platform, view);
  else if (view !== null) await platform.stderr.write("done: all shards are in place\n");
  return EXIT.done;
}
