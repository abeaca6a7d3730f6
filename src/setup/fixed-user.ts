/** Gives each service a fixed user, and makes the node's unit wait for the disk with its data. */
import type { Machine } from "../program/platform/machine.ts";
import type { CliFiles } from "../program/platform/platform.ts";
import { type Change, running, withoutRestart, writingIfChanged } from "./change.ts";
import { unitChanges } from "./changes.ts";
import { diskDropIn } from "./disk-units.ts";
import { readDropIns, type Setting, valuesOf } from "./drop-ins.ts";
import { checkDataInPlace, DYNAMIC_USER_MANUAL, hasData } from "./existing-data.ts";
import {
  checkMounted,
  FSTAB,
  isWithin,
  type Mounts,
  mountPointOf,
  readMounts,
  resolvePath,
} from "./mounts.ts";
import {
  DATA_DIRECTORY,
  DISK_DROP_IN,
  PRIVATE_DIRECTORY,
  type UnitName,
  userDropIn,
  WAIT_UNIT,
} from "./paths.ts";
import type { Plan } from "./plan.ts";

/** While a service runs, its dynamic user would pass for an existing account of that name. */
const WITHOUT_DYNAMIC_USERS = ["env", "SYSTEMD_NSS_DYNAMIC_BYPASS=1"];

export interface UserChanges {
  readonly changes: readonly Change[];
  readonly warnings: readonly string[];
}

/** REQUIRES: the units are installed before these changes apply. @throws CliError if the node might miss its data. */
export async function userChanges(
  files: CliFiles,
  machine: Machine,
  plan: Plan,
): Promise<UserChanges> {
  const hasDropIn = async (unit: UnitName) =>
    (await files.sizeBytes(userDropIn(unit))) !== undefined;
  const mounts = await readMounts(files);
  const disk = await findDisk(files, machine, plan, mounts);
  const link = (await machine.inspect(DATA_DIRECTORY))?.link;
  const hasFixedUser = await hasDropIn("gyre");
  const choice = hasFixedUser ? null : operatorsChoice(plan);
  if (choice === null && isWithin(plan.config.dataDirectory, DATA_DIRECTORY))
    await checkDataInPlace(files, machine, mounts, { link, hasFixedUser });
  // A new account could not open the files of a dynamic user, such as the data and a directory of backups.
  const hasRunDynamic = link !== undefined && !hasFixedUser;
  const keepsBackupUser = hasRunDynamic && !(await hasDropIn("gyre-backup"));
  const obstacle =
    choice ??
    (hasRunDynamic ? `its data is in ${PRIVATE_DIRECTORY} (${DYNAMIC_USER_MANUAL})` : null);
  const changes = [
    ...(keepsBackupUser ? [] : await backupChanges(files, machine)).map(withoutRestart),
    ...(await diskChanges(files, machine, disk)).map(withoutRestart),
    ...(obstacle === null ? await fixedUserChanges(files, machine, "gyre", plan.dropIns) : []),
  ];
  const warnings =
    obstacle === null ? [] : [`the node's user stays as it is, because ${obstacle}.`];
  const listed = await Promise.all(
    [...mounts.expected.keys()].map((point) => resolvePath(machine, point)),
  );
  if (disk !== "/" && !listed.includes(disk)) {
    warnings.push(
      `${FSTAB} does not list ${disk}. After a reboot, the node waits five minutes for its disk to be mounted there, and does not start without it.`,
    );
  }
  return { changes, warnings };
}

function choosesUser({ name }: Setting): boolean {
  return name === "DynamicUser" || name === "StateDirectory";
}

/** A setting of the operator's that a fixed user would break, or null. */
function operatorsChoice({ dropIns, config }: Plan): string | null {
  const setting = dropIns.find(
    (each) =>
      choosesUser(each) || (each.name !== "RequiresMountsFor" && /lib[/-]private/.test(each.value)),
  );
  if (setting !== undefined) return `${setting.path} sets ${setting.name}`;
  const paths = [config.dataDirectory, config.backupDirectory ?? ""];
  return paths.some((path) => isWithin(path, PRIVATE_DIRECTORY))
    ? `its options name ${PRIVATE_DIRECTORY} instead of ${DATA_DIRECTORY}`
    : null;
}

/** The mount point that holds the data. @throws CliError if a disk is missing. */
async function findDisk(
  files: CliFiles,
  machine: Machine,
  { config }: Plan,
  mounts: Mounts,
): Promise<string> {
  const data = await resolvePath(machine, config.dataDirectory);
  // An empty directory may mean that the data is on a disk which belongs at the private one.
  const mayBePrivate = !(await hasData(files, machine, data));
  await checkMounted(machine, mounts, mayBePrivate ? [data, PRIVATE_DIRECTORY] : [data]);
  return mountPointOf(mounts, data);
}

/** The unit that waits for a disk comes before the drop-in that requires it. */
async function diskChanges(files: CliFiles, machine: Machine, disk: string): Promise<Change[]> {
  if (disk === "/") return [];
  return [
    ...(await unitChanges(files, machine, WAIT_UNIT, "gyre-disk@.service")),
    ...(await writingIfChanged(machine, DISK_DROP_IN, diskDropIn(disk))),
  ];
}

async function backupChanges(files: CliFiles, machine: Machine): Promise<Change[]> {
  const dropIns = await readDropIns(files, "gyre-backup", machine.hostName);
  return dropIns.some(choosesUser) ? [] : fixedUserChanges(files, machine, "gyre-backup", dropIns);
}

async function fixedUserChanges(
  files: CliFiles,
  machine: Machine,
  unit: UnitName,
  dropIns: readonly Setting[],
): Promise<Change[]> {
  return [
    ...(await accountChanges(machine, valuesOf(dropIns, "User").at(-1) ?? unit)),
    ...(await unitChanges(files, machine, userDropIn(unit), "gyre-user.conf")),
  ];
}

async function accountChanges(machine: Machine, name: string): Promise<Change[]> {
  const isIn = async (table: string, prefix: readonly string[]) =>
    (await machine.run([...prefix, "getent", table, name])).isOk;
  if (await isIn("passwd", WITHOUT_DYNAMIC_USERS)) return [];
  const isRunningDynamic = await isIn("passwd", []);
  const command = [
    ...(isRunningDynamic ? WITHOUT_DYNAMIC_USERS : []),
    ...["useradd", "--system"],
    ...((await isIn("group", WITHOUT_DYNAMIC_USERS)) ? ["--gid", name] : ["--user-group"]),
    ...["--home-dir", "/", "--shell", "/usr/sbin/nologin", name],
  ];
  return [running(machine, command)];
}
