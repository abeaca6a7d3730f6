/** Checks the destination of a backup, a restore or an export before anything is written there. */
import { accessSync, constants, mkdtempSync, readFileSync, rmdirSync, statSync } from "node:fs";
import { dirname } from "node:path";
import process from "node:process";
import { describeMissingDisk, missingDiskOf } from "./missing-disk.ts";
import { isInPrivateTmp } from "./private-tmp.ts";

/** Implements `Files.destinationFault`. */
export function destinationFault(path: string): string | null {
  if (isInPrivateTmp(path)) {
    return (
      "it is in a private temporary directory, which systemd deletes when the service stops (PrivateTmp). " +
      `Choose a directory outside /tmp and /var/tmp. ${requirements()}`
    );
  }
  const disk = missingDiskOf(path);
  if (disk !== undefined) return describeMissingDisk(disk);
  switch (writeErrorCode(path)) {
    case "EROFS":
      return `read-only file system. ${requirements()}`;
    case "EACCES":
    case "EPERM":
      return `permission denied. ${requirements()}`;
    case "ENOTDIR":
      return "a part of the path is not a directory. Choose another path";
    case "ELOOP":
      return "too many symbolic links. Choose another path";
    default:
      // Other errors, such as a full disk, may pass. The write itself reports them.
      return null;
  }
}

/** Why nothing can be created in the nearest directory that exists. */
function writeErrorCode(path: string): string | undefined {
  try {
    if (statSync(path).isDirectory() && !seemsWritable(path))
      rmdirSync(mkdtempSync(`${path}/.gyre-`));
    return undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return code === "ENOENT" && dirname(path) !== path ? writeErrorCode(dirname(path)) : code;
  }
}

/** Only a write proves the opposite: access(2) ignores capabilities, and Deno only compares the mode. */
function seemsWritable(directory: string): boolean {
  try {
    accessSync(directory, constants.W_OK | constants.X_OK);
    return !("Deno" in globalThis);
  } catch {
    return false;
  }
}

function requirements(): string {
  return (
    `The directory's disk must be mounted, and ${describeUser()} must own the directory and its contents. ` +
    "Under systemd, also add it to ReadWritePaths= in a drop-in, and restart the service"
  );
}

/** Bun's `os.userInfo` takes the name from the environment, which may be that of another user. */
function describeUser(): string {
  try {
    const uid = process.geteuid?.();
    const name = new RegExp(`^(.+?):[^:]*:${uid}:\\d+:`, "m").exec(
      readFileSync("/etc/passwd", "utf8"),
    )?.[1];
    return name === undefined ? `uid ${uid}` : `the user ${name} (uid ${uid})`;
  } catch {
    return "the user of this process";
  }
}
