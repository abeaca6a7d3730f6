/**
 * Takes the data out of /var/lib/private, where systemd keeps it for a dynamic user, without copying it. The steps
 * follow from what is on disk, so a run continues wherever another was interrupted (docs/decisions/0099-setup.md).
 */
import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { type Change, running, step, writingIfChanged } from "./change.ts";
import { bindUnit } from "./disk-units.ts";
import { FSTAB, type Mounts, mountPointOf, resolvePath } from "./mounts.ts";
import { BIND_UNIT, DATA_DIRECTORY, DISK_DROP_IN, PRIVATE_DIRECTORY } from "./paths.ts";

export interface Move {
  /** The node must not run during these. */
  readonly changes: readonly Change[];
  /** True if they mount the data at `DATA_DIRECTORY`. */
  readonly isMounting: boolean;
}

const NOBODY = 65_534;

export const NO_MOVE: Move = { changes: [], isMounting: false };

export async function hasData(files: CliFiles, machine: Machine, path: string): Promise<boolean> {
  if ((await machine.inspect(path)) === undefined) return false;
  return (await files.list(path)).some(({ name }) => name !== "lost+found");
}

/** @throws CliError if it is unclear which directory the node should use. */
export async function planMove(
  files: CliFiles,
  machine: Machine,
  mounts: Mounts,
  progress: "not-begun" | "interrupted" | "done",
): Promise<Move> {
  const target = await machine.inspect(DATA_DIRECTORY);
  const source = await resolvePath(machine, PRIVATE_DIRECTORY);
  const origin = await machine.inspect(source);
  // While the link existed, this entry led to the private directory. Now it leads to the right place.
  const followsLink =
    mounts.expected.get(DATA_DIRECTORY) === FSTAB &&
    mounts.mounted.includes(source) &&
    (mounts.expected.get(source) ?? DISK_DROP_IN) === DISK_DROP_IN;
  // A shell in the directory must not fail the conversion. The disk stays mounted at the new place.
  const unmount = followsLink ? [running(machine, ["umount", "--lazy", source])] : [];
  const unlink = target?.link === undefined ? [] : [removingLink(files, target.link)];
  if (origin === undefined) return { ...NO_MOVE, changes: unlink };
  if (origin.inode === target?.inode && origin.device === target.device)
    return { ...NO_MOVE, changes: progress === "interrupted" ? unmount : [] };
  if (unlink.length === 0 && !(await isLeftBehind(files, machine, mounts, progress)))
    return NO_MOVE;

  // systemd 257 stores a dynamic user's files as nobody's, and would leave them so. It does take over those of root.
  if (origin.userId === NOBODY) unlink.unshift(running(machine, ["chown", "0:0", source]));
  const parent = await resolvePath(machine, "/var/lib");
  const disk = mountPointOf(mounts, source);
  const isRenamable =
    source === `${parent}/private/gyre` &&
    disk === mountPointOf(mounts, parent) &&
    origin.device === (await machine.inspect(parent))?.device;
  if (isRenamable) {
    const rename = () => machine.rename(source, DATA_DIRECTORY);
    const changes = [...unlink, step(`rename ${source} to ${DATA_DIRECTORY}`, rename)];
    return { changes, isMounting: false };
  }
  const create = () => machine.installDirectory(DATA_DIRECTORY, { mode: 0o700 });
  // An earlier run may have written the unit, and the operator may have added to it since.
  const hasUnit = mounts.ownBind?.disk === disk && mounts.ownBind.source === source;
  const changes = [
    ...(followsLink || hasUnit
      ? []
      : await writingIfChanged(machine, BIND_UNIT, bindUnit(source, disk))),
    ...unlink,
    step(`create the mount point ${DATA_DIRECTORY}`, create),
    running(machine, ["mount", "--bind", source, DATA_DIRECTORY]),
    ...unmount,
  ];
  return { changes, isMounting: true };
}

/** A node that has run leaves files, so an empty directory may be the mount point of a disk that nothing lists. */
export async function checkLinkHasData(
  files: CliFiles,
  machine: Machine,
  { mounted }: Mounts,
): Promise<void> {
  if ((await machine.inspect(DATA_DIRECTORY))?.link === undefined) return;
  if (mounted.includes(PRIVATE_DIRECTORY) || (await hasData(files, machine, PRIVATE_DIRECTORY)))
    return;
  throw new CliError(
    `${DATA_DIRECTORY} is a link to ${PRIVATE_DIRECTORY}, which has no data. If the node has a disk, mount it there. ` +
      "If the node should start empty, remove the link. Then run this again",
  );
}

function removingLink(files: CliFiles, target: string): Change {
  if (["private/gyre", PRIVATE_DIRECTORY].includes(target))
    return step(`remove the link ${DATA_DIRECTORY}`, () => files.remove(DATA_DIRECTORY));
  throw new CliError(
    `Cannot use ${DATA_DIRECTORY}, which is a link to ${target}: systemd needs a directory there. ` +
      `Replace the link with a directory, and mount the disk or ${target} on it`,
  );
}

/** Whether the private directory is the node's, although no link leads there. @throws CliError if that is unclear. */
async function isLeftBehind(
  files: CliFiles,
  machine: Machine,
  { mounted }: Mounts,
  progress: "not-begun" | "interrupted" | "done",
): Promise<boolean> {
  const isInUse = await hasData(files, machine, DATA_DIRECTORY);
  // Such files lay hidden under the disk that a conversion has moved.
  if (isInUse && progress !== "not-begun" && !mounted.includes(PRIVATE_DIRECTORY)) return false;
  const hasPrivateData = await hasData(files, machine, PRIVATE_DIRECTORY);
  if (!isInUse && !mounted.includes(DATA_DIRECTORY))
    return hasPrivateData || mounted.includes(PRIVATE_DIRECTORY);
  if (!hasPrivateData) return false;
  throw new CliError(
    `${PRIVATE_DIRECTORY} has a node's data, and ${DATA_DIRECTORY} ${isInUse ? "has too" : "is an empty disk"}. ` +
      `With the node stopped, put the files that it should use into ${DATA_DIRECTORY}, ` +
      `rename ${PRIVATE_DIRECTORY}, and run this again. Nothing was changed`,
  );
}
