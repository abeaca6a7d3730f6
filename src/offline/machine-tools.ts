/** The operations of data-tools.ts on all members of a stopped machine. */
import { memberDirectory } from "../config/config-members.ts";
import { counted } from "../core/base/counted.ts";
import { shellWord } from "../core/text/shell-word.ts";
import { prepareTarget } from "../storage/directory/backup.ts";
import { refuseUnlessFits } from "../storage/directory/backup-space.ts";
import { attempt, DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import { MANIFEST_FILE } from "../storage/directory/manifest.ts";
import { MANIFEST_REMEDY } from "../storage/directory/manifest-check.ts";
import { BESIDE_MEMBER_0, notEmpty } from "../storage/directory/restore.ts";
import { whileStopped } from "../storage/directory/verify-directory.ts";
import {
  type BackupRequest,
  backupLocked,
  type DataWorld,
  type DirectoryReport,
  type OnProgress,
  type Restored,
  type RestoredAccess,
  type RestoreRequest,
  restoreData,
  verifyData,
} from "./data-tools.ts";
import {
  backupMachine,
  type MachineSummary,
  type MemberSource,
  summaryOf,
} from "./machine-backup.ts";
import {
  holdsNode,
  MACHINE_FILE,
  type MemberDirectory,
  markRestoring,
  memberDirectories,
  readMachine,
  writeMachine,
} from "./machine-directory.ts";
import {
  decodeMachineManifest,
  type MachineManifest,
  memberBackupPath,
} from "./machine-manifest.ts";

export type { MachineSummary };

export interface MachineReport {
  /** Those that concern no single member. */
  readonly findings: DirectoryReport["findings"];
  readonly members: readonly (MemberDirectory & { readonly report: DirectoryReport })[];
}

export function isMachineDirectory({ files }: DataWorld, path: string): boolean {
  return files.exists(`${path}/${MACHINE_FILE}`) || memberDirectories(files, path).length > 1;
}

/** @throws DataDirectoryError if a member is running. */
export async function verifyMachine(
  world: DataWorld,
  root: string,
  progressOf: (index: number) => OnProgress,
): Promise<MachineReport> {
  const members: MachineReport["members"][number][] = [];
  for (const { index, path } of presentMembers(world, root)) {
    members.push({ index, path, report: await verifyData(world, path, progressOf(index)) });
  }
  return { findings: machineFindings(world, root), members };
}

function presentMembers({ files }: DataWorld, root: string): MemberDirectory[] {
  return memberDirectories(files, root).filter(({ path }) => holdsNode(files, path));
}

/** What keeps the directories that exist from being the whole machine. */
function machineFindings(world: DataWorld, root: string): DirectoryReport["findings"] {
  let cores: number | undefined;
  try {
    cores = readMachine(world.files, root)?.cores;
  } catch (error) {
    const what = error instanceof Error ? error.message : String(error);
    return [{ kind: "damage", where: MACHINE_FILE, what }];
  }
  if (cores === undefined) return [{ kind: "damage", where: MACHINE_FILE, what: "it is missing" }];
  const present = new Set(presentMembers(world, root).map(({ index }) => index));
  return Array.from({ length: Math.max(1, cores) }, (_, index) => index)
    .filter((index) => !present.has(index))
    .map((index) => ({
      kind: "damage",
      where: memberDirectory(root, index),
      what: `the data of member ${index} is missing`,
    }));
}

/** Holds the locks of all members throughout. @throws DataDirectoryError */
export async function backupStoppedMachine(
  world: DataWorld,
  { data: root, target, withSecret }: BackupRequest,
  progressOf: (index: number) => OnProgress,
): Promise<MachineSummary> {
  const [fault] = machineFindings(world, root);
  const machine = fault === undefined ? readMachine(world.files, root) : null;
  if (machine === null) {
    throw new DataDirectoryError(
      `Cannot back up ${root}: it is not whole (${fault?.where}: ${fault?.what}). Run \`gyre verify ${shellWord(root)}\` for details.`,
    );
  }
  const members = presentMembers(world, root);
  const lockNext = async (locked: readonly MemberSource[]): Promise<MachineSummary> => {
    const next = members[locked.length];
    if (next === undefined) {
      const { files } = world;
      const sources = members.map(({ path }) => path);
      await prepareTarget(files, target);
      await refuseUnlessFits({ files, target }, sources);
      return await backupMachine(files, target, machine, locked);
    }
    const { index, path: data } = next;
    return await whileStopped({ ...world, path: data }, (access) => {
      const backupTo = (target: string) =>
        backupLocked({ ...world, ...access }, { data, target, withSecret }, progressOf(index));
      return lockNext([...locked, { index, backupTo }]);
    });
  };
  return await lockNext([]);
}

/** Null unless `backup` is a machine's. @throws DataDirectoryError if its manifest is unreadable. */
export function readMachineBackup({ files }: DataWorld, backup: string): MachineManifest | null {
  const file = `${backup}/${MANIFEST_FILE}`;
  const bytes = attempt(`read ${file}`, "", () => files.read(file));
  if (bytes === undefined) return null;
  return attempt(`parse ${file}`, MANIFEST_REMEDY, () => decodeMachineManifest(bytes));
}

/**
 * Restores all members, or none. Until the last one is in place, `machine.json` says that a restore is under way, so
 * that nothing starts on what a crash has left. @throws DataDirectoryError
 */
export async function restoreMachine(
  world: DataWorld,
  request: RestoreRequest,
  manifest: MachineManifest,
): Promise<MachineSummary & Restored> {
  const { files } = world;
  const { backup, data: root } = request;
  await checkMachineBackup(world, request, manifest);
  const restore = async (stripe: number, first?: () => Promise<void>) => {
    const paths = { backup: memberBackupPath(backup, stripe), data: memberDirectory(root, stripe) };
    return { stripe, ...(await restoreData(world, { ...request, ...paths }, first)) };
  };
  const others: (Restored & { readonly stripe: number })[] = [];
  let before = null as readonly string[] | null;
  // It runs under the lock of member 0, which keeps a second restore out.
  const restoreOthers = async (): Promise<void> => {
    if (BESIDE_MEMBER_0.some((name) => files.exists(`${root}/${name}`))) throw notEmpty(root);
    before = files.list(root);
    markRestoring(files, root);
    for (const { stripe } of manifest.members.slice(1)) others.push(await restore(stripe));
  };
  try {
    const all = [await restore(0, restoreOthers), ...others];
    writeMachine(files, root, manifest.machine);
    const members = all.map(({ access: _, ...member }) => member);
    const names = new Set(all.flatMap((member) => member.namespacesWithTransactions ?? []));
    const repaired = all.find((member) => member.repaired !== undefined)?.repaired;
    return {
      ...summaryOf(manifest.machine.label, members),
      access: accessOf(all),
      ...(repaired !== undefined && { repaired }),
      ...(names.size > 0 && { namespacesWithTransactions: [...names] }),
    };
  } catch (error) {
    if (before === null) throw error;
    const made = files.list(root).filter((name) => !before?.includes(name));
    for (const name of made) {
      if (name !== MACHINE_FILE) await files.removeDirectory(`${root}/${name}`);
    }
    await files.removeDirectory(`${root}/${MACHINE_FILE}`);
    throw error;
  }
}

async function checkMachineBackup(
  { files }: DataWorld,
  { backup, wholeCluster, newCluster }: RestoreRequest,
  { members }: MachineManifest,
): Promise<void> {
  if (newCluster !== undefined && !wholeCluster && members.length > 1) {
    throw new DataDirectoryError(
      `Cannot make a cluster from ${backup} alone: each of its ${counted(members.length, "member")} would become a cluster of its own. ` +
        "Restore every machine with --whole-cluster, also if this is the only one, or use a backup made with --cluster.",
    );
  }
  if (members[0]?.stripe !== 0) {
    throw new DataDirectoryError(
      `Cannot restore ${backup}: its member 0 had been removed. Restore each directory in ${backup}/members by itself.`,
    );
  }
  for (const { stripe, sha256 } of members) {
    const file = `${memberBackupPath(backup, stripe)}/${MANIFEST_FILE}`;
    if (files.exists(file) && (await files.sha256(file)) === sha256) continue;
    throw new DataDirectoryError(
      `Cannot restore ${backup}: ${file} is missing, or belongs to another backup. Use another copy of this backup, or restore each directory in ${backup}/members by itself.`,
    );
  }
}

/** Members learn from each other, so the machine will accept what any of them does. */
function accessOf(members: readonly Restored[]): RestoredAccess {
  const tokens = members.flatMap(({ access }) => access.validTokens);
  return {
    isOpen: members.every(({ access }) => access.isOpen),
    validTokens: [...new Map(tokens.map((token) => [token.id, token])).values()],
  };
}
