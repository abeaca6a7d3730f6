/** Gives each service a fixed user, and the node a real data directory on a disk that the unit waits for. */
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { type Change, running, step, withoutRestart, writingIfChanged } from "./change.ts";
import { unitChanges } from "./changes.ts";
import { diskDropIn, withWait } from "./disk-units.ts";
import { environmentOf, readDropIns, type Setting, valuesOf, wordsOf } from "./drop-ins.ts";
import {
  checkMounted,
  FSTAB,
  isWithin,
  type Mounts,
  mountPointOf,
  readMounts,
  resolvePath,
} from "./mounts.ts";
import { readVariables } from "./options-file.ts";
import {
  BACKUP_OPTIONS_FILE,
  BIND_UNIT,
  DATA_DIRECTORY,
  DISK_DROP_IN,
  HOLD_DROP_IN,
  PRIVATE_DIRECTORY,
  type UnitName,
  userDropIn,
  WAIT_UNIT,
} from "./paths.ts";
import type { Plan } from "./plan.ts";
import { checkLinkHasData, hasData, type Move, NO_MOVE, planMove } from "./private-directory.ts";

/** The ids that systemd gives to dynamic users (systemd.exec(5)). */
const DYNAMIC_IDS = { first: 61_184, last: 65_519 };
/** While a service runs, its dynamic user would pass for an existing account of that name. */
const WITHOUT_DYNAMIC_USERS = ["env", "SYSTEMD_NSS_DYNAMIC_BYPASS=1"];

const HOLD = `# \`gyre setup\` is moving the data to ${DATA_DIRECTORY}. If it was interrupted, run it again.
[Unit]
Description=Gyre, held until gyre setup is run again
AssertPathExists=!${HOLD_DROP_IN}
`;

export interface UserChanges {
  readonly changes: readonly Change[];
  readonly warnings: readonly string[];
}

/**
 * `adopted` are the directories of nodes that become members.
 * REQUIRES: the units are installed before these changes apply. @throws CliError if the node might miss its data.
 */
export async function userChanges(
  files: CliFiles,
  machine: Machine,
  plan: Plan,
  adopted: readonly string[],
): Promise<UserChanges> {
  const exists = async (path: string) => (await files.sizeBytes(path)) !== undefined;
  const mounts = await readMounts(files);
  const isHeld = await exists(HOLD_DROP_IN);
  const outcome = (await exists(userDropIn("gyre"))) ? "done" : "not-begun";
  const progress = isHeld ? "interrupted" : outcome;
  const obstacle = progress === "not-begun" ? obstacleOf(plan, mounts) : null;
  const move = obstacle === null ? await planMove(files, machine, mounts, progress) : NO_MOVE;
  const disk = await findDisk(files, machine, plan, mounts, move);
  const { dataDirectory, backupDirectory } = plan.config;
  const owned = [backupDirectory ?? dataDirectory, dataDirectory, PRIVATE_DIRECTORY, ...adopted];
  const switchOver = [
    ...move.changes,
    ...(disk === "/" ? [] : await writingIfChanged(machine, DISK_DROP_IN, diskDropIn(disk))).map(
      withoutRestart,
    ),
    ...(obstacle === null
      ? await unitChanges(files, machine, userDropIn("gyre"), "gyre-user.conf")
      : []),
  ];
  const needsWait = disk !== "/" || move.isMounting || mounts.ownBind !== null;
  const changes = [
    ...(await backupChanges(files, machine)).map(withoutRestart),
    ...(needsWait ? await waitChanges(files, machine, mounts) : []).map(withoutRestart),
    ...(obstacle === null ? await accountChanges(machine, "gyre", plan.dropIns, owned) : []),
    ...(isHeld || move.changes.length > 0
      ? await whileHeld(files, machine, switchOver)
      : switchOver),
  ];
  const warnings =
    obstacle === null ? [] : [`the node's user stays as it is, because ${obstacle}.`];
  const listed = await Promise.all(
    [...mounts.expected.keys()].map((point) => resolvePath(machine, point)),
  );
  const source = move.isMounting ? mountPointOf(mounts, PRIVATE_DIRECTORY) : disk;
  if (source !== "/" && !isHeld && !listed.includes(source)) {
    const remedy = move.isMounting
      ? ` To mount it at ${DATA_DIRECTORY} instead, delete ${BIND_UNIT}.`
      : "";
    warnings.push(
      `${FSTAB} does not list ${source}. After a reboot, the node waits five minutes for its disk to be mounted there, and does not start without it.${remedy}`,
    );
  }
  return { changes, warnings };
}

