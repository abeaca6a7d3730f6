/** Recognizes a path whose disk is not mounted. What is written there lands on the disk below, and is hidden later. */
import { existsSync, readdirSync } from "node:fs";
import { followLinks } from "./follow-links.ts";
import { parseMounts, unescapeField } from "./mounts.ts";
import { readIfThere } from "./read-if-there.ts";

export interface MountFiles {
  readonly mountinfo: string;
  readonly fstab: string;
  /** The directory of the operator's systemd units. */
  readonly units: string;
}

/** A mount point, and the file that names it. */
export interface ExpectedDisk {
  readonly point: string;
  readonly file: string;
}

const SYSTEM_FILES: MountFiles = {
  mountinfo: "/proc/self/mountinfo",
  fstab: "/etc/fstab",
  units: "/etc/systemd/system",
};
const NODE_FILES = ["identity.json", "gyre.db"];
/** The second field of a line of fstab(5), if it is a path. */
const FSTAB_POINT = /^[ \t]*[^#\s]\S*[ \t]+(\/\S*)/gm;
const UNIT_POINT = /^[ \t]*Where[ \t]*=[ \t]*(\/.*?)\s*$/m;

/** The path need not exist. Undefined on systems other than Linux, and if the runtime may not read /proc. */
export function missingDiskOf(
  path: string,
  files: MountFiles = SYSTEM_FILES,
): ExpectedDisk | undefined {
  const mounted = parseMounts(readIfThere(files.mountinfo)).map(({ point }) => point);
  if (mounted.length === 0) return undefined;
  const real = `${followLinks(path)}/`;
  return expectedDisks(files).find(({ point }) => {
    const realPoint = followLinks(point);
    // A chroot has no mount at its root.
    return realPoint !== "/" && real.startsWith(`${realPoint}/`) && !mounted.includes(realPoint);
  });
}

/** What is wrong and what to do, without a final period. */
export function describeMissingDisk({ file, point }: ExpectedDisk): string {
  return (
    `${file} expects a disk at ${point}, and none is mounted there. ` +
    "Mount it. If that disk is no longer used, remove it from that file"
  );
}

/**
 * A node that started there would be new and empty, and the disk would later hide its writes. A directory that already
 * holds a node is accepted: that node runs without the disk, and its operator may only have left a line in fstab.
 * @throws Error with advice for the operator.
 */
export function refuseNewNodeWithoutDisk(
  directory: string,
  files: MountFiles = SYSTEM_FILES,
): void {
  if (NODE_FILES.some((name) => existsSync(`${directory}/${name}`))) return;
  const disk = missingDiskOf(directory, files);
  if (disk === undefined) return;
  throw new Error(`Cannot start a new node in ${directory}: ${describeMissingDisk(disk)}`);
}

function expectedDisks({ fstab, units }: MountFiles): ExpectedDisk[] {
  const listed = Array.from(readIfThere(fstab).matchAll(FSTAB_POINT), ([, point = ""]) => ({
    point: unescapeField(point),
    file: fstab,
  }));
  const ofUnits = mountUnitsIn(units).flatMap((file) => {
    const point = UNIT_POINT.exec(readIfThere(file))?.[1];
    return point === undefined ? [] : [{ point, file }];
  });
  return [...listed, ...ofUnits];
}

function mountUnitsIn(directory: string): string[] {
  try {
    const names = readdirSync(directory).filter((name) => name.endsWith(".mount"));
    return names.map((name) => `${directory}/${name}`);
  } catch {
    // The machine has no systemd.
    return [];
  }
}
