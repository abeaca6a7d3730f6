/** What an import reports: faults while it runs, and the facts for a summary at the end. */

import type { Platform } from "../../program/platform/platform.ts";
import { terminalName } from "../../program/text/output.ts";
import type { ItemFault } from "../formats/bulk-item.ts";
import type { FaultCause, ImportCounts } from "./import-run.ts";
import type { Input } from "./input.ts";

const FAULTS_SHOWN_MAX = 20;
/** An invalid key may be as long as a whole file. */
const KEY_CHARS_SHOWN_MAX = 512;

export function note(counts: ImportCounts): string {
  const parts = [`${counts.imported} imported`];
  if (counts.resumed > 0) parts.push(`${counts.resumed} before`);
  if (counts.kept > 0) parts.push(`${counts.kept} present already`);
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
  /** True if it read its whole input, and no item failed. */
  readonly isComplete: boolean;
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
