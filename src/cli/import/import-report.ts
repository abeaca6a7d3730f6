/** The output of an import: faults while it runs, and a summary at the end. */

import { shellWord } from "../../core/text/shell-word.ts";
import type { ItemFault } from "../bulk/bulk-item.ts";
import { counted, humanBytes, printJson, terminalName } from "../kit/output.ts";
import type { Platform } from "../kit/platform.ts";
import type { NoteTally, SourceNotes } from "../sources/source-notes.ts";
import type { FaultCause, ImportCounts } from "./import-run.ts";
import type { Input } from "./input.ts";

const FAULTS_SHOWN_MAX = 20;
/** An invalid key may be as long as a whole file. */
const KEY_CHARS_SHOWN_MAX = 512;

export function note(counts: ImportCounts): string {
  const parts = [`${counts.imported} imported`];
  if (counts.resumed > 0) parts.push(`${counts.resumed} before`);
  if (counts.expired > 0) parts.push(`${counts.expired} expired`);
  if (counts.failed > 0) parts.push(`${counts.failed} failed`);
  return parts.join(", ");
}

/** Prints the first faults and only counts the rest: a file of the wrong kind has one on every line. */
export function createFaultReport(platform: Platform) {
  let count = 0;
  const causes = new Set<FaultCause>();
  let writing: Promise<void> = Promise.resolve();
  const say = (line: string): void => {
    writing = writing.then(() => platform.stderr.write(line));
  };
  return {
    causes,
    report: (fault: ItemFault, cause: FaultCause): void => {
      causes.add(cause);
      // Always show why the rest of the input was not read.
      if (fault.raw === null || ++count <= FAULTS_SHOWN_MAX)
        say(`${terminalName(locationOf(fault) + fault.reason)}\n`);
    },
    flush: async (): Promise<void> => {
      if (count > FAULTS_SHOWN_MAX) say(`... and ${count - FAULTS_SHOWN_MAX} more\n`);
      await writing;
    },
  };
}

/** Such as `line 7: key "a": `. Most arrays are on a single line, so their items are identified by number. */
function locationOf({ raw, key }: ItemFault): string {
  if (raw === null) return "";
  const { line, index, isLine } = raw;
  const place = isLine ? `line ${line}` : `item ${index + 1} (line ${line})`;
  if (key === null) return `${place}: `;
  const shown = key.length > KEY_CHARS_SHOWN_MAX ? `${key.slice(0, KEY_CHARS_SHOWN_MAX)}...` : key;
  return `${line === 0 ? "" : `${place}: `}key ${JSON.stringify(shown)}: `;
}

export interface ImportSummary {
  readonly counts: ImportCounts;
  readonly input: Input;
  /** True if a signal ended the import before the end of its input. */
  readonly isStopped: boolean;
  readonly seconds: number;
  readonly isDryRun: boolean;
  /** Those of all the faults. */
  readonly causes: ReadonlySet<FaultCause>;
  /** The journal to resume from. Null if nothing is left to do or nothing was recorded. */
  readonly resumeFrom: string | null;
}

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
