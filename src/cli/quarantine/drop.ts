/** `gyre quarantine drop`. */

import { counted } from "../../core/base/counted.ts";
import { EXIT } from "../../program/platform/errors.ts";
import { printJson } from "../../program/text/output.ts";
import { booleanFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { JSON_ARG } from "../kit/flags.ts";
import { confirmed } from "../rebalance/submit.ts";
import type { MemberQuarantine } from "./member-quarantine.ts";
import { CHOICE_ARGS, demandChoice, type Selection, select } from "./selection.ts";

/** The matching rows of one member at the time of the question. */
interface Counted {
  readonly rows: number;
  /** Rows that are quarantined later have a higher one. The user has not confirmed those. */
  readonly newestSequence: number;
}

export const quarantineDropCommand = makeCommand({
  name: "quarantine drop",
  description: "Remove quarantined rows for good",
  details: "It does not change the values that the cluster serves.",
  args: {
    ...CHOICE_ARGS,
    yes: booleanFlag("Do not ask for confirmation"),
    ...JSON_ARG,
  },
  examples: ["gyre quarantine drop cart:7", "gyre quarantine drop --all --namespace sessions"],
  run: async (args, platform) => {
    demandChoice(platform, args);
    const selection = await select(platform, args);
    const counts = await countRows(selection);
    const total = [...counts.values()].reduce((sum, { rows }) => sum + rows, 0);
    if (total > 0) {
      for (const [{ name }, { rows }] of counts)
        await platform.stderr.write(`Node ${name}: ${counted(rows, "quarantined row")} to drop\n`);
      const question = `Drop ${counted(total, "row")} for good? The cluster may have no other copy.`;
      await confirmed(platform, args, question);
    }
    let dropped = 0;
    await selection.forEachMember(async (member) => {
      const newest = counts.get(member)?.newestSequence;
      if (newest === undefined) return;
      for await (const rows of member.pages(selection.filter, false))
        dropped += await member.drop(rows.filter(({ sequence }) => sequence <= newest));
    });
    const kept = Math.max(0, total - dropped);
    if (args.json === true) await printJson(platform, { dropped, kept });
    else await platform.stderr.write(`Dropped ${counted(dropped, "quarantined row")}\n`);
    if (kept > 0) {
      await platform.stderr.write(
        `${kept} of ${total} changed meanwhile, or could not be dropped: see \`gyre quarantine list\`\n`,
      );
    }
    return await selection.finish(kept > 0 ? EXIT.failed : EXIT.done);
  },
});

/** Leaves out the members without a matching row. */
async function countRows(selection: Selection): Promise<Map<MemberQuarantine, Counted>> {
  const counts = new Map<MemberQuarantine, Counted>();
  await selection.forEachMember(async (member) => {
    let rows = 0;
    let newestSequence = 0;
    for await (const page of member.pages(selection.filter, false)) {
      rows += page.length;
      newestSequence = Math.max(newestSequence, ...page.map(({ sequence }) => sequence));
    }
    if (rows > 0) counts.set(member, { rows, newestSequence });
  });
  return counts;
}
