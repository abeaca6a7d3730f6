/** What a command does when the reader of its output has gone, as in `gyre restore DIR 2>&1 | head`. */
import type { Output } from "./platform.ts";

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
