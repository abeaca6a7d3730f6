/** `gyre cluster copies`: changes the replication factor or the regions of a placement policy. */

import { usageError } from "../../program/platform/errors.ts";
import { parsePlacement } from "../../program/text/placement.ts";
import { operand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import type { Order } from "./requests.ts";
import { FEWER_COPIES_ARG, ORDER_ARGS, submitOrder } from "./submit.ts";

const POLICY_ARG = {
  policy: valueFlag(
    "POLICY",
    "The placement policy to change, as named in `gyre namespace list --wide` (default: default)",
  ),
} as const;

export const COPIES_ARGS = {
  copies: valueFlag("COPIES", "The new replication factor: 3, or by region as eu=2,us=1"),
  ...POLICY_ARG,
} as const;

/** Empty if neither flag is given. @throws CliError (usage) */
export function policiesOf(
  what: string,
  copies: string | undefined,
  policy: string | undefined,
): Pick<Order, "policies"> {
  if (copies !== undefined) {
    return { policies: { [policy ?? "default"]: parsePlacement(what, copies) } };
  }
  if (policy === undefined) return {};
  throw usageError(`Cannot use --policy ${policy} alone: give its new placement with --copies`);
}

export const clusterCopiesCommand = makeCommand({
  name: "cluster copies",
  description: "Change the replication factor or the regions of the copies, and rebalance",
  args: {
    copies: operand("3, or by region as eu=2,us=1"),
    ...POLICY_ARG,
    ...FEWER_COPIES_ARG,
    ...ORDER_ARGS,
  },
  examples: ["gyre cluster copies 3 --wait", "gyre cluster copies eu=1,us=1 --policy n=2 --yes"],
  run: async (args, platform) =>
    await submitOrder(platform, args, "Change the placement policy?", {
      ...policiesOf("the copies", args.copies, args.policy),
      acceptFewerCopies: args["accept-fewer-copies"] === true,
    }),
});
