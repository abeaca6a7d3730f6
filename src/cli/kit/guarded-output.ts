/**
 * The two guards around stdout and stderr. One keeps control characters in keys, values, names and messages from acting
 * on the user's terminal. The other lets a command outlast the reader of its output, as in
 * `gyre restore DIR 2>&1 | head`.
 */

import type { Output, Platform } from "../../program/platform/platform.ts";
import { terminalLines, terminalName } from "../../program/text/output.ts";

/** The same platform, except that whatever it shows on a terminal is escaped. Pipes and files get the raw bytes. */
export function guardTerminal(platform: Platform): Platform {
  return {
    ...platform,
    stdout: guarded(platform.stdout),
    stderr: guarded(platform.stderr),
    confirm: (question) => platform.confirm(terminalLines(question)),
    progressBar: (total, label) => {
      const bar = platform.progressBar(total, terminalName(label));
      if (bar === null) return null;
      return {
        update: (done, note) => bar.update(done, terminalName(note)),
        end: (note) => bar.end(terminalName(note)),
      };
    },
  };
}

function guarded(output: Output): Output {
  if (!output.isTerminal) return output;
  // A character may span two writes. Invalid bytes, which a terminal might take for C1 controls, become U+FFFD.
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  return {
    isTerminal: true,
    write: (data) =>
      output.write(
        terminalLines(typeof data === "string" ? data : decoder.decode(data, { stream: true })),
      ),
  };
}

export function isClosedPipe(error: unknown): boolean {
  return (error as { readonly code?: unknown } | null)?.code === "EPIPE";
}

/** Drops what nobody reads, so that the command finishes its work and its exit code reports the outcome. */
export function ignoringClosedPipe(output: Output): Output {
  return {
    isTerminal: output.isTerminal,
    write: (data, level) =>
      output.write(data, level).catch((error: unknown) => {
        if (!isClosedPipe(error)) throw error;
      }),
  };
}
