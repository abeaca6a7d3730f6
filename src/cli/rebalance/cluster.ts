/** `gyre cluster ...`: rebalances a running cluster. The operator's guide is docs/operations/rebalancing.md. */

import { describeNode } from "../../core/text/node-names.ts";
import type { Api } from "../../http/openapi/api.ts";
import { EXIT, usageError } from "../../program/platform/errors.ts";
import { commandLineFor } from "../../program/remote/command-line.ts";
import { connectChecked } from "../../program/remote/node-version.ts";
import { humanBytes, printJson } from "../../program/text/output.ts";
import { booleanFlag, operand, optionalOperand, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG, SERVER_ARGS } from "../kit/flags.ts";
import { COPIES_ARGS, policiesOf } from "./copies.ts";
import { changeText, planText } from "./render.ts";
import {
  abortChange,
  applyPlan,
  forceLayout,
  makePlan,
  type Order,
  readChange,
  setCopyRate,
} from "./requests.ts";
import {
  confirmed,
  FEWER_COPIES_ARG,
  finish,
  ORDER_ARGS,
  submitOrder,
  unchanged,
  WAIT_ARG,
} from "./submit.ts";
import { waitForRing } from "./wait.ts";

const NODE_HINT = "a prefix of its id, its address, or the name or address of a machine";
const NODES_ARG = {
  nodes: operand(`${NODE_HINT}; separate several with commas`),
} as const;
const LOSS_ARG = {
  "accept-loss": booleanFlag("Proceed even if data is lost, with what the remaining nodes have"),
} as const;

export const clusterRingCommand = makeCommand({
  name: "cluster ring",
  description: "Show the shards of each node and the progress of a rebalance",
  args: { ...WAIT_ARG, ...SERVER_ARGS, ...JSON_ARG },
  examples: ["gyre cluster ring", "gyre cluster ring --wait"],
  run: async (args, platform) => {
    const isJson = args.json === true;
    const view =
      args.wait === true
        ? await waitForRing(platform, args, isJson)
        : await readChange(await connectChecked(platform, args));
    if (isJson) await printJson(platform, view);
    else await platform.stdout.write(changeText(view, commandLineFor(platform, args)));
    return EXIT.done;
  },
});

