import { NO_INODES, OpenFilesError } from "../../env/files.ts";

/** The directory cannot be used. The message names the path, the reason and what to do. */
export class DataDirectoryError extends Error {
  override readonly name = "DataDirectoryError";
}

/** The path no longer leads to the directory that this process has locked. */
export class DirectoryLostError extends DataDirectoryError {}

/** Calls `run`, and wraps any error in a DataDirectoryError: "Cannot <act>: <reason>. <remedy>". */
export function attempt<T>(act: string, remedy: string, run: () => T): T {
  try {
    return run();
  } catch (error) {
    throw failure(act, remedy, error);
  }
}

export function failure(act: string, remedy: string, cause: unknown): DataDirectoryError {
  if (cause instanceof DirectoryLostError) return cause;
  const reason = cause instanceof Error ? cause.message : String(cause);
  const advice = adviceFor(cause, reason) ?? remedy;
  return new DataDirectoryError(
    `Cannot ${act}: ${reason.replace(/\.$/, "")}. ${advice}`.trimEnd(),
    { cause },
  );
}

/** Some causes have one remedy, whatever was attempted. */
function adviceFor(cause: unknown, reason: string): string | undefined {
  if (cause instanceof OpenFilesError) return "";
  if (!reason.endsWith(NO_INODES)) return undefined;
  return "Remove a few files of other programs from that disk (`df -i` counts its inodes), or enlarge it.";
}
