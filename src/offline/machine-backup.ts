/** The node backup of a machine that runs with `--cores`: one backup of each member, under one manifest. */
import type { Files } from "../env/files.ts";
import { prepareTarget } from "../storage/directory/backup.ts";
import { DataDirectoryError } from "../storage/directory/data-directory-error.ts";
import { MANIFEST_FILE, type Manifest } from "../storage/directory/manifest.ts";
import { machineHoldings } from "./holdings.ts";
import type { MachineRecord } from "./machine-directory.ts";
import { encodeMachineManifest, memberBackupPath } from "./machine-manifest.ts";

export interface MemberSource {
  readonly index: number;
  /** @throws DataDirectoryError once it has cleaned up after itself, and anything else if it could not. */
  backupTo(target: string): Promise<Manifest>;
}

export type MemberManifest = Manifest & { readonly stripe: number };

/** Has the fields of a node's manifest, for programs that expect those: the sums, or else the first member's. */
export interface MachineSummary extends Manifest {
  readonly machine: string;
  readonly members: readonly MemberManifest[];
}

/**
 * Backs up one member after another, which loads the disk as a single node's backup does. REQUIRES: a member.
 * @throws DataDirectoryError. The target is then empty, except for a copy that failed verification.
 */
export async function backupMachine(
  files: Files,
  target: string,
  machine: MachineRecord,
  sources: readonly MemberSource[],
): Promise<MachineSummary> {
  await prepareTarget(files, target);
  const members: MemberManifest[] = [];
  try {
    for (const source of sources) members.push(await backupMember(files, target, source));
    const listed = [];
    for (const { stripe } of members) {
      const sha256 = await files.sha256(`${memberBackupPath(target, stripe)}/${MANIFEST_FILE}`);
      listed.push({ stripe, sha256 });
    }
    await files.writeAsync(
      `${target}/${MANIFEST_FILE}`,
      encodeMachineManifest({ machine, members: listed }),
    );
    return summaryOf(machine.label, members);
  } catch (error) {
    await files.removeDirectory(`${target}/${MANIFEST_FILE}`);
    for (const { stripe } of members) await files.removeDirectory(memberBackupPath(target, stripe));
    const parent = `${target}/members`;
    const isEmpty = files
      .list(parent)
      .every((name) => files.list(`${parent}/${name}`).length === 0);
    if (isEmpty) await files.removeDirectory(parent);
    throw error;
  }
}

async function backupMember(
  files: Files,
  target: string,
  { index, backupTo }: MemberSource,
): Promise<MemberManifest> {
  const path = memberBackupPath(target, index);
  try {
    return { stripe: index, ...(await backupTo(path)) };
  } catch (cause) {
    if (cause instanceof DataDirectoryError) throw cause;
    await files.removeDirectory(path);
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new DataDirectoryError(`Cannot back up member ${index}: ${reason}`, { cause });
  }
}

/** REQUIRES: a member. */
export function summaryOf(machine: string, members: readonly MemberManifest[]): MachineSummary {
  const { gyre, createdAtMs, nodeId, clusterId, boots, sequence } = members[0] as MemberManifest;
  const sum = (of: (member: Manifest) => number | undefined): number =>
    members.reduce((all, member) => all + (of(member) ?? 0), 0);
  const values = {
    count: sum((member) => member.values?.count),
    bytes: sum((member) => member.values?.bytes),
  };
  const files = members.flatMap(({ stripe, files }) =>
    files.map((file) => ({ ...file, name: `members/${stripe}/${file.name}` })),
  );
  const holdings = machineHoldings(members.flatMap((member) => member.holdings ?? []));
  return {
    gyre,
    createdAtMs,
    nodeId,
    clusterId,
    boots,
    sequence,
    rows: sum(({ rows }) => rows),
    files,
    ...(values.count > 0 && { values }),
    ...(holdings !== undefined && { holdings }),
    machine,
    members,
  };
}
