/** Priorities for systemd's journal, which reads them from the start of each line; see sd-daemon(3). */
import { fstatSync } from "node:fs";
import process from "node:process";

const STDERR = 2;
/** Other lines get the unit's default priority, which is info. */
const PREFIXES: Readonly<Record<string, string>> = {
  fatal: "<2>",
  error: "<3>",
  warning: "<4>",
  debug: "<7>",
};

let isJournal: boolean | undefined;

/** Returns text for stderr: unchanged, unless stderr is the journal. */
export function withPriority(text: string, level: string): string {
  const prefix = PREFIXES[level];
  if (prefix === undefined) return text;
  isJournal ??= isStderrJournal();
  // The journal makes an entry of each line.
  return isJournal ? text.replace(/[^\n]+/g, `${prefix}$&`) : text;
}

/** The variable alone does not tell, because a child with a redirected stderr inherits it. */
function isStderrJournal(): boolean {
  try {
    const { dev, ino } = fstatSync(STDERR, { bigint: true });
    return process.env["JOURNAL_STREAM"] === `${dev}:${ino}`;
  } catch {
    // stderr is closed, or Deno may not read the environment.
    return false;
  }
}
