/** `gyre quarantine list`. The operator's guide is docs/operations/troubleshooting.md#quarantine. */

import { base64Decode } from "../../core/base/bytes.ts";
import { counted } from "../../core/base/counted.ts";
import { EXIT } from "../../program/platform/errors.ts";
import { parseCount } from "../../program/remote/connection.ts";
import { humanBytes, isoTime, table, textOrUndefined } from "../../program/text/output.ts";
import { booleanFlag, valueFlag } from "../kit/arguments.ts";
import { makeCommand } from "../kit/command.ts";
import type { MemberQuarantine, Row, RowSibling } from "./member-quarantine.ts";
import { namespaceName, SELECTION_ARGS, type Selection, select } from "./selection.ts";

/** Lines in one table. A longer list repeats the heading, so that it need not be held in memory. */
const TABLE_LINES_MAX = 1_000;
const PREVIEW_CHARACTERS_MAX = 60;

export const quarantineListCommand = makeCommand({
  name: "quarantine list",
  description: "Show the quarantined rows of all nodes",
  details:
    "A node that was restored from its backup quarantines rows that may have been deleted since. It does not serve them.",
  args: {
    ...SELECTION_ARGS,
    limit: valueFlag("N", "Maximum number of rows (default: all)"),
    values: booleanFlag("Show the beginning of each value; with --json, all of it in base64"),
    json: booleanFlag("One JSON object per row and line"),
  },
  examples: ["gyre quarantine list --limit 20", "gyre quarantine list cart:7 --values"],
  run: async (args, platform) => {
    const limit =
      parseCount("--limit", args.limit, 1, Number.MAX_SAFE_INTEGER) ?? Number.POSITIVE_INFINITY;
    const selection = await select(platform, args);
    const withValues = args.values === true;
    const head = ["NODE", "NAMESPACE", "KEY", "HOLDS", "SIZE", "WRITTEN"];
    if (withValues) head.push("VALUE");
    const lines: string[][] = [];
    const flush = async (): Promise<void> => {
      if (lines.length > 0) await platform.stdout.write(table(head, lines.splice(0)));
    };
    let count = 0;
    await selection.forEachMember(async (member) => {
      if (count === limit) return;
      for await (const page of member.pages(selection.filter, withValues)) {
        const rows = page.slice(0, limit - count);
        count += rows.length;
        if (args.json === true) {
          await platform.stdout.write(rows.map((row) => jsonLine(selection, member, row)).join(""));
        } else {
          const nowMs = platform.clock.wallMs();
          lines.push(...rows.flatMap((row) => linesOf(selection, member, row, nowMs)));
        }
        if (lines.length >= TABLE_LINES_MAX) await flush();
        if (count === limit) return;
      }
    });
    await flush();
    if (args.json !== true) await platform.stderr.write(summaryOf(selection, count, limit));
    return await selection.finish(EXIT.done);
  },
});

function summaryOf({ filter }: Selection, count: number, limit: number): string {
  if (count === 0)
    return `Found no quarantined rows${filter.namespaceId === undefined ? "" : " that match, in this namespace"}\n`;
  return (
    `${counted(count, "quarantined row")}${count === limit ? ", and perhaps more beyond --limit" : ""}. ` +
    "They come from a node backup, and may have been deleted since, so no get returns them.\n" +
    "Write back those that you want with `gyre quarantine restore`, and remove the rest with `gyre quarantine drop`\n"
  );
}

function jsonLine({ namespaces }: Selection, { id: node }: MemberQuarantine, row: Row): string {
  const { namespaceId, key, damaged, siblings } = row;
  const namespace = namespaces.get(namespaceId)?.name ?? null;
  return `${JSON.stringify({ node, namespace, namespaceId, key, damaged, siblings })}\n`;
}

/** One line for each sibling, newest first. */
function linesOf(
  selection: Selection,
  member: MemberQuarantine,
  row: Row,
  nowMs: number,
): string[][] {
  const key = row.key === null ? "(unreadable)" : JSON.stringify(row.key);
  const name = [member.name, namespaceName(selection, row), key];
  if (row.siblings.length === 0) return [[...name, row.damaged ? "damaged" : "nothing"]];
  // Stamps are microseconds since 1970, but that of an atomic key is a ballot. A deleted namespace's kind is unknown.
  const namespace = selection.namespaces.get(row.namespaceId);
  const hasTime = namespace !== undefined && namespace.kind !== "atomic";
  return row.siblings
    .toSorted((a, b) => b.stamp - a.stamp)
    .map((sibling, index) => [
      ...(index === 0 ? name : ["", "", ""]),
      stateOf(sibling, nowMs),
      sibling.deleted ? "" : humanBytes(sibling.valueBytes),
      hasTime ? isoTime(sibling.stamp / 1000) : "-",
      ...(sibling.value === undefined || sibling.deleted ? [] : [previewOf(sibling.value)]),
    ]);
}

function stateOf({ deleted, expiresAtMs }: RowSibling, nowMs: number): string {
  if (deleted) return "deleted";
  if (expiresAtMs === 0) return "value";
  return expiresAtMs <= nowMs ? "expired" : `value until ${isoTime(expiresAtMs)}`;
}

function previewOf(base64: string): string {
  const text = textOrUndefined(base64Decode(base64));
  if (text === undefined) return "(binary)";
  const shown = JSON.stringify(text.slice(0, PREVIEW_CHARACTERS_MAX));
  return text.length > PREVIEW_CHARACTERS_MAX ? `${shown}...` : shown;
}
