/** Commands that a message suggests. Without the user's --url, a pasted one would act on another cluster. */
import { shellWord } from "../../core/text/shell-word.ts";
import type { Platform } from "../platform/platform.ts";
import type { ConnectionFlags } from "./connection.ts";

/** Builds the full command line that the user would type for `words`. */
export type CommandLine = (words: string) => string;

export function commandLineFor(
  platform: Platform,
  { url, "ca-file": caFile }: ConnectionFlags,
): CommandLine {
  const where = url === undefined ? "" : ` --url ${shellWord(url)}`;
  const trust = caFile === undefined ? "" : ` --ca-file ${shellWord(caFile)}`;
  return (words) => `${platform.command} ${words}${where}${trust}`;
}

export function shellLine(words: readonly string[]): string {
  return words.map(shellWord).join(" ");
}
