/** What `gyre import` prints at its end. */

import { counted } from "../../core/base/counted.ts";
import { shellWord } from "../../core/text/shell-word.ts";
import { type ImportSummary, note } from "../../import/load/import-report.ts";
import type { FaultCause } from "../../import/load/import-run.ts";
import type { NoteTally, SourceNotes } from "../../import/sources/source-notes.ts";
import type { Platform } from "../../program/platform/platform.ts";
import { humanBytes, printJson, terminalName } from "../../program/text/output.ts";

export async function summarize(
  platform: Platform,
  summary: ImportSummary,
  asJson: boolean,
): Promise<void> {
  const { counts, input, seconds, isDryRun } = summary;
  const { name, notes } = input;
  const { format, items, bytes } = input.read;
  const sha256 = summary.isStopped ? null : input.sha256();
  if (asJson) {
    await printJson(platform, {
      ...counts,
      dryRun: isDryRun,
      format,
      items,
      bytes,
      sha256,
      seconds,
      skipped: Object.fromEntries(notes.skipped),
      converted: Object.fromEntries(notes.converted),
      warnings: [...notes.warnings],
      losses: [...notes.losses],
    });
  }
  for (const line of linesOf(notes)) await platform.stderr.write(`${terminalName(line)}\n`);
  const rate = seconds > 0 ? `, ${Math.round(counts.imported / seconds)} keys/s` : "";
  const faulty = counts.failed === 0 ? "all well-formed" : `${counts.failed} faulty`;
  const done = isDryRun
    ? `${faulty}, nothing stored (--dry-run)`
    : `${note(counts)} in ${seconds.toFixed(1)} s${rate}`;
  await platform.stderr.write(
    `${counted(items, "item")}, ${humanBytes(bytes)} of ${format} from ${terminalName(name)}: ${done}` +
      `${sha256 === null ? "" : `; sha256 ${sha256}`}\n`,
  );
  if (!isDryRun) await platform.stderr.write(nextSteps(summary));
}

/** Empty, or whole lines. */
function nextSteps({ causes, input, resumeFrom }: ImportSummary): string {
  const correction = correctionOf(causes, input.isStore);
  if (resumeFrom === null)
    return correction === null ? "" : `${correction}, then run the import again.\n`;
  const resume =
    correction === null
      ? `Progress is saved in ${resumeFrom}: run the same command to resume.`
      : `${correction}, then run the same command to resume: progress is saved in ${resumeFrom}.`;
  const shortcut = input.isStore
    ? `With --resume ${shellWord(resumeFrom)}, stored keys are not read from the source again.\n`
    : "";
  return `${resume} Items with an unknown outcome are then put again with the same bytes, which is harmless.\n${shortcut}`;
}

/** What must be done before another run can succeed. Null if nothing is known to fail again. */
function correctionOf(causes: ReadonlySet<FaultCause>, isStore: boolean): string | null {
  if (causes.has("refused"))
    return "First correct the items above, or the setting or token that refuses them";
  if (!causes.has("input")) return null;
  // A store may also fail to deliver a key that is well-formed.
  return isStore
    ? "First correct what is reported above in the source"
    : "First correct or remove the malformed items above";
}

/** Such as `skipped 2 (type hash): "user:1", "user:2"`. */
function linesOf({ skipped, converted, warnings }: SourceNotes): string[] {
  const describe = (verb: string, tallies: ReadonlyMap<string, NoteTally>) =>
    [...tallies].map(([reason, { count, examples }]) => {
      const keys = examples.map((key) => JSON.stringify(key)).join(", ");
      return `${verb} ${count} (${reason}): ${keys}${count > examples.length ? ", ..." : ""}`;
    });
  return [
    ...describe("skipped", skipped),
    ...describe("converted", converted),
    ...[...warnings].map((warning) => `warning: ${warning}`),
  ];
}