export const clusterPlanCommand = makeCommand({
  name: "cluster plan",
  description: "Show what a rebalance would move, without starting it",
  args: {
    join: booleanFlag("Add the nodes that are waiting to join (the default without other flags)"),
    leave: valueFlag("NODE,...", "Running nodes that hand off their data and leave"),
    remove: valueFlag("NODE,...", "Nodes that will never return"),
    replace: valueFlag("NODE=NEW,...", "NEW takes the place of NODE"),
    stay: valueFlag("NODE,...", "Nodes that should stay instead of leaving"),
    ...COPIES_ARGS,
    ...FEWER_COPIES_ARG,
    ...LOSS_ARG,
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre cluster plan", "gyre cluster plan --leave 129b5f54"],
  run: async (args, platform) => {
    const order: Order = {
      ...(args.join === true ? { join: true } : {}),
      ...(args.leave === undefined ? {} : { leave: args.leave.split(",") }),
      ...(args.remove === undefined ? {} : { remove: args.remove.split(",") }),
      ...(args.stay === undefined ? {} : { stay: args.stay.split(",") }),
      ...(args.replace === undefined ? {} : { replace: args.replace.split(",").map(pair) }),
      ...policiesOf("--copies", args.copies, args.policy),
      ...(args["accept-fewer-copies"] === true ? { acceptFewerCopies: true } : {}),
      ...(args["accept-loss"] === true ? { acceptLoss: true } : {}),
    };
    const plan = await makePlan(await connectChecked(platform, args), order).catch(unchanged);
    if (typeof plan === "string") {
      if (args.json === true) await printJson(platform, { id: null, reason: plan });
      else await platform.stderr.write(`nothing to do: ${plan}\n`);
      return EXIT.done;
    }
    const apply = commandLineFor(platform, args)(`cluster apply ${plan.id}`);
    const hint = `Nothing has changed yet. To apply it: ${apply}`;
    if (args.json === true) await printJson(platform, plan);
    else await platform.stdout.write(`${planText(plan)}\n${hint}\n`);
    return EXIT.done;
  },
});

function pair(text: string): { readonly node: string; readonly by: string } {
  const [, node, by] = /^([^=]+)=([^=]+)$/.exec(text) ?? [];
  if (node !== undefined && by !== undefined) return { node, by };
  throw usageError(`Cannot use --replace ${JSON.stringify(text)}, want NODE=NEW`);
}

export const clusterApplyCommand = makeCommand({
  name: "cluster apply",
  description: "Apply a plan from `gyre cluster plan`",
  args: {
    plan: operand("the id of the plan"),
    ...WAIT_ARG,
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre cluster apply join@3f9a0c1b --wait"],
  run: async (args, platform) => {
    const outcome = await applyPlan(await connectChecked(platform, args), args.plan).catch(
      unchanged,
    );
    return await finish(platform, args, outcome ?? "submitted");
  },
});

const STOPPED = "stopped: leaving nodes stay, and data that has moved stays where it is";

export const clusterAbortCommand = makeCommand({
  name: "cluster abort",
  description: "Stop the current rebalance until the next plan is applied",
  args: { ...SERVER_ARGS, ...JSON_ARG },
  examples: ["gyre cluster abort"],
  run: async (args, platform) => {
    const outcome = await abortChange(await connectChecked(platform, args)).catch(unchanged);
    return await finish(platform, args, outcome ?? STOPPED);
  },
});

export const clusterLeaveCommand = makeCommand({
  name: "cluster leave",
  description: "Let running nodes or machines hand off their data and leave",
  args: { ...NODES_ARG, ...FEWER_COPIES_ARG, ...ORDER_ARGS },
  examples: ["gyre cluster leave 129b5f54 --wait", "gyre cluster leave http://10.0.0.4:7070 --yes"],
  run: async (args, platform) =>
    await submitOrder(platform, args, "Let these nodes leave?", {
      leave: args.nodes.split(","),
      acceptFewerCopies: args["accept-fewer-copies"] === true,
    }),
});

export const clusterRemoveCommand = makeCommand({
  name: "cluster remove",
  description: "Remove nodes that will never return; the others rebuild their copies",
  args: { ...NODES_ARG, ...FEWER_COPIES_ARG, ...LOSS_ARG, ...ORDER_ARGS },
  examples: ["gyre cluster remove 129b5f54 --wait"],
  run: async (args, platform) =>
    await submitOrder(platform, args, "Remove these nodes permanently?", {
      remove: args.nodes.split(","),
      acceptFewerCopies: args["accept-fewer-copies"] === true,
      acceptLoss: args["accept-loss"] === true,
    }),
});

export const clusterReplaceCommand = makeCommand({
  name: "cluster replace",
  description: "Replace a node or machine, which may be dead, with a new one",
  args: {
    node: operand(`the old node: ${NODE_HINT}`),
    new: operand("the new node or machine, which has joined or is waiting to"),
    ...LOSS_ARG,
    ...ORDER_ARGS,
  },
  examples: ["gyre cluster replace 129b5f54 809c6ac8 --wait", "gyre cluster replace db1 db4"],
  run: async (args, platform) =>
    await submitOrder(platform, args, "Replace it?", {
      replace: [{ node: args.node, by: args.new }],
      acceptLoss: args["accept-loss"] === true,
    }),
});

export const clusterForceCommand = makeCommand({
  name: "cluster force",
  description:
    "Recover from the loss of most voters, or of a restored cluster's member; run it at one node only",
  args: {
    lost: optionalOperand("nodes that will never return; separate several with commas"),
    ...ORDER_ARGS,
  },
  examples: ["gyre cluster force 129b5f54,809c6ac8 --url http://127.0.0.1:7070"],
  run: async (args, platform) => {
    await confirmed(
      platform,
      args,
      "Data held only by lost nodes is gone. Continue from this node?",
    );
    const lost = args.lost === undefined ? [] : args.lost.split(",");
    const outcome = await forceLayout(await connectChecked(platform, args), lost).catch(unchanged);
    return await finish(platform, args, outcome ?? "forced");
  },
});

export const clusterRateCommand = makeCommand({
  name: "cluster rate",
  description: "Set how fast nodes copy data during a rebalance",
  args: {
    rate: operand("bytes per second for each node, such as 16MiB"),
    ...SERVER_ARGS,
    ...JSON_ARG,
  },
  examples: ["gyre cluster rate 16MiB"],
  run: async (args, platform) => {
    const bytesPerSecond = parseRate(args.rate);
    const { missed } = await setCopyRate(await connectChecked(platform, args), bytesPerSecond);
    if (args.json === true) await printJson(platform, { bytesPerSecond, missed });
    else await platform.stderr.write(rateText(bytesPerSecond, missed));
    return EXIT.done;
  },
});

function rateText(bytesPerSecond: number, missed: Api<"CopyRateSet">["missed"]): string {
  const warnings = missed.map(
    (node) =>
      `warning: node ${describeNode(node, missed)} is out of reach, and has missed the new limit. Repeat this command when it is back\n`,
  );
  const who = missed.length === 0 ? "each node" : "each other node";
  return `${warnings.join("")}${who} copies up to ${humanBytes(bytesPerSecond)} per second until it restarts\n`;
}

const UNITS: Readonly<Record<string, number>> = { "": 1, K: 1024, M: 1024 ** 2, G: 1024 ** 3 };

function parseRate(text: string): number {
  const [, digits = "", unit = ""] =
    /^(\d{1,15}(?:\.\d{1,3})?) ?([KMG]?)(?:iB|B)?$/i.exec(text) ?? [];
  const bytes = Math.round(Number(digits) * (UNITS[unit.toUpperCase()] ?? 1));
  if (digits !== "" && bytes > 0) return bytes;
  throw usageError(`Cannot use ${JSON.stringify(text)}, want bytes per second such as 16MiB`);
}
