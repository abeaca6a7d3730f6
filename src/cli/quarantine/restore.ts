/** `gyre quarantine restore`. */

import { counted } from "../../core/base/counted.ts";
import { CliError, EXIT } from "../../program/platform/errors.ts";
import { booleanFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import { forEachConcurrently } from "../kit/reach-members.ts";
import { confirmed } from "../rebalance/submit.ts";
import type { MemberQuarantine, Row } from "./member-quarantine.ts";
import { CHOICE_ARGS, demandChoice, namespaceName, type Selection, select } from "./selection.ts";
import { type Outcome, writeBack } from "./write-back.ts";

type Totals = Record<Outcome["outcome"], number>;

const OVERWRITE_QUESTION =
  "Rows from the backup will replace values and deletes that may be newer. Continue?";

export const quarantineRestoreCommand = makeCommand({
  name: "quarantine restore",
  description: "Write quarantined rows back, and remove them from the quarantine",
  details:
    "A row stays in the quarantine if its key has another value or a delete. All owners of the key must respond.",
  args: {
    ...CHOICE_ARGS,
    overwrite: booleanFlag("Replace the key's present value or delete, even if it is newer"),
    yes: booleanFlag("With --overwrite: do not ask for confirmation"),
    json: booleanFlag("One JSON object per row and line, with its outcome"),
  },
  examples: ["gyre quarantine restore --all", "gyre quarantine restore --prefix user/ -n default"],
  run: async (args, platform) => {
    demandChoice(platform, args);
    const selection = await select(platform, args);
    const mayOverwrite = args.overwrite === true;
    if (mayOverwrite) await confirmed(platform, args, OVERWRITE_QUESTION);
    const totals: Totals = { restored: 0, present: 0, conflict: 0, failed: 0, unusable: 0 };
    const lineOf = args.json === true ? jsonLine : textLine;
    await selection.forEachMember(async (member) => {
      for await (const rows of member.pages(selection.filter, true)) {
        const done: Row[] = [];
        await forEachConcurrently(rows, async (row) => {
          const { client, namespaces } = selection;
          const namespace = namespaces.get(row.namespaceId);
          const nowMs = platform.clock.wallMs();
          const result = await writeBack(row, { client, namespace, mayOverwrite, nowMs });
          totals[result.outcome]++;
          if (!("reason" in result)) done.push(row);
          await platform.stdout.write(lineOf(selection, member, row, result));
        });
        await member.drop(done);
      }
    });
    await platform.stderr.write(summaryOf(totals));
    const code = await selection.finish(
      totals.conflict + totals.failed + totals.unusable > 0 ? EXIT.failed : EXIT.done,
    );
    if (code === EXIT.done && args.key !== undefined && totals.restored + totals.present === 0)
      throw new CliError(
        `The key ${JSON.stringify(args.key)} is not quarantined in this namespace`,
      );
    return code;
  },
});

function textLine(
  selection: Selection,
  member: MemberQuarantine,
  row: Row,
  result: Outcome,
): string {
  const name = `${namespaceName(selection, row)} ${JSON.stringify(row.key)}`;
  if ("reason" in result) return `kept ${name} on node ${member.name}: ${result.reason}\n`;
  return `${result.outcome === "restored" ? "restored" : "already present"} ${name}\n`;
}

function jsonLine(
  selection: Selection,
  member: MemberQuarantine,
  row: Row,
  result: Outcome,
): string {
  const { namespaceId, key } = row;
  const namespace = selection.namespaces.get(namespaceId)?.name ?? null;
  return `${JSON.stringify({ node: member.id, namespace, namespaceId, key, ...result })}\n`;
}

function summaryOf(totals: Totals): string {
  const { restored, present, conflict, failed, unusable } = totals;
  const note = (rows: number, text: string): string[] =>
    rows === 0 ? [] : [`Kept ${counted(rows, "row")} ${text}`];
  const lines = [
    `Restored ${counted(restored, "row")}${present > 0 ? `, and found ${present} already present` : ""}`,
    ...note(
      conflict,
      "whose key has other data. Compare `gyre get` with `gyre quarantine list --values`, then drop the row or restore it with --overwrite",
    ),
    ...note(failed, "after a failure. Remove the cause, and repeat the command"),
    ...note(unusable, "that cannot be restored. `gyre quarantine drop` removes such rows"),
  ];
  return `${lines.join("\n")}\n`;
}
