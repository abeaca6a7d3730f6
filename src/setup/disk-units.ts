/** The units and drop-ins that make the node wait for its disk (docs/decisions/0099-setup.md). */
import { utf8Encode } from "../core/base/bytes.ts";
import { readVariables } from "./options-file.ts";
import { DATA_DIRECTORY } from "./paths.ts";

/** Begins the bind unit of every version. An operator's unit of that name lacks it. */
const BIND_HEADER = "# Written by `gyre setup`, which found the node's disk at ";

/** The bind unit that setup has written, perhaps with lines of the operator's. */
export interface OwnBind {
  readonly text: string;
  /** The directory that it binds, and the mount point of that directory's disk. */
  readonly source: string;
  readonly disk: string;
}

/** The assertion is the record of the mount point, which 0.5.0 reads too. It is checked after the wait. */
export function diskDropIn(mountPoint: string): string {
  const path = withoutSpecifiers(mountPoint);
  return `# Written by \`gyre setup\`: the node waits for the disk with its data, and does not start without it.
[Unit]
${waitFor(mountPoint)}RequiresMountsFor=${JSON.stringify(path)}
AssertPathIsMountPoint=${path}
`;
}

/** With `nofail`, local-fs.target does not wait for this mount, which may therefore come after ordinary services. */
export function bindUnit(source: string, disk: string): string {
  return `${BIND_HEADER}${disk}. Delete this file if you mount it at ${DATA_DIRECTORY}.
[Unit]
${waitFor(disk)}AssertPathIsMountPoint=${withoutSpecifiers(disk)}

[Mount]
What=${withoutSpecifiers(source)}
Where=${DATA_DIRECTORY}
Type=none
Options=bind,nofail
`;
}

/** Null if there is no such unit, or if it is the operator's. */
export function parseOwnBind(text: string): OwnBind | null {
  const disk = assertedMountPoint(text);
  const source = pathIn(text, "What");
  const isOwn = text.startsWith(BIND_HEADER) && disk !== undefined && source !== undefined;
  return isOwn ? { text, source, disk } : null;
}

/** Adds the wait to a bind unit of 0.5.0, and keeps every other line. */
export function withWait({ text, disk }: OwnBind): string {
  const wait = waitFor(disk);
  const isWaiting = wait.split("\n").every((line) => text.includes(line));
  return isWaiting ? text : text.replace(/^\[Unit\]\n/m, (section) => section + wait);
}

export function assertedMountPoint(unit: string): string | undefined {
  return pathIn(unit, "AssertPathIsMountPoint");
}

function pathIn(unit: string, setting: string): string | undefined {
  return readVariables(unit)[setting]?.replaceAll("%%", "%");
}

function waitFor(mountPoint: string): string {
  // A bind mount from the system's disk, as of a subvolume.
  if (mountPoint === "/") return "";
  const unit = `gyre-disk@${escapePath(mountPoint)}.service`;
  return `Requires=${unit}\nAfter=${unit}\n`;
}

/** As `systemd-escape --path` does (systemd.unit(5)). REQUIRES: a normalized absolute path other than the root. */
function escapePath(path: string): string {
  const inHex = (character: string): string =>
    Array.from(utf8Encode(character), (byte) => `\\x${byte.toString(16).padStart(2, "0")}`).join(
      "",
    );
  return path
    .slice(1)
    .replaceAll(/^\.|[^\w:./]/gu, inHex)
    .replaceAll("/", "-");
}

function withoutSpecifiers(path: string): string {
  return path.replaceAll("%", "%%");
}
