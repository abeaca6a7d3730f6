/**
 * The drop-in that makes the node wait for its disk
 * (docs/internals/deployment.md#setup-never-starts-an-empty-node-beside-data).
 */
import { utf8Encode } from "../core/base/bytes.ts";
import { readVariables } from "./options-file.ts";

/** Begins the bind unit that setup wrote when it converted a node with a dynamic user. An operator's unit lacks it. */
const BIND_HEADER = "# Written by `gyre setup`, which found the node's disk at ";

/**
 * The assertion is the record of the mount point. It is checked after the wait.
 * REQUIRES: a normalized absolute path other than the root.
 */
export function diskDropIn(mountPoint: string): string {
  const path = mountPoint.replaceAll("%", "%%");
  const wait = `gyre-disk@${escapePath(mountPoint)}.service`;
  return `# Written by \`gyre setup\`: the node waits for the disk with its data, and does not start without it.
[Unit]
Requires=${wait}
After=${wait}
RequiresMountsFor=${JSON.stringify(path)}
AssertPathIsMountPoint=${path}
`;
}

/** The mount point of the disk that a bind unit shows. Undefined if the unit is the operator's. */
export function boundDisk(unit: string): string | undefined {
  return unit.startsWith(BIND_HEADER) ? assertedMountPoint(unit) : undefined;
}

export function assertedMountPoint(unit: string): string | undefined {
  return readVariables(unit)["AssertPathIsMountPoint"]?.replaceAll("%%", "%");
}

/** As `systemd-escape --path` does (systemd.unit(5)). */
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