/** A choice of the operator's that a conversion would break, or null. */
function obstacleOf({ dropIns, config }: Plan, { mounted }: Mounts): string | null {
  const setting = dropIns.find(
    ({ name, value }) =>
      ["DynamicUser", "StateDirectory"].includes(name) ||
      (name !== "RequiresMountsFor" && /lib[/-]private/.test(value)),
  );
  if (setting !== undefined) return `${setting.path} sets ${setting.name}`;
  const paths = [config.dataDirectory, config.backupDirectory ?? ""];
  if (paths.some((path) => isWithin(path, PRIVATE_DIRECTORY)))
    return `its options name ${PRIVATE_DIRECTORY} instead of ${DATA_DIRECTORY}`;
  const inside = mounted.find((point) => point.startsWith(`${PRIVATE_DIRECTORY}/`));
  return inside === undefined ? null : `${inside} is mounted inside its data directory`;
}

/** The mount point that holds the data after the move. @throws CliError if a disk is missing. */
async function findDisk(
  files: CliFiles,
  machine: Machine,
  { config }: Plan,
  mounts: Mounts,
  move: Move,
): Promise<string> {
  const data = await resolvePath(machine, config.dataDirectory);
  const after = {
    ...mounts,
    mounted: [...mounts.mounted, ...(move.isMounting ? [DATA_DIRECTORY] : [])],
  };
  const isMoving = move.changes.length > 0;
  // An empty directory may mean that the data is on a disk which belongs at the private one.
  const mayBePrivate = isMoving || !(await hasData(files, machine, data));
  await checkMounted(machine, after, mayBePrivate ? [data, PRIVATE_DIRECTORY] : [data]);
  if (isMoving && isWithin(config.dataDirectory, DATA_DIRECTORY))
    await checkLinkHasData(files, machine, mounts);
  return mountPointOf(after, isMoving ? data.replace(PRIVATE_DIRECTORY, DATA_DIRECTORY) : data);
}

/** The unit that waits for a disk comes before the files that require it. */
async function waitChanges(
  files: CliFiles,
  machine: Machine,
  { ownBind }: Mounts,
): Promise<readonly Change[]> {
  return [
    ...(await unitChanges(files, machine, WAIT_UNIT, "gyre-disk@.service")),
    ...(ownBind === null ? [] : await writingIfChanged(machine, BIND_UNIT, withWait(ownBind))),
  ];
}

/** Neither a reboot nor `systemctl start` can start the node between these changes. */
async function whileHeld(
  files: CliFiles,
  machine: Machine,
  changes: readonly Change[],
): Promise<readonly Change[]> {
  const reload = running(machine, ["systemctl", "daemon-reload"]);
  return [
    ...(await writingIfChanged(machine, HOLD_DROP_IN, HOLD)),
    reload,
    running(machine, ["systemctl", "stop", "gyre"]),
    ...changes,
    reload,
    step(`remove ${HOLD_DROP_IN}`, () => files.remove(HOLD_DROP_IN)),
  ];
}

async function backupChanges(files: CliFiles, machine: Machine): Promise<readonly Change[]> {
  const unit = "gyre-backup";
  const dropIns = await readDropIns(files, unit, machine.hostName);
  if (dropIns.some(({ name }) => ["DynamicUser", "StateDirectory"].includes(name))) return [];
  const path = BACKUP_OPTIONS_FILE;
  const variables = readVariables((await files.readText(path)) ?? "");
  const { REPOSITORY: repository = "" } = await environmentOf(
    files,
    dropIns,
    {},
    { path, variables },
  );
  return [
    ...(await accountChanges(machine, unit, dropIns, [repository])),
    ...(await unitChanges(files, machine, userDropIn(unit), "gyre-user.conf")),
  ];
}

/** The account takes over the id of the unit's dynamic user, so that all its files stay its own, wherever they are. */
async function accountChanges(
  machine: Machine,
  unit: UnitName,
  dropIns: readonly Setting[],
  paths: readonly string[],
): Promise<Change[]> {
  const name = valuesOf(dropIns, "User").at(-1) ?? unit;
  const isIn = async (table: string) =>
    (await machine.run([...WITHOUT_DYNAMIC_USERS, "getent", table, name])).isOk;
  if (await isIn("passwd")) return [];
  const { output } = await machine.run(["systemctl", "show", unit, "--property=UID", "--value"]);
  const ids = [Number(output)];
  const writable = wordsOf(dropIns, "ReadWritePaths").map((path) => path.replace(/^[-+]+/, ""));
  for (const path of [...paths, ...writable])
    ids.push((await machine.inspect(`${path}/.`))?.userId ?? 0);
  const id = ids.find((each) => each >= DYNAMIC_IDS.first && each <= DYNAMIC_IDS.last);
  const holder = id === undefined ? undefined : await machine.run(["getent", "passwd", `${id}`]);
  const isFree = holder !== undefined && (!holder.isOk || holder.output.startsWith(`${name}:`));
  const prefix = id === undefined ? [] : WITHOUT_DYNAMIC_USERS;
  const flags = isFree ? ["--uid", `${id}`] : [];
  if (await isIn("group")) flags.push("--gid", name);
  else flags.push("--user-group");
  flags.push("--home-dir", "/", "--shell", "/usr/sbin/nologin");
  return [running(machine, [...prefix, "useradd", "--system", ...flags, name])];
}
