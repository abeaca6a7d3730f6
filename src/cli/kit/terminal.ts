/** Keeps control characters in keys, values, names and messages from acting on the user's terminal. */
import { terminalLines, terminalName } from "./output.ts";
import type { Output, Platform } from "./platform.ts";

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
