/** Refuses a machine on which the service would start without the data of the node that has run there. */
import { CliError } from "../program/platform/errors.ts";
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import type { Mounts } from "./mounts.ts";
import { DATA_DIRECTORY, PRIVATE_DIRECTORY, UNIT_DIRECTORY, userDropIn } from "./paths.ts";

const TEMPLATE_UNIT = `${UNIT_DIRECTORY}/gyre@.service`;
/** The setup of 0.8.0 keeps one of these for as long as it moves a node's data. */
const MOVE_MARKERS = [
  "/etc/gyre/adoption.json",
  `${UNIT_DIRECTORY}/gyre.service.d/10-setup-unfinished.conf`,
];

export const DYNAMIC_USER_MANUAL = "docs/operations/systemd.md#a-node-with-a-dynamic-user";

export async function hasData(files: CliFiles, machine: Machine, path: string): Promise<boolean> {
  if ((await machine.inspect(path)) === undefined) return false;
  return (await files.list(path)).some(
    ({ name }) => name !== "lost+found" && name !== ".gitignore",
  );
}

/** @throws CliError if the machine has nodes in directories that `gyre.service` does not use. */
export async function checkNoOtherNodes(machine: Machine): Promise<void> {
  for (const marker of MOVE_MARKERS) {
    if ((await machine.realPath(marker)) === undefined) continue;
    throw new CliError(
      `An earlier gyre setup was interrupted while it moved this machine's data, and has left ${marker}. ` +
        "To finish the move, run `gyre setup` of version 0.8.0 once. Then run this again. Nothing was changed",
    );
  }
  if ((await machine.realPath(TEMPLATE_UNIT)) === undefined) return;
  throw new CliError(
    "This machine runs several nodes from gyre@.service, and setup would add an empty one beside them. " +
      "Before you upgrade the cluster, run `gyre setup --cores N` of version 0.8.0 once, with their number as N: " +
      `it makes them the members of one service. If no node uses ${TEMPLATE_UNIT}, delete it. Nothing was changed`,
  );
}

/**
 * For a node whose data directory is in `DATA_DIRECTORY`, where `link` is the target of a link at that path.
 * @throws CliError unless that path leads to whatever data a dynamic user has left.
 */
export async function checkDataInPlace(
  files: CliFiles,
  machine: Machine,
  { mounted }: Mounts,
  { link, hasFixedUser }: { readonly link: string | undefined; readonly hasFixedUser: boolean },
): Promise<void> {
  const isPrivateMounted = mounted.includes(PRIVATE_DIRECTORY);
  const hasPrivateData = await hasData(files, machine, PRIVATE_DIRECTORY);
  if (link !== undefined) {
    checkLink(link, hasFixedUser, hasPrivateData || isPrivateMounted);
    return;
  }
  if (!hasPrivateData) return;
  const isInUse = await hasData(files, machine, DATA_DIRECTORY);
  // The files are those that a bind mount shows at both paths, or they lay hidden under a disk that has been moved.
  if (hasFixedUser && isInUse && (!isPrivateMounted || mounted.includes(DATA_DIRECTORY))) return;
  throw new CliError(
    `${PRIVATE_DIRECTORY} has a node's data, and ${DATA_DIRECTORY} ${isInUse ? "has too" : "has none"}. ` +
      `With the node stopped, move the files that it should use to ${DATA_DIRECTORY}, leave none in ${PRIVATE_DIRECTORY}, ` +
      `and run this again (${DYNAMIC_USER_MANUAL}). Nothing was changed`,
  );
}

function checkLink(target: string, hasFixedUser: boolean, leadsToData: boolean): void {
  if (!["private/gyre", PRIVATE_DIRECTORY].includes(target)) {
    throw new CliError(
      `Cannot use ${DATA_DIRECTORY}, which is a link to ${target}: systemd needs a directory there. ` +
        `Replace the link with a directory, and mount the disk or ${target} on it`,
    );
  }
  // A node that has run leaves files, so an empty directory may be the mount point of a disk that nothing lists.
  if (!leadsToData) {
    throw new CliError(
      `${DATA_DIRECTORY} is a link to ${PRIVATE_DIRECTORY}, which has no data. If the node has a disk, mount it there. ` +
        "If the node should start empty, remove the link. Then run this again",
    );
  }
  if (hasFixedUser) {
    throw new CliError(
      `${DATA_DIRECTORY} is a link, so the node cannot start with the fixed user of ${userDropIn("gyre")}. ` +
        `Delete that file, or move the data (${DYNAMIC_USER_MANUAL}). Then run this again. Nothing was changed`,
    );
  }
}
