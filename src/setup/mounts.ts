/** Finds the disk that holds the data, and checks that it is mounted. */

import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { shellLine } from "../program/remote/command-line.ts";
import { assertedMountPoint, boundDisk } from "./disk-units.ts";
import { readVariables } from "./options-file.ts";
import { BIND_UNIT, DISK_DROP_IN, UNIT_DIRECTORY } from "./paths.ts";

export const FSTAB = "/etc/fstab";

export interface Mounts {
  /** The present mount points. */
  readonly mounted: readonly string[];
  /** The mount points that the machine's configuration expects, each with the file that names it. */
  readonly expected: ReadonlyMap<string, string>;
  /** The disk that `BIND_UNIT` shows, unless that unit is missing or the operator's. */
  readonly bound: string | undefined;
}

export async function readMounts(files: CliFiles): Promise<Mounts> {
  const textOf = async (path: string) => (await files.readLossyText(path)) ?? "";
  const expected = new Map<string, string>();
  const asserted = assertedMountPoint(await textOf(DISK_DROP_IN));
  if (asserted !== undefined) expected.set(asserted, DISK_DROP_IN);
  for (const point of mountPointsIn(await textOf(FSTAB))) expected.set(point, FSTAB);
  for (const { name } of await files.list(UNIT_DIRECTORY)) {
    const path = `${UNIT_DIRECTORY}/${name}`;
    const where = name.endsWith(".mount") && readVariables(await textOf(path))["Where"];
    if (where) expected.set(where, path);
  }
  const mounted = mountPointsIn(await textOf("/proc/self/mounts"));
  return { mounted, expected, bound: boundDisk(await textOf(BIND_UNIT)) };
}

/** `table` has the format of fstab(5). */
function mountPointsIn(table: string): string[] {
  return Array.from(table.matchAll(/^[ \t]*[^#\s]\S*[ \t]+(\/\S*?)\/*[ \t]/gm), ([, point = ""]) =>
    point.replaceAll(/\\([0-7]{3})/g, (_, code) => String.fromCharCode(Number.parseInt(code, 8))),
  );
}

export function isWithin(path: string, directory: string): boolean {
  return directory === "/" || `${path}/`.startsWith(`${directory}/`);
}

/** REQUIRES: a path without links. */
export function mountPointOf({ mounted }: Mounts, path: string): string {
  return ["/", ...mounted.filter((point) => isWithin(path, point))].sort().at(-1) ?? "/";
}

/** Follows the links in the part of the path that exists. A service's relative paths begin at the root. */
export async function resolvePath(machine: Machine, path: string): Promise<string> {
  let resolved = "";
  for (const name of path.split("/").filter((each) => each !== ""))
    resolved = (await machine.realPath(`${resolved}/${name}`)) ?? `${resolved}/${name}`;
  return resolved;
}

/** @throws CliError if a disk belongs at or above one of the paths, and is not mounted. */
export async function checkMounted(
  machine: Machine,
  { mounted, expected, bound }: Mounts,
  paths: readonly string[],
): Promise<void> {
  for (const [point, file] of expected) {
    const real = await resolvePath(machine, point);
    if (point === "/" || !paths.some((path) => isWithin(path, real))) continue;
    if (file === BIND_UNIT && bound !== undefined) {
      if (!mounted.includes(bound)) throw missingDisk(file, bound, null);
      if (!mounted.includes(point)) throw missingDisk(file, point, ["systemctl", "start", point]);
    } else if (!mounted.includes(real))
      throw missingDisk(file, point, file === FSTAB ? ["mount", point] : null);
  }
}

function missingDisk(file: string, point: string, command: readonly string[] | null): CliError {
  const how = command === null ? "" : ` (${shellLine(command)})`;
  return new CliError(
    `${file} expects a disk at ${point}, and none is mounted there, so the node would start without its data. ` +
      `Mount the disk${how}, and run this again. If the node no longer uses that disk, remove it from that file`,
  );
}
